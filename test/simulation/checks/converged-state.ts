import type { BucketName } from '../../../src/model/base/ids.ts';
import { isPermanent } from '../../../src/model/cell.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import type { Entry } from '../../../src/model/entry.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { World } from '../../../simulator/world.ts';
import { Violation } from '../violation.ts';
import { type BucketLog, isSameDot } from './op-log.ts';
import { checkStore } from './stores.ts';
import type { InvariantObserver } from './invariant-observer.ts';
import { dumpState } from '../../../simulator/state-dump.ts';

/** The maximum number of sequence number intervals per writer id in a version vector after convergence. */
const MAX_INTERVALS = 100;

/** Checks the invariants that must hold after all faults have ended and the peers have converged. */
export function checkAtRest(world: World, observer: InvariantObserver): void {
  for (const peer of world.running) {
    checkStore(peer);
    if (!world.tainted) observer.checkAll(peer);
  }
  for (const name of world.buckets) {
    for (const group of world.groupByPolicy(name)) checkGroup(world, observer, name, group);
  }
  checkAcknowledged(world, observer);
  checkLoggedErrors(world, observer.allowedErrors);
}

/**
 * Checks that no repair ran. If all writers are cluster members, every peer receives each tombstone before it
 * is garbage-collected, so there is nothing to repair. The check is skipped if a process was slow. By the
 * time a slow peer answers a delta request, the requested writes may already have been delivered and
 * garbage-collected.
 */
export function checkNoRepairs({ checkCounts, corruptedPeers, mustMatchModel }: InvariantObserver): void {
  const repairs = checkCounts.get('repairs') ?? 0;
  if (mustMatchModel && corruptedPeers.size === 0 && repairs > 0) {
    throw new Violation('repair', `${repairs} repairs ran although no member missed a collected tombstone`);
  }
}

/**
 * Checks all replicas of one bucket. They must have equal state, and each must have a valid GC watermark and
 * a version vector with few intervals.
 */
function checkGroup(
  world: World,
  observer: InvariantObserver,
  name: BucketName,
  group: readonly SimPeer[],
): void {
  const [first] = group;
  if (!first) return;
  const state = dumpState(first, name);
  for (const peer of group) {
    if (dumpState(peer, name) !== state) {
      throw new Violation('state', `${peer.url} and ${first.url} hold different data`);
    }
    const { vector, gcWatermark } = peer.getBucket(name);
    // The GC watermark may include writes that are no longer in any version vector, because the peers that
    // had those writes were wiped.
    const beyond = gcWatermark.minus(vector);
    const isStillCovered = group.some((holder) => holder.getBucket(name).vector.intersect(beyond).size > 0);
    if (isStillCovered && !world.tainted) {
      throw new Violation(
        'watermark',
        `the watermark of ${peer.url} in '${name}' exceeds its converged vector`,
      );
    }
    for (const [writerId, set] of vector.entries()) {
      const intervalCount = set.length / 2;
      if (intervalCount <= MAX_INTERVALS) continue;
      throw new Violation('intervals', `${peer.url} covers ${writerId} in ${intervalCount} intervals`);
    }
  }
  if (observer.mustMatchModel) checkAgainstModel(first, name, observer);
}

/**
 * Checks the peer's permanent values against a model, which applies the bucket's policy to all writes in the
 * peer's version vector. A match proves that no delete was undone. The invariant holds only if all writers
 * are cluster members.
 */
function checkAgainstModel(peer: SimPeer, name: BucketName, observer: InvariantObserver): void {
  const log = observer.log.get(peer, name);
  const { vector, policy } = peer.getBucket(name);
  for (const key of log.keys()) {
    const covered = log.listByKey(key).filter((op) => vector.covers(op));
    const cell = covered.reduceRight<readonly Entry[]>(
      (current, op) => policy.admit(current, op) ?? current,
      [],
    );
    const expected = cell.filter(isPermanent).map(dotToText).join(' ');
    const held = peer.view.get(name, key).filter(isPermanent).map(dotToText).join(' ');
    if (expected !== held) {
      throw new Violation(
        'model',
        `'${key}' of '${name}' holds ${held || 'nothing'}, but should hold ${expected || 'nothing'}`,
      );
    }
    if (policy.name === 'lww') observer.amendments.checkAtRest(peer, name, key, covered, log);
  }
}

/**
 * Checks each acknowledged write on every peer. The peer must store the write, unless another write
 * supersedes it. In that case, the superseding write must be stored or must have been garbage-collected.
 */
function checkAcknowledged(world: World, observer: InvariantObserver): void {
  const { acknowledgedWrites, log, reusedWriterIds } = observer;
  for (const { peer: writer, name, entry } of acknowledgedWrites.all) {
    const bucketLog = log.get(writer, name);
    // Skip a key if any of its writes came from a writer that may have reused sequence numbers. Those writes
    // were later reissued with new versions.
    if (bucketLog.listByKey(entry.key).some(({ writerId }) => reusedWriterIds.has(writerId))) continue;
    for (const peer of world.running) {
      const hasSamePolicy = log.get(peer, name) === bucketLog;
      if (!hasSamePolicy || isKept(peer, name, entry, bucketLog)) continue;
      if (wasDeleted(observer, name, entry, bucketLog)) continue;
      const what = `acknowledged ${dotToText(entry)} of '${entry.key}' in '${name}'`;
      throw new Violation('lost', `${what} is lost at ${peer.url}`);
    }
  }
}

const isAboveOrSame = (log: BucketLog, other: Entry, entry: Entry): boolean =>
  isSameDot(other, entry) || log.supersedes(other, entry);

/**
 * Returns whether any peer garbage-collected a tombstone that deleted the entry. GC watermarks alone cannot
 * answer this, because corruption may destroy the watermark of every peer that removed the tombstone. The
 * observer therefore keeps its own record.
 */
function wasDeleted(observer: InvariantObserver, name: BucketName, entry: Entry, log: BucketLog): boolean {
  if (observer.corruptedPeers.size === 0) return false;
  const wasCollected = (op: Entry): boolean => observer.collected.has(`${name} ${dotToText(op)}`);
  return log.listByKey(entry.key).some((op) => wasCollected(op) && isAboveOrSame(log, op, entry));
}

function isKept(peer: SimPeer, name: BucketName, entry: Entry, log: BucketLog): boolean {
  const { gcWatermark } = peer.getBucket(name);
  const isAbove = (other: Entry): boolean => isAboveOrSame(log, other, entry);
  if (peer.view.get(name, entry.key).some(isAbove)) return true;
  return log.listByKey(entry.key).some((op) => !isPermanent(op) && gcWatermark.covers(op) && isAbove(op));
}

/** Checks that no peer logged an unexpected error. */
function checkLoggedErrors(world: World, allowed: ReadonlySet<string>): void {
  for (const peer of world.peers) {
    const logEvent = peer.logEvents.find(({ level, event }) => level === 'error' && !allowed.has(event));
    if (logEvent) throw new Violation(`logged ${logEvent.event}`, `${peer.url} logged: ${logEvent.message}`);
  }
}
