import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import { findQuorumPeers, listZones } from '../../model/placement/quorum-peers.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { getZoneCount } from '../../model/quorum.ts';
import { isEvicted } from '../../protocol/member-records.ts';
import type { AckResponse } from '../../protocol/messages.ts';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../core/component.ts';
import type { ReplicaInput } from '../core/inputs-and-effects.ts';
import { actsAsMember, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Flood } from '../sync/flood.ts';
import { type AckTarget, AckTracker } from './ack-tracker.ts';

type Request = Extract<ReplicaInput, { kind: 'confirm' }>;

/** The request is repeated at this interval, to reach peers that have joined or reconnected. */
const RETRY_MS = 1_000;
/** At most this many writes can wait for a quorum. Further writes are immediately reported as unconfirmed. */
const MAX_WAITS = 50_000;

/** A caller that waits for peers to store a write on disk. */
interface Waiter extends AckTarget {
  readonly request: Request;
  /** The caller's deadline, in monotonic time. */
  readonly until: number;
  readonly ackedBy: Set<PeerId>;
}

/** Implements `acks` with a number, `majority`, `all` or zones: a write waits until enough members have flushed it. */
export class Quorum implements Component {
  readonly name = 'waits';
  readonly #core: ReplicaCore;
  readonly #acks: AckTracker<Waiter>;
  /** When the first waiter times out. */
  #nextDeadline = Infinity;

  readonly handlers: MessageHandlers = {
    ackResponse: (turn, _link, response) => {
      if (response.level === 'flushed') this.#onResponse(turn, response);
    },
  };
  readonly inputs: InputHandlers = { confirm: (turn, request) => this.#add(turn, request) };
  readonly on: EventListeners = {
    ownAck: (turn, { response }) => this.#onResponse(turn, response),
    shared: () => this.#onShared(),
    bucketClosed: (turn, { bucket }) => this.#onBucketClosed(turn, bucket.name),
  };

  constructor(core: ReplicaCore, flood: Flood) {
    this.#core = core;
    this.#acks = new AckTracker(core, flood, 'flushed', RETRY_MS);
    core.tables.register('quorum_waits', MAX_WAITS, () => this.#acks.size);
  }

  #add(turn: Turn, request: Request): void {
    const { bucket, dots, withinMs } = request;
    const target = { bucket, dots, startedAt: this.#core.pauses.toAwakeTime(turn.now) };
    // Acks for earlier waiters may already cover these writes. A waiter without writes needs new responses.
    const ackedBy = new Set(dots.size > 0 ? this.#acks.listCoveringPeers(target) : []);
    const waiter: Waiter = { ...target, request, until: turn.now + withinMs, ackedBy };
    this.#acks.add(waiter);
    this.#nextDeadline = Math.min(this.#nextDeadline, waiter.until);
    const base = findQuorumBase(this.#core, bucket);
    if (hasQuorum(this.#core, waiter, base)) this.#complete(turn, waiter, base, 'reached');
    else if (this.#acks.size > MAX_WAITS) this.#complete(turn, waiter, base, 'unconfirmed');
  }

  #onResponse(turn: Turn, { peer, buckets }: AckResponse): void {
    // Only members count towards a quorum.
    if (!isMember(this.#core, peer)) return;
    for (const [bucket, dots] of buckets) {
      this.#acks.recordAck(peer, bucket, dots);
      let base: QuorumBase | undefined;
      for (const waiter of this.#acks.listWaiting(bucket)) {
        if (!this.#acks.isCoveredBy(peer, waiter)) continue;
        waiter.ackedBy.add(peer);
        base ??= findQuorumBase(this.#core, bucket);
        if (hasQuorum(this.#core, waiter, base)) this.#complete(turn, waiter, base, 'reached');
      }
    }
  }

  #complete(turn: Turn, waiter: Waiter, base: QuorumBase, outcome: 'reached' | 'unconfirmed'): void {
    this.#acks.delete(waiter);
    const holders = listAcked(waiter, base);
    const isReached = outcome === 'reached';
    turn.reply(waiter.request.request, { kind: 'confirmed', isReached, holders, members: base.size });
  }

  /** A neighbour has ignored the earlier requests for a bucket that it now shares. */
  #onShared(): void {
    if (this.#acks.size > 0) this.#acks.repeatRequest();
  }

  #onBucketClosed(turn: Turn, bucket: BucketName): void {
    // The new holders of a moved bucket still send their acks.
    if (this.#core.placement.catalog.findOwner(bucket)) return;
    for (const waiter of this.#acks.listWaiting(bucket)) {
      this.#acks.delete(waiter);
      turn.reply(waiter.request.request, createBucketClosedError(bucket));
    }
    this.#acks.forget(bucket);
  }

  wake(turn: Turn): void {
    if (turn.now >= this.#nextDeadline) this.#expireWaiters(turn);
    if (turn.now < this.#acks.getRequestAt(turn.now)) return;
    const request = this.#acks.sendRequest(turn);
    turn.emit({ kind: 'ownAckWanted', request });
  }

  #expireWaiters(turn: Turn): void {
    this.#nextDeadline = Infinity;
    for (const bucket of this.#acks.listBuckets()) {
      const base = findQuorumBase(this.#core, bucket);
      for (const waiter of this.#acks.listWaiting(bucket)) {
        if (waiter.until <= turn.now) this.#complete(turn, waiter, base, 'unconfirmed');
        else this.#nextDeadline = Math.min(this.#nextDeadline, waiter.until);
      }
    }
  }

  nextWakeAt(now: number): number {
    return Math.min(this.#nextDeadline, this.#acks.getRequestAt(now));
  }
}

const createBucketClosedError = (bucket: BucketName): RumeurError =>
  new RumeurError(
    'OUTCOME_UNKNOWN',
    `bucket '${toUserName(bucket)}' was deleted while the write waited for its acks`,
    { hint: 'a new bucket with the same name starts empty' },
  );

/**
 * Returns whether a peer is a member that is not evicted. The local peer is one even before its first
 * announcement.
 */
function isMember(core: ReplicaCore, peer: PeerId): boolean {
  if (peer === core.self.peer) return actsAsMember(core);
  const record = core.members.get(peer);
  return record !== undefined && !isEvicted(record);
}

/** The peers on which the `majority` and `all` quorums of a bucket are based. */
interface QuorumBase {
  /** The members whose acks count, whether connected or not. */
  readonly peers: ReadonlySet<PeerId>;
  /** Their number, plus the number of unknown peers that may be holders. */
  readonly size: number;
}

/** Leaves out any peer that was evicted, or stopped being a holder, after it responded. */
const listAcked = ({ ackedBy }: Waiter, { peers }: QuorumBase): PeerId[] =>
  [...ackedBy].filter((peer) => peers.has(peer));

function hasQuorum({ placement }: ReplicaCore, waiter: Waiter, base: QuorumBase): boolean {
  const { wanted } = waiter.request;
  const zones = getZoneCount(wanted);
  if (zones !== undefined) return listZones(placement, listAcked(waiter, base)).length >= zones;
  const needed = countNeededAcks(wanted, base);
  // Most acks do not complete the quorum, and need no list.
  if (waiter.ackedBy.size < needed) return false;
  return listAcked(waiter, base).length >= needed;
}

function countNeededAcks(wanted: Request['wanted'], { size }: QuorumBase): number {
  if (typeof wanted === 'number') return wanted;
  if (wanted === 'majority') return Math.floor(size / 2) + 1;
  return Math.max(1, size);
}

/**
 * The size includes each seed address that was never reached, because the peer at that address may be a
 * holder. In two cases, such an address counts only until another member is known:
 * - It comes from DNS, which also lists stopped peers, and second addresses of the same peer. A name that
 *   does not resolve counts as one such address.
 * - The bucket is placed, so few peers hold it.
 */
function findQuorumBase(core: ReplicaCore, bucket: BucketName): QuorumBase {
  const { self, members, addresses, links, placement } = core;
  const peers = findQuorumPeers(placement, bucket);
  // A layout keeps an evicted peer until another peer can take its shards.
  for (const peer of peers) {
    if (members.get(peer) && !isMember(core, peer)) peers.delete(peer);
  }
  if (!actsAsMember(core)) peers.delete(self.peer);
  const linkedAt = new Set([...links.values()].flatMap(({ url, hello }) => [url, hello?.url]));
  const isPlaced = placement.isPlaced(bucket);
  let unreachedSeeds = addresses.awaitsDns && !members.hasOthers ? 1 : 0;
  for (const { record } of addresses.active()) {
    if (record.source === 'gossip') continue;
    const countsOnlyWhileAlone = isPlaced || record.source === 'dns';
    if (countsOnlyWhileAlone && members.hasOthers) continue;
    if (record.id === undefined && !linkedAt.has(record.url)) unreachedSeeds++;
  }
  return { peers, size: peers.size + unreachedSeeds };
}
