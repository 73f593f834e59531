import { mkdir } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { RumeurError } from '../model/base/errors.ts';
import { PRIVATE_FOLDER_MODE } from '../model/base/file-modes.ts';
import type { StoredState, StoreView } from '../replica/state/store-interface.ts';
import {
  getErrorCode,
  getErrorField,
  isTransientError,
  readOnlyDiskError,
  toDiskError,
} from './disk-errors.ts';
import { lockDirectory } from './lock/directory-lock.ts';
import { CorruptionError } from './log/corruption-error.ts';
import { DiskFileSystem, waitUntilReadable } from './log/disk-file-system.ts';
import { ObsoleteFiles } from './obsolete-files.ts';
import { flushDirectory } from './optional-file-features.ts';
import { Log } from './log/log.ts';
import { MemoryFileSystem } from './log/memory-file-system.ts';
import type { FileSystem } from './log/file-system.ts';
import { Replay, type ReplayResult } from './log/replay.ts';
import { LogStore, computeSizes } from './log-store.ts';
import { runCooperatively } from './run-cooperatively.ts';
import type { Provenance, ReadableStore, Store, StoreSizes } from './store-types.ts';
import { loadStoredState } from './load-stored-state.ts';
import { checkManifest, recordManifest, type Manifest } from './manifest.ts';
import { rejectPartialRestore } from './restore-marker.ts';
import { chooseIds, rejectUnexplainedCopy, renewVoterIds } from './choose-ids.ts';
import type { CopyRule } from '../model/copy-answers.ts';
import { rejectForeignLog } from './foreign-files.ts';
import { replaceInodeMarker } from './inode-marker.ts';

export interface StoreOptions extends CopyRule {
  /** The data directory. It is created if missing, and locked while the store is open. */
  readonly directory: string;
  /** Returns a random 21-character nanoid, for the peer id and the writer id. */
  readonly newId: () => string;
  /** The cluster name and bucket policies from the config. If given, they must match the stored values. */
  readonly manifest?: Manifest;
  /** Whether another process is running on a copy of this store. If so, this store gets a new peer id. */
  readonly hasRunningCopy?: boolean;
  /**
   * Whether the store's most recent failure, such as a failed flush, left the content on disk in an unknown
   * state.
   */
  readonly isUnreliable?: boolean;
  /** Called if the log is corrupt, before it is quarantined and a new log is started. */
  readonly onCorruption?: (error: CorruptionError) => void;
  /**
   * Called if the store fails and its content on disk is unknown. The store must then be reopened with
   * `isUnreliable` set.
   */
  readonly onUnreliable?: () => void;
  /** Called when `begin` has succeeded. */
  readonly onBegun?: () => void;
  /** Called repeatedly while the log is loaded. If it rejects, the store does not open. */
  readonly checkMemory?: (indexBytes: number) => Promise<void>;
}

/**
 * Opens or creates the store in a directory. Nothing is written to the log before `begin`.
 * @throws RumeurError `IN_USE` if any process has the store open; `CONFIG_INVALID` if the path is not a
 *   directory, or the store has another format or manifest, or is a copy without `ifCopied`;
 *   `DISK_FULL`, `DISK_FAILED`
 */
export async function openStore(options: StoreOptions): Promise<ReadableStore> {
  const directory = resolve(options.directory);
  try {
    await checkDataDir(directory, options);
    await makeDirectory(directory, PRIVATE_FOLDER_MODE);
    const lock = await lockDirectory(directory);
    const fs = new DiskFileSystem(directory);
    const release = async (): Promise<void> => {
      await fs.close();
      await lock.release();
    };
    try {
      rejectPartialRestore(fs, directory);
      const found = await replay(fs, options);
      if (options.manifest) checkManifest(found, options.manifest, directory);
      if (found.isCopy) renewVoterIds(found, options.newId);
      const setup = { ...options, directory, isReadOnly: lock.isReadOnly, release };
      return new ReadableLog(fs, found, await loadIfPresent(found), setup);
    } catch (error) {
      await release();
      throw error;
    }
  } catch (error) {
    throw directoryError(error, directory);
  }
}

/**
 * Opens an in-memory store.
 * @param fs the files of the store. Default: an empty file system.
 */
export async function openMemory(
  newId: () => string,
  fs: FileSystem = new MemoryFileSystem(),
): Promise<ReadableStore> {
  const found = await replay(fs, {});
  const release = (): Promise<void> => Promise.resolve();
  const setup = { directory: undefined, newId, isReadOnly: false, release };
  return new ReadableLog(fs, found, await loadIfPresent(found), setup);
}

/**
 * Call it before writing other files to a data directory. It takes no lock and writes nothing.
 * @throws RumeurError `CONFIG_INVALID` if the directory has a store of another format, a copy
 *   without `ifCopied`, or a foreign file with the name of a segment
 */
export async function checkDataDir(directory: string, rule: CopyRule): Promise<void> {
  const fs = new DiskFileSystem(resolve(directory));
  try {
    await waitUntilReadable(directory);
    const found = await runCooperatively(new Replay(fs).inspect());
    if (found.ids === undefined) rejectForeignLog(fs, directory);
    rejectUnexplainedCopy(found, rule, directory);
  } catch (error) {
    // The directory may not exist yet. `openStore` reports one that is unreadable.
    if (error instanceof RumeurError && error.code === 'CONFIG_INVALID') throw error;
  } finally {
    await fs.close();
  }
}

async function replay(
  fs: FileSystem,
  { onCorruption, checkMemory }: Pick<StoreOptions, 'onCorruption' | 'checkMemory'>,
): Promise<ReplayResult> {
  try {
    const replaying = new Replay(fs);
    return await runCooperatively(replaying.run(), () => checkMemory?.(replaying.indexBytes));
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error;
    onCorruption?.(error);
    return await runCooperatively(new Replay(fs).run({ startsOver: true }));
  }
}

const loadIfPresent = (found: ReplayResult): Promise<StoredState> | undefined =>
  found.ids && runCooperatively(loadStoredState(found, found.ids));

interface ReadableLogOptions extends Omit<StoreOptions, 'directory'> {
  /** `undefined` for a store in memory. */
  readonly directory: string | undefined;
  readonly isReadOnly: boolean;
  readonly release: () => Promise<void>;
}

class ReadableLog implements ReadableStore {
  readonly view: StoreView;
  readonly stored: StoredState | undefined;
  readonly #fs: FileSystem;
  #found: ReplayResult;
  readonly #setup: ReadableLogOptions;

  constructor(
    fs: FileSystem,
    found: ReplayResult,
    stored: StoredState | undefined,
    setup: ReadableLogOptions,
  ) {
    this.view = found.index;
    found.corruptionHandler.handle = (error) => toDiskError(error, setup.directory ?? 'memory');
    this.stored = stored;
    this.#fs = fs;
    this.#found = found;
    this.#setup = setup;
  }

  sizes(): StoreSizes | undefined {
    if (this.#setup.directory === undefined) return undefined;
    const bytes = this.#found.segments.reduce((sum, [, length]) => sum + length, 0);
    return computeSizes(bytes, this.#found.index.liveBytes);
  }

  async begin(onFailure?: (error: RumeurError) => void): Promise<Store> {
    const { directory = 'memory', isReadOnly, release } = this.#setup;
    try {
      if (isReadOnly) throw readOnlyDiskError(directory);
      // If the log's content on disk is unknown, the log may be read but must not be appended to. Set it
      // aside and start a new log before writing.
      const isUnreliable = this.#setup.isUnreliable === true;
      if (isUnreliable) this.#found = await runCooperatively(new Replay(this.#fs).run({ startsOver: true }));
      const provenance = getProvenance(this.#found, this.#setup);
      if (this.#setup.manifest) recordManifest(this.#found.state, this.#setup.manifest);
      const ids = chooseIds(this.#found, this.#setup.newId, provenance === 'restored');
      // The state that was loaded at opening does not describe a log that has started over.
      const reusable = isUnreliable ? undefined : this.stored;
      const stored = reusable ?? (await runCooperatively(loadStoredState(this.#found, ids)));
      const initial = { ...stored, peerId: ids.peer, writerId: ids.writerId };
      const store = await this.#begin(ids, initial, provenance);
      await replaceInodeMarker(this.#setup.directory);
      return store;
    } catch (thrown) {
      const error = toDiskError(thrown, directory);
      onFailure?.(error);
      await release();
      this.#found.index.clear();
      throw error;
    }
  }

  #begin(ids: ReturnType<typeof chooseIds>, initial: StoredState, provenance: Provenance): Promise<Store> {
    const { directory, onUnreliable, onBegun } = this.#setup;
    const release = async (isClean: boolean): Promise<void> => {
      if (isClean) await replaceInodeMarker(directory);
      await this.#setup.release();
    };
    const obsoleteFiles = directory === undefined ? undefined : new ObsoleteFiles(directory);
    return new Promise((resolve, reject) => {
      let store: LogStore | undefined;
      const failed = (thrown: unknown, isUnreliable: boolean): RumeurError => {
        if (isUnreliable && !isTransientError(thrown)) onUnreliable?.();
        const error = toDiskError(thrown, directory ?? 'memory');
        // The store exists only once the log is ready. An earlier failure rejects `begin` instead.
        if (store) store.fail(error);
        else reject(error);
        return error;
      };
      const log = new Log(this.#fs, this.#found, ids, { failed }, () => {
        store = new LogStore(log, this.#fs, { provenance, initial, directory, obsoleteFiles }, release);
        onBegun?.();
        resolve(store);
      });
    });
  }

  close(): Promise<void> {
    return this.#setup.release();
  }
}

/** Creates the directory and flushes its parents, so that it survives a power loss. */
export async function makeDirectory(directory: string, mode?: number): Promise<void> {
  const topmost = await mkdir(directory, { recursive: true, mode });
  if (topmost === undefined) return;
  // Walk up from the directory to the topmost one that `mkdir` has created. Each step shortens the path.
  for (let made = directory; made.length >= topmost.length; made = dirname(made)) {
    await flushDirectory(dirname(made));
  }
}

/** Converts an error from creating or opening a data directory. */
export function directoryError(thrown: unknown, directory: string): RumeurError {
  const code = getErrorCode(thrown);
  if (code === 'EEXIST' || code === 'ENOTDIR') {
    const found = getErrorField(thrown, 'path');
    const path = typeof found === 'string' ? found : directory;
    return new RumeurError('CONFIG_INVALID', `${path} is not a directory`, {
      hint: 'set dataDir to a directory that only this peer uses, or to a path where one can be created',
      cause: thrown,
    });
  }
  return toDiskError(thrown, directory);
}

function getProvenance({ ids, isCopy, isUntouched }: ReplayResult, options: ReadableLogOptions): Provenance {
  if (ids === undefined) return 'new';
  if (options.hasRunningCopy === true) return 'restored';
  if (isCopy) return options.ifCopied ?? 'moved';
  return isUntouched ? 'untouched' : 'unclean';
}
