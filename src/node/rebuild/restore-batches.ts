/*
 * Converts a backup to the batches that load it into an empty store. The entries keep their versions, and the
 * result depends only on the backup. Peers that load the same backup therefore have nothing to exchange.
 */
import { hash } from 'node:crypto';
import { type BackupBucket, type BackupHeader, findDefinition } from '../../backup/format/header.ts';
import type { BackupChunk } from '../../backup/format/read-backup.ts';
import { CATALOG_BUCKET, type WriterId } from '../../model/base/ids.ts';
import { highest } from '../../model/base/intervals.ts';
import { type Cell, EMPTY_CELL, getCellKey } from '../../model/cell.ts';
import { LAYERS_KEY } from '../../model/consensus/set-layers.ts';
import { sealEntry } from '../../model/entry.ts';
import { toCatalogEntry } from '../../model/placement/statements.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import { createStamp } from '../../model/timestamp.ts';
import type { Generation } from '../../protocol/generation.ts';
import type { StoreBatch, VectorRow } from '../../replica/state/store-interface.ts';

export const EMPTY_BATCH: StoreBatch = { puts: [], vectors: [], gcWatermarks: [], dropped: [], members: [] };

/** Returns the chunk without ephemeral keys and the system keys of a leader bucket, such as locks and voters. */
function listRestoredCells({ bucket, cells }: BackupChunk): Cell[] {
  const policy = getPolicy(bucket.policy);
  return cells.filter((cell) => {
    const key = getCellKey(cell);
    // The sets keep their layers.
    if (policy.isReserved?.(key)) return key === LAYERS_KEY;
    const isEphemeral = cell.some(({ meta }) => meta?.owner);
    return !isEphemeral;
  });
}

/** Returns the batch that stores a chunk. */
export function consumeChunk(chunk: BackupChunk): StoreBatch {
  const { name } = chunk.bucket;
  const puts = [];
  for (const cell of listRestoredCells(chunk)) {
    puts.push({ bucket: name, key: getCellKey(cell), before: EMPTY_CELL, after: cell });
  }
  return { ...EMPTY_BATCH, puts };
}

/** Stores the bucket definitions, and marks the copies from the backup as complete. */
export function buildCatalogBatch(
  header: Pick<BackupHeader, 'id' | 'createdAt' | 'catalog' | 'buckets'>,
): StoreBatch {
  const writerId = header.id as WriterId;
  const puts = header.catalog.map((statement, i) => {
    const entry = sealEntry({
      ...toCatalogEntry(statement),
      writerId,
      seq: i + 1,
      stamp: createStamp(header.createdAt, i),
    });
    return { bucket: CATALOG_BUCKET, key: entry.key, before: EMPTY_CELL, after: [entry] };
  });
  const copies = header.buckets.flatMap(({ name: bucket, policy }) => {
    const epoch = findDefinition(header, bucket)?.epoch;
    if (epoch === undefined) return [];
    return [{ bucket, policy, epoch, state: 'complete' } as const];
  });
  return { ...EMPTY_BATCH, puts, copies };
}

export const toGenerationId = (backupId: string, name: string | undefined): string =>
  name ? `${backupId}/${name}` : backupId;

/** Builds the last batch. The GC watermarks equal the vectors, which makes all older feed cursors expire. */
export function buildFinalBatch(
  { id: backupId, createdAt, buckets }: Pick<BackupHeader, 'id' | 'createdAt' | 'buckets'>,
  source: Generation['source'],
  generationName?: string,
): StoreBatch {
  const id = toGenerationId(backupId, generationName);
  // Every peer derives the same writer id. A backup id has the length of a writer id.
  const extraWriter = hash('sha256', id, 'base64url').slice(0, backupId.length) as WriterId;
  const vectors = buckets.flatMap((bucket) => buildVectorRows(bucket, extraWriter));
  const leaderBuckets = buckets
    .filter(({ policy, vector }) => getPolicy(policy).usesConsensus && vector.size > 0)
    .map(({ name }) => name);
  return {
    ...EMPTY_BATCH,
    vectors,
    gcWatermarks: vectors,
    dropped: buckets.map(({ name, droppedUpTo }) => ({ bucket: name, upTo: droppedUpTo })),
    generation: { id, createdAt, source, leaderBuckets },
  };
}

/**
 * Returns the bucket's vector with one extra version, which no older feed cursor covers. A leader bucket must
 * keep a single writer id without gaps, so its extra version is the next index.
 */
function buildVectorRows({ name: bucket, policy, vector }: BackupBucket, extraWriter: WriterId): VectorRow[] {
  const rows = Array.from(vector.entries(), ([writerId, intervals]) => ({ bucket, writerId, intervals }));
  if (getPolicy(policy).usesConsensus) {
    return rows.map((row) => ({ ...row, intervals: [1, highest(row.intervals) + 1] }));
  }
  return [...rows, { bucket, writerId: extraWriter, intervals: [1, 1] }];
}
