import { isRenewal } from '../../model/renewals-and-invalidations.ts';
import { compareUtf8 } from '../../model/base/compare-utf8.ts';
import { isPermanent } from '../../model/cell.ts';
import { type Dot, dotToText, isSameDot } from '../../model/vector/dot.ts';
import { compareEntries, type Entry, isSameWrite } from '../../model/entry.ts';
import { toRemoval } from '../../model/removal.ts';
import { getExpiry } from '../../model/ttl.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { AnswerMessage, ListedEntry } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { widenGcWatermark, isFragmented, canAddWriter } from '../state/vector-limits.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import { eraseLateWrite } from '../state/erase-late-write.ts';
import { invalidateIfCollected, invalidateShadowedBy } from '../state/invalidate-stale-renewals.ts';
import type { Turn } from '../core/turn.ts';
import { adoptWatermark } from '../sync/outdated-neighbours.ts';
import { parseAnswer } from './parse-answer.ts';
import { recordDifference } from '../core/repair-result.ts';
import { findListed, mayBeCollected } from './entry-comparison.ts';
import type { StartedRepair } from './repair-session.ts';

/**
 * Applies the remote peer's response to a listing of local entries. It stores the entries that the remote
 * peer sent. It also removes the local entries that the remote peer reports as gone, unless they have changed
 * since they were listed.
 * @returns the number of listed entries that the response answers, counted from the start of the listing
 * @throws MalformedMessage if the response does not match the listing
 */
export function applyAnswer(
  core: ReplicaCore,
  turn: Turn,
  repair: StartedRepair,
  items: readonly ListedEntry[],
  answer: AnswerMessage,
): number {
  const { competing, gone, answered } = parseAnswer(repair.bucket, items, answer);
  const superseded = new Set<ListedEntry>();
  const waiting = new Set<ListedEntry>();
  for (const { entry, items: against } of competing) {
    const mayRemoveSuperseded = belongsToMissingBatch(repair.bucket, entry)
      ? mustRemoveSupersededNow(repair, entry)
      : applyCompeting(core, turn, repair, entry, against);
    for (const item of against) {
      superseded.add(item);
      if (!mayRemoveSuperseded) waiting.add(item);
      if (isSameDot(entry, item)) recordDifference(repair.stats, item, 'content');
    }
  }
  const dropped: Dot[] = [];
  for (const item of gone) {
    // Skip writes that the remote peer received after the session started. The remote peer sent its GC
    // watermark at the start of the session, so that watermark does not account for these writes.
    if (!repair.start.vector.covers(item)) continue;
    recordDifference(repair.stats, item, superseded.has(item) ? 'superseded' : 'absent');
    // Keep the entry until the write that supersedes it can be applied.
    if (waiting.has(item)) continue;
    const wasRemoved = removeIfUnchanged(turn, repair, item);
    if (wasRemoved) dropped.push(item);
  }
  // Add the versions of the removed entries to the local GC watermark, because the remote one may lack them.
  // This peer stores neither the removed entries nor their tombstones. Without the update, a delta that this
  // peer serves could mark those versions as delivered.
  const { gcWatermark, vector } = repair.bucket;
  const widened = widenGcWatermark(gcWatermark, VersionVector.fromDots(dropped), vector);
  turn.raiseGcWatermark(repair.bucket, widened);
  if (dropped.length > 0) recordRemovedValues(turn, repair);
  return answered;
}

/**
 * Adopts the remote GC watermark in the same commit that removes values. Even after a crash, this peer then
 * knows that it has applied deletes which its vector lacks (rule "whole reads"). It may add those deletes to
 * its vector only once a purge has finished (rule "fresh purge").
 */
function recordRemovedValues(turn: Turn, { bucket, mode, start }: StartedRepair): void {
  turn.emit({ kind: 'valuesRemoved', bucket, remote: start });
  if (mode !== 'purge' || bucket.policy.usesConsensus) return;
  bucket.mayHavePurged = true;
  bucket.lastPurge = undefined;
  adoptWatermark(turn, bucket, start);
}

/**
 * Returns whether the entry is part of an atomic batch that this peer has not received. A repair response
 * carries individual entries, so it cannot deliver the whole batch.
 */
const belongsToMissingBatch = ({ vector, policy }: BucketState, entry: Entry): boolean =>
  entry.batch !== undefined && !policy.usesConsensus && !vector.covers(entry);

/**
 * Returns whether to remove the local entries that a remote write supersedes before the write itself is
 * applied. This function is called for a write that belongs to an atomic batch that the local peer has not
 * received. The delta that follows the repair session delivers such a write.
 *
 * The superseded entries must be removed if the write's version is already in the remote GC watermark. The
 * remote peer could then garbage-collect the write without the local peer noticing, and the delta would never
 * deliver it.
 *
 * TTL renewals are an exception. A renewal extends the lifetime of an earlier value, and that value is kept.
 * If the value were removed, the renewal would appear to extend a value that was garbage-collected.
 */
function mustRemoveSupersededNow({ start }: StartedRepair, entry: Entry): boolean {
  return !isPermanent(entry) && !isRenewal(entry) && start.gcWatermark.covers(entry);
}

/**
 * Applies a remote entry that competes with listed local entries. Returns `false` if the entry had to be
 * deferred. Returns `true` in all other cases, even if a local entry won the conflict.
 */
function applyCompeting(
  core: ReplicaCore,
  turn: Turn,
  repair: StartedRepair,
  entry: Entry,
  against: readonly ListedEntry[],
): boolean {
  const { bucket, stats } = repair;
  if (mustWait(core, turn, bucket, entry)) {
    stats.deferred++;
    // If the deferred entry is a tombstone whose version is in the remote GC watermark, this session
    // must not count as a finished purge.
    // Otherwise the remote peer could garbage-collect the tombstone, and the local
    // peer would never learn of the delete.
    if (!isPermanent(entry) && repair.start.gcWatermark.covers(entry)) repair.isDeferred = true;
    return false;
  }
  const localEntries = against.map((item) => findListed(turn.get(bucket, item.key), item));
  const sameDot = localEntries.find((local) => local !== undefined && isSameDot(local, entry));
  if (sameDot && !isSameWrite(sameDot, entry)) {
    resolveDuplicateDot(turn, repair, entry, sameDot);
  } else {
    core.clock.observe(entry.stamp);
    invalidateIfCollected(turn, bucket, entry);
    if (!mayBeCollected(bucket, entry)) {
      eraseLateWrite(core, turn, bucket, entry);
      const isApplied = turn.apply(bucket, entry);
      if (isApplied) stats.repaired++;
    }
    cover(turn, repair, entry);
  }
  return true;
}

/**
 * Returns whether an entry must be deferred, which is the case if any of these is true:
 * - Its timestamp is too far in the future (rule "deferred writes" in docs/internals/replication.md).
 * - Its writer id would exceed the bucket's limit on writer ids.
 * - It is a new permanent value, and the version vector's sequence numbers already have too many gaps. A delta
 *   will deliver that entry later.
 */
function mustWait(core: ReplicaCore, turn: Turn, bucket: BucketState, entry: Entry): boolean {
  if (core.clock.isBeyondHorizon(entry.stamp, turn.wall)) return true;
  if (!canAddWriter(bucket.vector, entry.writerId)) return true;
  const isNewPermanent = !bucket.vector.covers(entry) && isPermanent(entry);
  return isNewPermanent && isFragmented(bucket.vector);
}

/**
 * Resolves two different writes that have the same version, possibly under different keys. Every peer sorts
 * the two writes in the same way and keeps the one that sorts last. A permanent value sorts before a
 * collectable entry, because a peer never lists a tombstone or an idempotency record, and so never replaces it.
 */
function resolveDuplicateDot(turn: Turn, repair: StartedRepair, entry: Entry, duplicate: Entry): void {
  const { bucket, stats } = repair;
  if (!repair.hasDuplicateDots) {
    const dot = dotToText(entry);
    const message = `version ${dot} was used for two different writes; keeping the write that sorts last`;
    turn.log('error', 'duplicate-write-id', message, { bucket: bucket.name, key: entry.key });
    repair.hasDuplicateDots = true;
  }
  const kindOrder = Number(isPermanent(duplicate)) - Number(isPermanent(entry));
  const order = kindOrder || compareEntries(entry, duplicate) || compareUtf8(entry.key, duplicate.key);
  if (order <= 0) return;
  // Remove the losing write first, because the store can index only one entry per version.
  turn.remove(bucket, duplicate);
  if (turn.apply(bucket, entry)) stats.repaired++;
  else stats.dropped++;
}

function cover(turn: Turn, { bucket, localVector }: StartedRepair, { writerId, seq }: Entry): void {
  localVector.add(writerId, seq, seq);
  if (!bucket.vector.covers({ writerId, seq })) turn.cover(bucket, writerId, [seq, seq]);
}

/** Removes a listed entry if it is unchanged since the listing, and returns whether it was removed. */
function removeIfUnchanged(turn: Turn, { bucket, stats }: StartedRepair, item: ListedEntry): boolean {
  const entry = findListed(turn.get(bucket, item.key), item);
  if (!entry) return false;
  invalidateShadowedBy(turn, bucket, entry);
  if (!turn.remove(bucket, entry)) return false;
  // No write supersedes an expired value, so no delta will bring its removal.
  if (getExpiry(entry) <= turn.wall) turn.editRemovals(bucket).add(toRemoval(entry));
  stats.dropped++;
  return true;
}
