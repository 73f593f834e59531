import type { BucketName } from '../../../src/model/base/ids.ts';
import { type Cell, isPermanent } from '../../../src/model/cell.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import { type Entry, isSameWrite } from '../../../src/model/entry.ts';
import type { BucketState } from '../../../src/replica/core/bucket-state.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';
import { type BucketLog, isSameDot } from './op-log.ts';

/**
 * Checks one key of a peer against the log of all writes. Every write in the peer's version vector must be
 * stored or superseded. The superseding write must itself be stored, or be a garbage-collected tombstone. No
 * stored value may be superseded by a write in the vector.
 * @param isPurged returns whether a repair purged the write. A repair purges the write first, and adds the
 *   superseding tombstone to the GC watermark only later.
 */
export function checkCell(
  peer: SimPeer,
  name: BucketName,
  key: string,
  log: BucketLog,
  isPurged: (op: Entry) => boolean,
): void {
  const bucket = peer.getBucket(name);
  const held = peer.view.get(name, key);
  const covered = log.listByKey(key).filter((op) => bucket.vector.covers(op));
  const dropped = log
    .listByKey(key)
    .filter((op) => !isPermanent(op) && bucket.gcWatermark.covers(op) && !isStored(held, op));
  const fail = (kind: string, text: string): never => {
    throw new Violation(kind, `${peer.url}, bucket '${name}', key '${key}': ${text}`);
  };
  for (const entry of held) checkHeld(bucket, entry, log, fail);
  const gone = [...dropped, ...covered.filter(isPurged)];
  const heldOrGone = [...held, ...gone];
  for (const op of covered) {
    if (!includesOrSupersedes(log, heldOrGone, op)) {
      fail('coverage', `covers ${dotToText(op)} but does not store it`);
    }
  }
  for (const entry of held) {
    if (!isPermanent(entry)) continue;
    const newer = covered.find((op) => log.supersedes(op, entry) && !includesOrSupersedes(log, gone, op));
    if (newer) fail('superseded', `holds ${dotToText(entry)}, which ${dotToText(newer)} supersedes`);
  }
}

const isStored = (cell: Cell, op: Entry): boolean => cell.some((entry) => isSameDot(entry, op));

const includesOrSupersedes = (log: BucketLog, entries: readonly Entry[], op: Entry): boolean =>
  entries.some((entry) => isSameDot(entry, op) || log.supersedes(entry, op));

/** Checks that a stored entry was really written, is unchanged, and is included in the peer's vector. */
function checkHeld(
  bucket: BucketState,
  entry: Entry,
  log: BucketLog,
  fail: (kind: string, text: string) => never,
): void {
  const written = log.find(entry);
  if (!written) {
    fail('invented', `holds ${dotToText(entry)}, which was never written`);
  } else if (!isSameWrite(written, entry)) {
    fail('altered', `holds ${dotToText(entry)} with different content than was written`);
  }
  if (!bucket.vector.covers(entry)) fail('uncovered', `holds ${dotToText(entry)} and does not cover it`);
}
