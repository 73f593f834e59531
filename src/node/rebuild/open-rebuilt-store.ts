/*
 * Implements `start --restore-from`. It runs before the peer listens, so no client or peer sees partial data.
 * "Generations" in docs/internals/replication.md explains the design.
 */
import { hash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import {
  type BackupHeader,
  findDefinition,
  INCONSISTENT_WARNING,
  listMissing,
  TRUST_SECTION,
} from '../../backup/format/header.ts';
import { readBackup, readHeader, verifyBackup } from '../../backup/format/read-backup.ts';
import { openSource, type Source } from '../../backup/targets/locations.ts';
import type { Config } from '../../config/config.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { CATALOG_BUCKET, isSystemBucket } from '../../model/base/ids.ts';
import type { Generation } from '../../protocol/generation.ts';
import type { LogEvent } from '../../replica/core/inputs-and-effects.ts';
import type { StoredState } from '../../replica/state/store-interface.ts';
import { processHeap } from '../../runtime/js-heap.ts';
import { createLoadCheck } from '../../runtime/memory-monitor.ts';
import type { StoreOpener } from '../../runtime/store-opener.ts';
import { getNewPeerMarkerPath } from '../../services/status/catch-up-state.ts';
import { toDiskError } from '../../storage/disk-errors.ts';
import { discardPartialRestore, setRestoreMarker } from '../../storage/restore-marker.ts';
import type { ReadableStore, Store } from '../../storage/store-types.ts';
import type { SecurityModule } from '../security-module.ts';
import { probeSeeds } from './probe-seeds.ts';
import {
  buildCatalogBatch,
  consumeChunk,
  buildFinalBatch,
  EMPTY_BATCH,
  toGenerationId,
} from './restore-batches.ts';
import { readTrustSection, restoreTrust } from './restore-trust.ts';
import { PRIVATE_FILE_MODE } from '../../model/base/file-modes.ts';

/** Loading pauses while more than this many bytes wait for the disk. */
const MAX_BACKLOG_BYTES = 4 * 2 ** 20;
const PROGRESS_INTERVAL_MS = 1000;
const SOURCE_HASH_LENGTH = 16;
const TRAILING_SLASHES = /\/+$/;
/** Up to 64 letters, digits, dots, dashes and underscores. */
const GENERATION_NAME = /^[\w.-]{0,64}$/;

type FillStore = (store: Store) => Promise<void> | void;

interface RebuildContext {
  readonly config: Config;
  readonly opener: StoreOpener;
  readonly security: SecurityModule | undefined;
  /** See `OpenOptions.generation`. */
  readonly generation: string | undefined;
  readonly clock: () => number;
  readonly onLog: (event: LogEvent) => void;
}

/** Like `opener.open`, but first fills an empty store. See `Peer.open` for the errors. */
export async function openRebuiltStore(location: string, context: RebuildContext): Promise<ReadableStore> {
  const { config, opener, generation = '' } = context;
  if (!GENERATION_NAME.test(generation)) {
    throw invalidArgument(
      `invalid generation ${JSON.stringify(generation)}`,
      'use up to 64 letters, digits, dots, dashes and underscores',
    );
  }
  const directory = config.storage === 'memory' ? undefined : config.dataDir;
  if (directory !== undefined) await discardPartialRestore(directory);
  const rebuild = new Rebuild(location, context);
  const existing = await opener.open();
  const fill = await rebuild.prepare(existing.stored).catch(async (error: unknown) => {
    await existing.close();
    throw error;
  });
  // An earlier start has already rebuilt this store.
  if (!fill) return existing;
  const store = await existing.begin();
  try {
    if (directory !== undefined) await setRestoreMarker(directory, 'present');
    // An empty store may know the members of the lost cluster, which would block tombstone collection.
    store.commit({ ...EMPTY_BATCH, removedMembers: store.initial.members.map(({ peer }) => peer) });
    await fill(store);
    await store.flushed();
    if (directory !== undefined) {
      await markNew(directory);
      await setRestoreMarker(directory, 'absent');
    }
  } finally {
    await store.close();
  }
  return opener.open();
}

/** The seeds may run another generation, so the peer is not ready until they have accepted it. */
async function markNew(directory: string): Promise<void> {
  try {
    await writeFile(getNewPeerMarkerPath(directory), '', { mode: PRIVATE_FILE_MODE });
  } catch (error) {
    throw toDiskError(error, directory);
  }
}

class Rebuild {
  readonly #location: string;
  readonly #sourceHash: string;
  readonly #context: RebuildContext;
  #source: Source | undefined;

  constructor(location: string, context: RebuildContext) {
    this.#location = location;
    const isUrl = location.includes('://');
    const normalized = isUrl ? location.replace(TRAILING_SLASHES, '') : resolve(location);
    const named = context.generation ? `${normalized}\0${context.generation}` : normalized;
    this.#sourceHash = hash('sha256', named, 'base64url').slice(0, SOURCE_HASH_LENGTH);
    this.#context = context;
  }

  /** Runs all checks. Returns the function that fills the store, or `undefined` if the store is already rebuilt. */
  async prepare(stored: StoredState | undefined): Promise<FillStore | undefined> {
    const { config, security, onLog } = this.#context;
    if (stored && hasData(stored)) {
      const { generation } = stored;
      const isRebuilt = generation !== undefined && (await this.#isSourceOf(generation));
      if (!isRebuilt) {
        throw new RumeurError('INVALID_STATE', `cannot restore: ${config.dataDir} has other data`, {
          hint: 'nothing was changed: empty the directory, or start without --restore-from. To restore into a running cluster, use the "restore" command',
        });
      }
      const message = `not restoring: this peer was already rebuilt from backup ${generation.id}`;
      onLog({ level: 'info', event: 'restore-skipped', message });
      return undefined;
    }
    const runningGenerations = await probeSeeds(config, security?.secureChannels);
    for (const generation of runningGenerations) {
      if (!(await this.#isSourceOf(generation))) continue;
      const message = `not restoring: joining the running cluster that was rebuilt from backup ${generation.id}`;
      onLog({ level: 'warn', event: 'restore-skipped', message });
      return (store) => {
        store.commit({ ...EMPTY_BATCH, generation });
      };
    }
    const unverifiedHeader = await readHeader(this.#read('reading'));
    checkCompatible(unverifiedHeader, this.#context);
    const { header } = await verifyBackup(this.#read('verifying'));
    // Trust records that cannot be restored must fail the rebuild before it has loaded any data.
    if (security) readTrustSection(header);
    return (store) => this.#load(store, header.id);
  }

  /**
   * Whether a generation was rebuilt from this location or this backup, under this name. It compares the
   * location first, so that a restart works after the backup is deleted.
   */
  async #isSourceOf({ source, id }: Generation): Promise<boolean> {
    if (source === this.#sourceHash) return true;
    const header = await readHeader(this.#read('reading'));
    return id === toGenerationId(header.id, this.#context.generation);
  }

  async #openSource(): Promise<Source> {
    const { config, onLog } = this.#context;
    const source = await openSource(this.#location, config.cluster.name);
    if (source.warning !== undefined) {
      onLog({ level: 'warn', event: 'restore-order-unclear', message: source.warning });
    }
    return source;
  }

  async *#read(action: string): AsyncIterable<Uint8Array> {
    this.#source ??= await this.#openSource();
    const source = this.#source;
    let bytes = 0;
    let loggedAt = performance.now();
    for await (const part of source.read()) {
      yield part;
      bytes += part.length;
      if (performance.now() - loggedAt < PROGRESS_INTERVAL_MS) continue;
      loggedAt = performance.now();
      const message = `${action} ${source.location}: ${formatProgress(bytes, source)}`;
      this.#context.onLog({ level: 'info', event: 'restore-progress', message });
    }
  }

  async #load(store: Store, verifiedId: string): Promise<void> {
    const { config, security, onLog } = this.#context;
    const checkMemory = createLoadCheck(processHeap, config.limits.heapPercent);
    const { header, chunks } = await readBackup(this.#read('loading'), verifiedId);
    for await (const chunk of chunks) {
      store.commit(consumeChunk(chunk));
      if (store.backlog > MAX_BACKLOG_BYTES) await store.committed();
      await checkMemory(store.indexBytes);
    }
    if (security) await restoreTrust(security.keyring, header);
    store.commit(buildCatalogBatch(header));
    store.commit(buildFinalBatch(header, this.#sourceHash, this.#context.generation));
    const skipsKeys = TRUST_SECTION in header.sections && !security;
    const keys = skipsKeys ? ', without its keys because security is off' : '';
    const message = `restored backup ${header.id} of ${new Date(header.createdAt).toISOString()}${keys}; locks and ephemeral keys are not restored`;
    onLog({ level: 'info', event: 'restored', message });
    if (header.inconsistent) {
      onLog({ level: 'warn', event: 'restore-incomplete', message: INCONSISTENT_WARNING });
    }
    for (const bucket of listMissing(header)) {
      const warning = `the backup lacks data of '${bucket}'; \`rumeur <config> bucket update ${bucket} --recover\` continues without it`;
      onLog({ level: 'warn', event: 'restore-incomplete', message: warning, fields: { bucket } });
    }
  }
}

function formatProgress(bytes: number, { size }: Source): string {
  if (!size) return `${bytes} bytes`;
  const percent = Math.floor((100 * bytes) / size);
  return `${percent}%`;
}

function hasData({ buckets, isPartial }: StoredState): boolean {
  if (isPartial) return true;
  for (const [name, { vector, raftLog }] of buckets) {
    // Of the system buckets, only the catalog counts as data.
    if (isSystemBucket(name) && name !== CATALOG_BUCKET) continue;
    if (vector.size > 0) return true;
    if (raftLog?.hardState.bootstrapConfig) return true;
  }
  return false;
}

function checkCompatible(
  { cluster, catalog, buckets, createdAt }: BackupHeader,
  { config, clock }: RebuildContext,
): void {
  if (cluster !== config.cluster.name) {
    throw new RumeurError(
      'CLUSTER_MISMATCH',
      `the backup belongs to cluster '${cluster}', but the config names '${config.cluster.name}'`,
      { hint: 'set the same cluster name, or copy the data into this cluster with the "restore" command' },
    );
  }
  for (const { name, policy } of buckets) {
    const configured = Object.hasOwn(config.buckets, name) ? config.buckets[name] : undefined;
    if (configured?.policy === policy) continue;
    const subject = `the backup has the bucket '${name}' with the policy "${policy}"`;
    const hint = `set "${name}": { "policy": "${policy}" } in "buckets"`;
    if (configured) {
      throw new RumeurError('CONFIG_INVALID', `${subject}, but the config gives it "${configured.policy}"`, {
        hint,
      });
    }
    // A bucket with a definition needs no entry in the config.
    if (findDefinition({ catalog }, name)) continue;
    throw new RumeurError('BUCKET_UNKNOWN', `${subject}, but the config lacks it`, { hint });
  }
  // Timestamps and fencing tokens after the rebuild derive from this clock.
  if (createdAt > clock() + config.gossip.maxClockDriftMs) {
    throw new RumeurError('CLOCK_DRIFT', `the backup is from the future: ${new Date(createdAt).toJSON()}`, {
      hint: 'correct the clock of this machine. If it is right, start an empty cluster and use the `restore` command',
    });
  }
}
