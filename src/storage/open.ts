import { mkdir, open as openFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import process from 'node:process';
import { RumeurError } from '../model/base/errors.js';
import type { StoredState } from '../replica/state/batch.js';
import type { View } from '../replica/core/store-view.js';
import { codeOf, fieldOf, isPassing, readOnlyDisk, toDiskError } from './errors.js';
import { lockDirectory } from './lock.js';
import { DamagedLog } from './log/corruption-error.js';
import { DiskPort } from './log/disk-file-system.js';
import { Log } from './log/log.js';
import { MemoryPort } from './log/memory-file-system.js';
import type { Port } from './log/file-system.js';
import { type Found, Replay } from './log/replay.js';
import { LogStore, sizesOf } from './log-store.js';
import { idsFor, provenanceOf } from './provenance.js';
import { inSlices } from './cooperative-run.js';
import type { ReadableStore, Store, StoreSizes } from './store.js';
import { storedState } from './stored-state.js';
import { checkTerms, keepTerms, type Terms } from './manifest.js';

export interface StoreOptions {
  /** Where the data is; made when it is missing. Nobody else may use it while the store is open. */
  readonly directory: string;
  /** A new random id, 21 characters of nanoid's alphabet: for the peer id and the origin. */
  readonly newId: () => string;
  /** Checked against what the store was under; without them nothing is. */
  readonly terms?: Terms;
  /** Whether another process runs from a copy of it: then it goes on as a new peer. */
  readonly isTwin?: boolean;
  /** Whether the last life of the store has ended in a way after which nobody knows what is on the disk. */
  readonly isDoubtful?: boolean;
  /** Told when the log is damaged, and a new life begins beside it. */
  readonly onDamage?: (error: DamagedLog) => void;
  /** Told when a store that has begun fails so that the next opening must not build on it. */
  readonly onDoubt?: () => void;
  /** Told when a store has begun that can be built upon. */
  readonly onBegun?: () => void;
  /** Called repeatedly while the log is loaded. If it rejects, the store does not open. */
  readonly checkMemory?: (indexBytes: number) => Promise<void>;
}

/** Files of stores of version 0.1 and before. */
const FORMER_FILES: ReadonlySet<string> = new Set(['data.mdb', 'level']);

/**
 * Opens the store in a directory, or makes one there; for reading so far: nothing in it is written to before `begin`.
 * @throws RumeurError `IN_USE` when another process, or this one, has it open; `CONFIG_INVALID` when the directory is none or holds the
 * store of another version, or under other terms; `DISK_FULL`, `DISK_FAILED`
 */
export async function openStore(options: StoreOptions): Promise<ReadableStore> {
  const directory = resolve(options.directory);
  try {
    await makeDirectory(directory);
    const lock = await lockDirectory(directory);
    const port = new DiskPort(directory);
    const release = async (): Promise<void> => {
      await port.close();
      await lock.release();
    };
    try {
      refuseFormer(port, directory);
      const found = await replay(port, options);
      if (options.terms) checkTerms(found, options.terms, directory);
      const held = { ...options, directory, isReadOnly: lock.isReadOnly, release };
      return new ReadableLog(port, found, await storedIn(found), held);
    } catch (error) {
      await release();
      throw error;
    }
  } catch (error) {
    throw directoryError(error, directory);
  }
}

/** A store that ends with its process. @param port its files; default: none yet */
export async function openMemory(newId: () => string, port: Port = new MemoryPort()): Promise<ReadableStore> {
  const found = await replay(port, {});
  const release = (): Promise<void> => Promise.resolve();
  const held = { directory: undefined, newId, isReadOnly: false, release };
  return new ReadableLog(port, found, await storedIn(found), held);
}

function refuseFormer(port: Port, directory: string): void {
  const found = port.list().find((name) => FORMER_FILES.has(name));
  if (found === undefined) return;
  throw new RumeurError(
    'CONFIG_INVALID',
    `${directory} holds the store of an earlier version of Rumeur (${found}), which this one does not read`,
    {
      hint: 'it was left as it is: start it once more with that version and export it, set dataDir to another directory, and import it there; or let the other peers bring everything',
    },
  );
}

async function replay(
  port: Port,
  { onDamage, checkMemory }: Pick<StoreOptions, 'onDamage' | 'checkMemory'>,
): Promise<Found> {
  try {
    const replaying = new Replay(port);
    return await inSlices(replaying.run(false), () => checkMemory?.(replaying.indexBytes));
  } catch (error) {
    if (!(error instanceof DamagedLog)) throw error;
    onDamage?.(error);
    return await inSlices(new Replay(port).run(true));
  }
}

const storedIn = (found: Found): Promise<StoredState> | undefined =>
  found.ids && inSlices(storedState(found, found.ids));

interface Held extends Omit<StoreOptions, 'directory'> {
  /** `undefined`: in memory. */
  readonly directory: string | undefined;
  readonly isReadOnly: boolean;
  readonly release: () => Promise<void>;
}

class ReadableLog implements ReadableStore {
  readonly view: View;
  readonly stored: StoredState | undefined;
  readonly #port: Port;
  #found: Found;
  readonly #held: Held;

  constructor(port: Port, found: Found, stored: StoredState | undefined, held: Held) {
    this.view = found.index;
    found.alarm.heed = (error) => toDiskError(error, held.directory ?? 'memory');
    this.stored = stored;
    this.#port = port;
    this.#found = found;
    this.#held = held;
  }

  sizes(): StoreSizes | undefined {
    if (this.#held.directory === undefined) return undefined;
    const bytes = this.#found.segments.reduce((sum, [, length]) => sum + length, 0);
    return sizesOf(bytes, this.#found.index.standingBytes);
  }

  async begin(): Promise<Store> {
    const { directory = 'memory', isReadOnly, release } = this.#held;
    try {
      if (isReadOnly) throw readOnlyDisk(directory);
      // What is there can be read, and is not to be built upon.
      const isDoubtful = this.#held.isDoubtful === true;
      if (isDoubtful) this.#found = await inSlices(new Replay(this.#port).run(true));
      if (this.#held.isTwin === true) this.#found = { ...this.#found, isCopy: true, isUntouched: false };
      if (this.#held.terms) keepTerms(this.#found.state, this.#held.terms);
      const ids = idsFor(this.#found, this.#held.newId);
      const known = isDoubtful ? undefined : this.stored;
      const stored = known ?? (await inSlices(storedState(this.#found, ids)));
      return await this.#begin(ids, { ...stored, peerId: ids.peer, origin: ids.origin });
    } catch (error) {
      await release();
      this.#found.index.clear();
      throw toDiskError(error, directory);
    }
  }

  #begin(ids: ReturnType<typeof idsFor>, initial: StoredState): Promise<Store> {
    const { directory, release, onDoubt, onBegun } = this.#held;
    const provenance = provenanceOf(this.#found);
    return new Promise((resolve, reject) => {
      let store: LogStore | undefined;
      const failed = (thrown: unknown, isDoubtful: boolean): RumeurError => {
        if (isDoubtful && !isPassing(thrown)) onDoubt?.();
        const error = toDiskError(thrown, directory ?? 'memory');
        if (store) store.fail(error);
        else reject(error);
        return error;
      };
      const log = new Log(this.#port, this.#found, ids, { failed }, () => {
        store = new LogStore(log, this.#port, { provenance, initial, directory }, release);
        onBegun?.();
        resolve(store);
      });
    });
  }

  close(): Promise<void> {
    return this.#held.release();
  }
}

/** Makes it so that a power loss cannot take the directory away with all that is in it. */
async function makeDirectory(directory: string): Promise<void> {
  const topmost = await mkdir(directory, { recursive: true });
  if (topmost === undefined || process.platform === 'win32') return;
  for (let made = directory; made.length >= topmost.length; made = dirname(made)) {
    const parent = await openFile(dirname(made), 'r');
    await parent.sync().finally(() => parent.close());
  }
}

function directoryError(thrown: unknown, directory: string): RumeurError {
  const code = codeOf(thrown);
  if (code === 'EEXIST' || code === 'ENOTDIR') {
    const found = fieldOf(thrown, 'path');
    const path = typeof found === 'string' ? found : directory;
    return new RumeurError('CONFIG_INVALID', `${path} must be a directory, and is none`, {
      hint: 'set dataDir to a directory, or to a path where one can be made; in it nothing but a peer makes files',
      cause: thrown,
    });
  }
  return toDiskError(thrown, directory);
}
