import type { BucketName, PeerId } from '../../../src/model/base/ids.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { type Intervals, subtract } from '../../../src/model/base/intervals.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type { CellChange } from '../../../src/replica/state/store-interface.ts';
import type { ReplicaInput, Effects } from '../../../src/replica/core/inputs-and-effects.ts';
import { isEvicted, type MemberRecord } from '../../../src/protocol/member-records.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';
import { type BucketLog, isSameDot } from './op-log.ts';
import { getMessageType } from '../../../simulator/sim-network.ts';
import { listChangedRows } from './changed-rows.ts';

/** Returns the entries that a change removed from a key, except those that a remaining entry supersedes. */
export function listRemoved({ before, after }: CellChange, log: BucketLog): Entry[] {
  return before.filter(
    (entry) => !after.some((other) => isSameDot(other, entry) || log.supersedes(other, entry)),
  );
}

/**
 * Checks a value that a repair purged. The log of all writes must contain a write that supersedes the value.
 */
export function checkPurge(peer: SimPeer, entry: Entry, log: BucketLog): void {
  if (log.listByKey(entry.key).some((op) => log.supersedes(op, entry))) return;
  throw new Violation(
    'purge',
    `${peer.url} purges ${dotToText(entry)} of '${entry.key}', which nothing supersedes`,
  );
}

/** Returns the bucket's vector as flushed to the peer's disk. */
export const flushedVector = (peer: SimPeer, name: BucketName): VersionVector =>
  peer.durableState.read().buckets.get(name)?.vector ?? new VersionVector();

/**
 * Checks rule "GC consent" (docs/internals/replication.md). Before a peer garbage-collects a tombstone, every
 * active cluster member must have announced that the tombstone is on its disk. Each announcement is a version
 * vector, and the peer must also have every write in those vectors.
 * @param all the peers that must really have the tombstone on disk. Empty if some writers are not cluster
 *   members.
 */
export function checkTombstoneCollection(
  peer: SimPeer,
  name: BucketName,
  entry: Entry,
  members: Iterable<MemberRecord>,
  all: readonly SimPeer[],
): void {
  const fail = (why: string): never => {
    throw new Violation('gc', `${peer.url} collects tombstone ${dotToText(entry)} of '${entry.key}': ${why}`);
  };
  const { vector } = peer.getBucket(name);
  if (!vector.covers(entry)) fail('the peer does not cover it');
  const activeMembers = new Set<PeerId>();
  for (const record of members) {
    if (isEvicted(record)) continue;
    activeMembers.add(record.peer);
    const announced = new Map(record.vectors).get(name) ?? new VersionVector();
    if (!announced.covers(entry)) fail(`member ${record.name} has not announced it`);
    if (!announced.within(vector)) fail(`member ${record.name} covers writes that the peer lacks`);
  }
  for (const other of all) {
    // Skip cluster members that this peer has not heard of yet. The peer treats them as non-members (rule
    // "late writes").
    if (!activeMembers.has(other.replica.peerId)) continue;
    if (!flushedVector(other, name).covers(entry)) fail(`${other.url} has not flushed it`);
  }
}

/**
 * Checks that garbage collection adds a version to the GC watermark only if that version is in the peer's
 * version vector. Only a repair may add other versions to the watermark.
 */
export class WatermarkChecker {
  readonly #watermarks = new Map<string, Intervals>();

  started(peer: SimPeer): void {
    for (const { name, gcWatermark } of peer.replica.core.buckets.values()) {
      for (const [writerId, set] of gcWatermark.entries()) {
        this.#watermarks.set(`${peer.url} ${name} ${writerId}`, set);
      }
    }
  }

  handled(peer: SimPeer, input: ReplicaInput, step: Effects): void {
    const hasAnswer =
      input.kind === 'received' && input.messages.some(({ bytes }) => getMessageType(bytes) === 'answer');
    const isRepair = hasAnswer || step.logEvents.some(({ event }) => event === 'reconciled');
    for (const { bucket: name, writerId, intervals } of listChangedRows(peer, step.persist, 'gcWatermark')) {
      const id = `${peer.url} ${name} ${writerId}`;
      const added = subtract(intervals, this.#watermarks.get(id) ?? []);
      this.#watermarks.set(id, intervals);
      const beyond = subtract(added, peer.getBucket(name).vector.get(writerId));
      if (beyond.length === 0 || isRepair) continue;
      throw new Violation(
        'watermark',
        `${peer.url} adds uncovered dots to its watermark in '${name}': ${writerId} ${beyond.join()}`,
      );
    }
  }
}

/**
 * Checks that a cluster member announces only writes that it has flushed. The check runs only after `flushed`
 * events, because other events can change the peer's own member record without a new announcement. The record
 * changes in this way when the peer is evicted from the cluster, or when another peer relays an announcement
 * that the peer made before a restart.
 */
export function checkAnnouncements(peer: SimPeer, input: ReplicaInput, step: Effects): void {
  if (input.kind !== 'flushed') return;
  const own = step.persist?.members.find((record) => record.peer === peer.replica.peerId);
  if (!own) return;
  for (const [name, vector] of own.vectors) {
    const flushed = flushedVector(peer, name);
    if (vector.within(flushed)) continue;
    const text = `announces ${vector.toText()} of '${name}' and has ${flushed.toText()} on its disk`;
    throw new Violation('announcement', `${peer.url} ${text}`);
  }
}
