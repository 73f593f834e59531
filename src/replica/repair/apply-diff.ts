import { isRenewal } from '../../model/amendment.js';
import { compareUtf8 } from '../../model/base/bytes.js';
import { isLive } from '../../model/cell.js';
import { type Dot, dotToText, isSameDot } from '../../model/vector/dot.js';
import { compareEntries, type Entry, isSameWrite } from '../../model/entry.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Answer, ListedEntry } from '../../protocol/messages.js';
import type { Bucket } from '../core/bucket.js';
import { floorFor, isFragmented } from '../state/vector-limits.js';
import type { Core } from '../core/core.js';
import { hasRoomFor } from '../state/writer-limit.js';
import { invalidateIfCollected, invalidateShadowedBy } from '../state/stale-renewals.js';
import type { Turn } from '../core/turn.js';
import { readAnswer } from './response.js';
import { noteDifference } from '../core/repair-result.js';
import { listedIn, mayBeBuried } from './supersession.js';
import type { Begun } from './session.js';

/**
 * Takes the answer to a listing: what it brings comes to stand, and what it says is to go goes, if it still stands as it was
 * listed.
 * @returns how many of the listed entries, from the first, were answered
 * @throws MalformedMessage when it is no answer to this listing
 */
export function takeAnswer(
  core: Core,
  turn: Turn,
  session: Begun,
  items: readonly ListedEntry[],
  answer: Answer,
): number {
  const { rivals, gone, answered } = readAnswer(session.bucket, items, answer);
  const rivalled = new Set<ListedEntry>();
  const waiting = new Set<ListedEntry>();
  for (const { entry, items: against } of rivals) {
    const hasCome = belongsToMissingBatch(session.bucket, entry)
      ? mustRemoveSupersededNow(session, entry)
      : takeRival(core, turn, session, entry, against);
    for (const item of against) {
      rivalled.add(item);
      if (!hasCome) waiting.add(item);
      if (isSameDot(entry, item)) noteDifference(session.tally, item, 'content');
    }
  }
  const dropped: Dot[] = [];
  for (const item of gone) {
    // What the other side came to cover later is nothing that its floor speaks of.
    if (!session.start.vector.covers(item)) continue;
    noteDifference(session.tally, item, rivalled.has(item) ? 'superseded' : 'absent');
    if (!waiting.has(item) && drop(turn, session, item)) dropped.push(item);
  }
  // The other side's floor comes when the session is over: until then nobody must learn from us to cover what is missing.
  const { floor, vector } = session.bucket;
  turn.raiseFloor(session.bucket, floorFor(floor, VersionVector.ofDots(dropped), vector));
  if (dropped.length > 0) turn.tell({ kind: 'shed', bucket: session.bucket, there: session.start });
  return answered;
}

/** A reconciliation answer contains single entries, so it cannot deliver a whole atomic batch. */
const belongsToMissingBatch = ({ vector, policy }: Bucket, entry: Entry): boolean =>
  entry.batch !== undefined && !policy.usesConsensus && !vector.covers(entry);

/**
 * A write of a missing batch is left to the delta that follows the session. Returns whether the entries that
 * it supersedes must still be removed now. They must if the other peer can collect the write without raising
 * its floor: the delta would then claim the write without sending it.
 *
 * The version of a renewal is kept. Without it, the renewal would look like that of a collected version.
 */
function mustRemoveSupersededNow({ start }: Begun, entry: Entry): boolean {
  return !isLive(entry) && !isRenewal(entry) && start.floor.covers(entry);
}

/** @returns whether it was taken, be it that it came to stand or not */
function takeRival(
  core: Core,
  turn: Turn,
  session: Begun,
  entry: Entry,
  against: readonly ListedEntry[],
): boolean {
  const { bucket, tally } = session;
  if (mustWait(core, turn, bucket, entry)) {
    tally.deferred++;
    // With that floor, nobody would tell us of the tombstone any more once it is dropped.
    if (!isLive(entry) && session.start.floor.covers(entry)) session.isDeferred = true;
    return false;
  }
  const own = against
    .map((item) => listedIn(turn.get(bucket, item.key), item))
    .filter((rival) => rival !== undefined);
  const namesake = own.find((rival) => isSameDot(rival, entry));
  const twin = namesake && isSameWrite(namesake, entry) ? undefined : namesake;
  if (twin) takeTwin(turn, session, entry, twin);
  else {
    core.clock.observe(entry.stamp);
    invalidateIfCollected(turn, bucket, entry);
    if (!mayBeBuried(bucket, entry) && turn.apply(bucket, entry)) tally.repaired++;
    cover(turn, session, entry);
  }
  return true;
}

/**
 * Not yet: from beyond the horizon (rule 8), of an origin that there is no room for, or live, and to come by a delta as well, while the vector is full of gaps.
 */
function mustWait(core: Core, turn: Turn, bucket: Bucket, entry: Entry): boolean {
  if (core.clock.isBeyond(entry.stamp, turn.wall) || !hasRoomFor(bucket.vector, entry.origin)) return true;
  if (bucket.vector.covers(entry) || !isLive(entry)) return false;
  return isFragmented(bucket.vector);
}

/** One dot with two contents, perhaps under two keys: the greater one stands, as everywhere. */
function takeTwin(turn: Turn, session: Begun, entry: Entry, twin: Entry): void {
  const { bucket, tally } = session;
  if (!session.hasTwins) {
    const dot = dotToText(entry);
    const message = `the dot ${dot} was used twice and has two contents; the greater one stands`;
    turn.note('error', 'duplicate-write-id', message, { bucket: bucket.name, key: entry.key });
    session.hasTwins = true;
  }
  if ((compareEntries(entry, twin) || compareUtf8(entry.key, twin.key)) <= 0) return;
  // First of all, as the store's index names a dot once.
  turn.remove(bucket, twin);
  if (turn.apply(bucket, entry)) tally.repaired++;
  else tally.dropped++;
}

function cover(turn: Turn, { bucket, known }: Begun, { origin, seq }: Entry): void {
  known.add(origin, seq, seq);
  if (!bucket.vector.covers({ origin, seq })) turn.cover(bucket, origin, [seq, seq]);
}

/** @returns whether it stood as it was listed */
function drop(turn: Turn, { bucket, tally }: Begun, item: ListedEntry): boolean {
  const entry = listedIn(turn.get(bucket, item.key), item);
  if (entry) invalidateShadowedBy(turn, bucket, entry);
  if (!entry || !turn.remove(bucket, entry)) return false;
  tally.dropped++;
  return true;
}
