import { setImmediate as nextTurn } from 'node:timers/promises';
import { nanoid } from 'nanoid';
import { type BackupHeader, listMissing, TRUST_SECTION } from '../../backup/format/header.ts';
import type { OpenBackup } from '../../backup/format/read-backup.ts';
import { type EntryGroup, writeBackup } from '../../backup/format/write-backup.ts';
import type { BackupOptions } from '../../contract/types/options.ts';
import { type Entry, sealEntry } from '../../model/entry.ts';
import { toConfigRef } from '../../model/placement/config-buckets.ts';
import { type CatalogStatement, DEFAULT_VOTERS } from '../../model/placement/statements.ts';
import { CONFIG_ID, parseStoredName, toStoredName, toUserName } from '../../model/placement/stored-names.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import type { TrustStore } from '../../model/security/trust-store.ts';
import { estimateSize } from '../../protocol/atomic-batch-size.ts';
import { TARGET_FRAME_BYTES } from '../../protocol/limits.ts';
import type { BackupDependencies } from './backup-dependencies.ts';
import { catchUp } from './catch-up.ts';
import { takeConsistentCut } from './consistent-cut.ts';
import { type BackupSnapshots, type LocalSnapshot, takeSnapshots } from './take-snapshots.ts';

/** How long the backup reads before it lets other work run, in milliseconds. */
const SLICE_MS = 0.25;

/** A group of entries ends with the first stored frame after the minimum size, or above the maximum size. */
const MIN_GROUP_BYTES = TARGET_FRAME_BYTES / 2;
const MAX_GROUP_BYTES = 2 * TARGET_FRAME_BYTES;

export interface CreateOptions extends BackupOptions {
  /** Limits the backup to these stored buckets, and to the local copies. See `part-fetcher.ts`. */
  readonly buckets?: readonly string[];
}

/** See `BackupStreams.create`. */
export async function* createBackup(
  dependencies: BackupDependencies,
  { withKeys = false, allowInconsistent = false, buckets: selected }: CreateOptions,
): AsyncGenerator<Uint8Array, void> {
  const trustStore = withKeys ? dependencies.getTrustStore() : undefined;
  const caughtUp = await catchUp(dependencies, selected);
  const scope = { caughtUp, isLocal: selected !== undefined };
  // The peer that asks for a part is responsible for the cut.
  const snapshots = selected
    ? await takeSnapshots(dependencies, scope, [])
    : await takeConsistentCut(dependencies, scope, allowInconsistent);
  const { local, parts, sources, inconsistent } = snapshots;
  try {
    const found = buildHeader(dependencies, sources, trustStore);
    // A part lacks the other buckets on purpose.
    const missing = selected ? [] : listMissing(found);
    const unconfirmed = [...new Set([...found.unconfirmed, ...missing])];
    const header = { ...found, unconfirmed, ...(inconsistent && { inconsistent }) };
    const localGroups = readGroups(local, header);
    yield* writeBackup(header, appendParts(localGroups, header, parts));
  } catch (error) {
    throw local.state.error ?? error;
  } finally {
    snapshots.close();
  }
}

function buildHeader(
  dependencies: BackupDependencies,
  sources: BackupSnapshots['sources'],
  trustStore: TrustStore | undefined,
): BackupHeader {
  const { engine, config } = dependencies;
  // A bucket may have been deleted since its holder took the snapshot.
  const buckets = sources
    .flatMap((source) => source.buckets)
    .filter(({ name }) => !engine.placement.catalog.isDeleted(parseStoredName(name)));
  return {
    id: nanoid(),
    createdAt: Math.floor(engine.now()),
    cluster: config.cluster.name,
    peer: { id: engine.peerId, name: config.name },
    unreachable: [...new Set(sources.flatMap((source) => source.unreachable))],
    unconfirmed: sources.flatMap((source) => source.unconfirmed).map(toUserName),
    catalog: listStatements(dependencies),
    buckets,
    sections: buildSections(trustStore),
  };
}

function buildSections(trustStore: TrustStore | undefined): BackupHeader['sections'] {
  if (!trustStore) return {};
  const records = trustStore.records.map(({ json }) => json);
  return { [TRUST_SECTION]: JSON.stringify({ self: trustStore.self, records }) };
}

function listStatements({ engine, config }: BackupDependencies): CatalogStatement[] {
  const { placement } = engine;
  const { catalog } = placement;
  const definitions = catalog.list().map((definition) => {
    if (!getPolicy(definition.policy).usesConsensus) return definition;
    // The definition of a config bucket may lack the number, and some of its holders may not declare it.
    const configured = config.buckets[definition.name]?.voters;
    const voters = definition.voters ?? (typeof configured === 'number' ? configured : DEFAULT_VOTERS);
    const holders = placement.listAssigned(toStoredName(definition)).length;
    const availableVoters = Math.min(voters, holders);
    return { ...definition, initialVoters: Math.max(1, availableVoters) };
  });
  // Without its delete, a bucket of the config would exist again after a rebuild. A sharded bucket has its
  // own id, and the configs of other peers may still declare the name without shards.
  const deletes: CatalogStatement[] = [];
  for (const [name, bucket] of Object.entries(config.buckets)) {
    const ids = new Set([CONFIG_ID, toConfigRef(name, bucket).id]);
    for (const id of ids) {
      if (catalog.isDeleted({ name, id })) deletes.push({ kind: 'delete', name, id });
    }
  }
  return [...definitions, ...catalog.listTtls(), ...deletes];
}

async function* appendParts(
  groups: AsyncIterable<EntryGroup>,
  { buckets }: BackupHeader,
  parts: readonly OpenBackup[],
): AsyncIterable<EntryGroup> {
  yield* groups;
  for (const { chunks } of parts) {
    for await (const { bucket, cells } of chunks) {
      if (buckets.includes(bucket)) yield { bucket: bucket.name, entries: cells.flat() };
    }
  }
}

async function* readGroups(
  { buckets, snapshot, state }: LocalSnapshot,
  header: BackupHeader,
): AsyncIterable<EntryGroup> {
  let sliceEndsAt = 0;
  const pause = async (): Promise<void> => {
    await nextTurn();
    sliceEndsAt = performance.now() + SLICE_MS;
  };
  const included = buckets.filter((bucket) => header.buckets.includes(bucket));
  for (const { name: bucket } of included) {
    let entries: Entry[] = [];
    let bytes = 0;
    for (const cells of snapshot.read(bucket)) {
      if (state.error) throw state.error;
      for (const cell of cells) {
        // The entries of one key are in different frames on disk. Read each of them only once, by copying it.
        const cellEntries = cell.length === 1 ? cell : cell.map(sealEntry);
        for (const entry of cellEntries) {
          entries.push(entry);
          bytes += estimateSize(entry);
        }
        if (cell.length > 1 && performance.now() > sliceEndsAt) await pause();
        if (bytes <= MAX_GROUP_BYTES) continue;
        yield { bucket, entries };
        entries = [];
        bytes = 0;
      }
      if (performance.now() > sliceEndsAt) await pause();
      // Prefer to end a group with a stored frame, because the writer can then reuse that frame's bytes.
      if (bytes < MIN_GROUP_BYTES) continue;
      yield { bucket, entries };
      entries = [];
      bytes = 0;
    }
    yield { bucket, entries };
  }
  // A closed store has an empty index, so the snapshot would have skipped its remaining entries.
  if (state.error) throw state.error;
}
