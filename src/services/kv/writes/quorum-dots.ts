import { setImmediate as nextTurn } from 'node:timers/promises';
import type { OriginId } from '../../../model/base/ids.js';
import { type Dot, dotFromText } from '../../../model/vector/dot.js';
import { VersionVector } from '../../../model/vector/version-vector.js';
import type { Bucket } from '../../../replica/core/bucket.js';
import type { QuorumTarget } from './quorum.js';
import type { Reader } from '../reads/reader.js';

/** The scan of a set yields to the event loop after this many members. */
const MAX_MEMBERS_PER_TURN = 1_000;

/** Returns the dots that a quorum must have on disk: the written ones, and every entry of the named keys. */
export async function collectDots(
  reader: Reader,
  bucket: Bucket,
  target: QuorumTarget,
): Promise<VersionVector> {
  const dots = new VersionVector();
  const add = ({ origin, seq }: Dot): void => dots.add(origin, seq, seq);
  for (const dot of target.dots) add(dotFromText(dot));
  if (target.idempotencyKey !== undefined) reader.readRecords(bucket, target.idempotencyKey).forEach(add);
  for (const key of target.keys) {
    if (bucket.policy.storesMembers) dots.merge(await collectSetDots(reader, bucket, key));
    else reader.cell(bucket, key).forEach(add);
  }
  return dots;
}

/**
 * A set can have millions of scattered dots. To keep the vector small, this returns everything that the peer
 * has between the lowest and the highest dot of each origin.
 */
async function collectSetDots(reader: Reader, bucket: Bucket, key: string): Promise<VersionVector> {
  const spans = new Map<OriginId, [number, number]>();
  let after: string | undefined;
  for (;;) {
    let count = 0;
    for (const { member, cell } of reader.memberCells(bucket, key, after)) {
      for (const { origin, seq } of cell) {
        const [low, high] = spans.get(origin) ?? [seq, seq];
        spans.set(origin, [Math.min(low, seq), Math.max(high, seq)]);
      }
      after = member;
      if (++count === MAX_MEMBERS_PER_TURN) break;
    }
    if (count < MAX_MEMBERS_PER_TURN) return new VersionVector(spans).intersect(bucket.vector);
    await nextTurn();
  }
}
