import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { nanoid } from 'nanoid';
import type { BackupHeader } from '../../backup/format/header.js';
import { TRUST_SECTION } from '../../backup/format/key-sections.js';
import { type EntryGroup, writeBackup } from '../../backup/format/write-backup.js';
import type { BackupOptions } from '../../contract/types/options.js';
import { assert, type RumeurError } from '../../model/base/errors.js';
import { type Entry, sealEntry } from '../../model/entry.js';
import type { CatalogStatement } from '../../model/placement/statements.js';
import { CONFIG_ID, listStoredNames, toStoredName, toUserName } from '../../model/placement/stored-names.js';
import { estimateSize } from '../../protocol/atomic-batch-size.js';
import { TARGET_FRAME_BYTES } from '../../protocol/limits.js';
import type { StoreSnapshot } from '../../replica/state/store-interface.js';
import type { ReadableState } from '../../runtime/replica-engine-interface.js';
import { createRecoveringError } from '../kv/reads/reader-provider.js';
import type { BackupDependencies } from './backup-dependencies.js';
import { catchUp, isComplete, MAX_STALL_MS, POLL_MS } from './catch-up.js';

/** How long the backup reads before it lets other work run, in milliseconds. */
const SLICE_MS = 0.25;

/** See `BackupStreams.create`. */
export async function* createBackup(
  dependencies: BackupDependencies,
  { withKeys = false }: BackupOptions,
): AsyncGenerator<Uint8Array, void> {
  const { engine, config } = dependencies;
  const trustStore = withKeys ? dependencies.getTrustStore() : undefined;
  const gaps = await catchUp(dependencies);
  // A follower may have stored only a part of a transaction. The rest usually arrives within milliseconds.
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    const error = findReadError(dependencies);
    if (!error) break;
    if (error.code !== 'CATCHING_UP' || waitedMs >= MAX_STALL_MS) throw error;
    await sleep(POLL_MS);
  }
  // That check, the header and the snapshot must see the same commit, so there is no `await` between them.
  const { state, placement } = engine;
  const buckets = engine.buckets().filter((bucket) => isComplete(engine, bucket));
  const included = new Set(buckets.map(({ name }) => name));
  const lacking = placement.catalog
    .list()
    .flatMap(listStoredNames)
    .filter((name) => !included.has(name));
  const header: BackupHeader = {
    id: nanoid(),
    createdAt: Math.floor(engine.now()),
    cluster: config.cluster.name,
    peer: { id: engine.peerId, name: config.name },
    unreachable: gaps.unreachable,
    unconfirmed: [...new Set([...gaps.unconfirmed, ...lacking].map(toUserName))],
    catalog: listStatements(dependencies),
    buckets: buckets.map(({ name, policy, vector, gcWatermark, droppedUpTo, stateHash }) => ({
      name,
      policy: policy.name,
      vector: vector.clone(),
      gcWatermark: gcWatermark.clone(),
      droppedUpTo,
      hash: stateHash.toText(),
    })),
    sections: trustStore
      ? {
          [TRUST_SECTION]: JSON.stringify({
            self: trustStore.self,
            records: trustStore.records.map(({ json }) => json),
          }),
        }
      : {},
  };
  const snapshot = state.view.openSnapshot?.();
  assert(snapshot !== undefined, 'the store must support snapshots');
  try {
    yield* writeBackup(header, readGroups(header, snapshot, state));
  } catch (error) {
    throw state.error ?? error;
  } finally {
    snapshot.close();
  }
}

function listStatements({ engine: { placement }, config }: BackupDependencies): CatalogStatement[] {
  const { catalog } = placement;
  const definitions = catalog.list().map((definition) => {
    if (definition.voters === undefined) return definition;
    const holders = placement.listAssigned(toStoredName(definition)).length;
    return { ...definition, initialVoters: Math.max(1, Math.min(definition.voters, holders)) };
  });
  // Without its delete, a bucket of the config would exist again after a rebuild.
  const deletes = Object.keys(config.buckets).map(
    (name) => ({ kind: 'delete', name, id: CONFIG_ID }) as const,
  );
  return [...definitions, ...deletes.filter((one) => catalog.isDeleted(one))];
}

function findReadError({ engine: { state }, consensus }: BackupDependencies): RumeurError | undefined {
  if (!state.isComplete) return createRecoveringError();
  return state.error ?? [...consensus.buckets.values()].find(({ readError }) => readError)?.readError;
}

async function* readGroups(
  { buckets }: BackupHeader,
  snapshot: StoreSnapshot,
  state: ReadableState,
): AsyncIterable<EntryGroup> {
  let until = 0;
  const pause = async (): Promise<void> => {
    await nextTurn();
    until = performance.now() + SLICE_MS;
  };
  for (const { name: bucket } of buckets) {
    let [entries, bytes]: [Entry[], number] = [[], 0];
    for (const cells of snapshot.read(bucket)) {
      if (state.error) throw state.error;
      for (const cell of cells) {
        // The entries of one key are in different frames on disk. Read each of them only once, by copying it.
        for (const entry of cell.length === 1 ? cell : cell.map(sealEntry)) {
          entries.push(entry);
          bytes += estimateSize(entry);
        }
        if (cell.length > 1 && performance.now() > until) await pause();
        if (bytes <= 2 * TARGET_FRAME_BYTES) continue;
        yield { bucket, entries };
        [entries, bytes] = [[], 0];
      }
      if (performance.now() > until) await pause();
      // Prefer to end a group with a stored frame, because the writer can then reuse that frame's bytes.
      if (bytes < TARGET_FRAME_BYTES / 2) continue;
      yield { bucket, entries };
      [entries, bytes] = [[], 0];
    }
    yield { bucket, entries };
  }
  // A closed store has an empty index, so the snapshot would have skipped its remaining entries.
  if (state.error) throw state.error;
}
