import { RumeurError } from '../../model/base/errors.js';
import { findQuorumPeers, listZones } from '../../model/placement/quorum-peers.js';
import { getZoneCount } from '../../model/quorum.js';
import { toUserName } from '../../model/placement/stored-names.js';
import { getOrCreate } from '../../model/base/collections.js';
import type { BucketName, WriterId, PeerId } from '../../model/base/ids.js';
import { type Intervals, NO_INTERVALS, subtract, union } from '../../model/base/intervals.js';
import { MAX_BUCKETS } from '../../protocol/limits.js';
import type { AckRequest, AckResponse } from '../../protocol/messages.js';
import { trySpend } from '../core/rate-limits.js';
import { actsAsMember, type ReplicaCore } from '../core/replica-core.js';
import type { MessageHandlers, InputHandlers, EventListeners, Component } from '../core/component.js';
import type { ReplicaInput } from '../core/inputs-and-effects.js';
import type { Turn } from '../core/turn.js';
import type { TransientBroadcast } from './transient-broadcast.js';
import { AckResponder } from './ack-responder.js';
import { isEvicted } from '../../protocol/member-records.js';

type Request = Extract<ReplicaInput, { kind: 'confirm' }>;

/** The request is repeated at this interval, to reach peers that have joined or reconnected. */
const RETRY_MS = 1_000;
/**
 * How long other peers keep answering an ack request. It is longer than the retry interval, so that each
 * request is renewed before it expires.
 */
const REQUEST_TTL_MS = 2 * RETRY_MS;
/** At most this many writes can wait for a quorum. Further writes are immediately reported as unconfirmed. */
const MAX_WAITS = 50_000;

/** A caller that waits for peers to store a write on disk. */
interface Waiter {
  readonly request: Request;
  readonly until: number;
  readonly ackedBy: Set<PeerId>;
  /** One `Row` for each writer whose writes the caller is waiting for. */
  readonly rows: Row[];
}

/**
 * Tracks which peers have acknowledged the writes of one writer in one bucket, from sequence number `from`
 * onwards.
 */
interface Row {
  readonly bucket: BucketName;
  readonly writerId: WriterId;
  from: number;
  readonly acked: Map<PeerId, Intervals>;
  readonly waiters: Set<Waiter>;
}

const toRowKey = (bucket: BucketName, writerId: WriterId): string => `${bucket} ${writerId}`;

const getFirstSeq = ({ request }: Waiter, writerId: WriterId): number => request.dots.get(writerId)[0] ?? 1;

const hasAll = (peer: PeerId, { request, rows }: Waiter): boolean =>
  rows.every(({ writerId, acked }) => {
    const ackedSeqs = acked.get(peer) ?? NO_INTERVALS;
    const missing = subtract(request.dots.get(writerId), ackedSeqs);
    return missing.length === 0;
  });

/**
 * Waits until enough peers have a write on disk. While any caller is waiting, this component broadcasts a
 * request once a second. The request asks all peers to acknowledge writes as they reach the disk. All waiting
 * callers share that request.
 */
export class AckCollector implements Component {
  readonly name = 'acks';
  readonly #core: ReplicaCore;
  readonly #transient: TransientBroadcast;
  readonly #responder: AckResponder;
  readonly #rows = new Map<string, Row>();
  /**
   * Waiters that do not wait for any particular write, and only need peers to respond. Any later response for
   * the same bucket counts as an ack.
   */
  readonly #probes = new Set<Waiter>();
  #waitCount = 0;
  /** `#requestAt` is when to repeat the ack request. `#nextDeadline` is when the first waiter times out. */
  #requestAt = Infinity;
  #nextDeadline = Infinity;
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;
  readonly on: EventListeners = {
    bucketClosed: (turn, { bucket }) => this.#onBucketClosed(turn, bucket.name),
    copyChanged: (_turn, { bucket }) => {
      if (bucket.copy === 'leaving') this.#responder.forget(bucket.name);
    },
    // The neighbour has ignored the earlier requests for this bucket.
    shared: (turn) => {
      if (this.#waitCount > 0) this.#requestAt = turn.now;
    },
  };

  constructor(core: ReplicaCore, transient: TransientBroadcast) {
    this.#core = core;
    this.#transient = transient;
    this.#responder = new AckResponder(core, (turn, ack) => this.#onAck(turn, ack));
    this.handlers = {
      // `Visibility` handles the messages with `visible` or `holders`.
      ackRequest: (turn, link, message) => {
        if (message.visible || !transient.accept(turn, link, message)) return;
        this.#responder.onRequest(turn, message);
        transient.forward(turn, message, link);
      },
      ackResponse: (turn, _link, message) => {
        if (!message.holders) this.#onAck(turn, message);
      },
    };
    this.inputs = {
      confirm: (turn, request) => this.#addWaiter(turn, request),
      flushed: (turn, { mark }) => this.#responder.onFlushed(turn, mark),
    };
    core.tables.register('quorum_waits', MAX_WAITS, () => this.#waitCount);
  }

  #addWaiter(turn: Turn, request: Request): void {
    const { bucket, dots, withinMs } = request;
    const waiter: Waiter = { request, until: turn.now + withinMs, ackedBy: new Set(), rows: [] };
    for (const [writerId] of dots.entries()) this.#addToRow(turn, waiter, bucket, writerId);
    if (dots.size === 0) {
      this.#addToRow(turn, waiter, bucket, this.#core.writerId);
      this.#probes.add(waiter);
      this.#requestAt = turn.now;
    } else {
      // Acks for earlier waiters may already cover these writes.
      const firstRow = waiter.rows[0] as Row;
      for (const peer of firstRow.acked.keys()) {
        if (hasAll(peer, waiter)) waiter.ackedBy.add(peer);
      }
    }
    this.#nextDeadline = Math.min(this.#nextDeadline, waiter.until);
    this.#waitCount++;
    this.#completeIfQuorumReached(turn, bucket, [waiter]);
    // The limit is checked last, because a waiter that has just completed no longer counts.
    if (this.#waitCount > MAX_WAITS) {
      this.#complete(turn, waiter, findQuorumBase(this.#core, bucket), 'unconfirmed');
    }
  }

  #addToRow(turn: Turn, waiter: Waiter, bucket: BucketName, writerId: WriterId): void {
    const row = getOrCreate(this.#rows, toRowKey(bucket, writerId), (): Row => ({
      bucket,
      writerId,
      from: Infinity,
      acked: new Map(),
      waiters: new Set(),
    }));
    const from = getFirstSeq(waiter, writerId);
    if (from < row.from) {
      row.from = from;
      row.acked.clear();
      this.#requestAt = turn.now;
    }
    row.waiters.add(waiter);
    waiter.rows.push(row);
  }

  /** Records an ack, or relays it if it is addressed to another peer. */
  #onAck(turn: Turn, message: AckResponse): void {
    const { to, peer, buckets } = message;
    if (to !== this.#core.self.session) {
      this.#relay(turn, message);
      return;
    }
    // Only members count towards a quorum.
    if (!isMember(this.#core, peer)) return;
    for (const [bucket, vector] of buckets) {
      const confirmed = [...this.#probes].filter(({ request }) => request.bucket === bucket);
      for (const [writerId, seqs] of vector.entries()) {
        const row = this.#rows.get(toRowKey(bucket, writerId));
        if (!row) continue;
        const ackedBefore = row.acked.get(peer) ?? NO_INTERVALS;
        row.acked.set(peer, union(ackedBefore, seqs));
        for (const waiter of row.waiters) {
          if (!this.#probes.has(waiter) && hasAll(peer, waiter)) confirmed.push(waiter);
        }
      }
      for (const { ackedBy } of confirmed) ackedBy.add(peer);
      this.#completeIfQuorumReached(turn, bucket, confirmed);
    }
  }

  #relay(turn: Turn, message: AckResponse): void {
    const route = this.#transient.getRoute(message.to);
    if (!route || route.closing) return;
    if (trySpend(route.quotas.relayed, turn.now, 1)) turn.send(route, message);
  }

  #completeIfQuorumReached(turn: Turn, bucket: BucketName, waiters: readonly Waiter[]): void {
    if (waiters.length === 0) return;
    const base = findQuorumBase(this.#core, bucket);
    for (const waiter of waiters) {
      if (hasQuorum(this.#core, waiter, base)) this.#complete(turn, waiter, base, 'reached');
    }
  }

  #complete(turn: Turn, waiter: Waiter, base: QuorumBase, outcome: 'reached' | 'unconfirmed'): void {
    if (!this.#remove(waiter)) return;
    const holders = listAcked(waiter, base);
    const isReached = outcome === 'reached';
    turn.reply(waiter.request.request, { kind: 'confirmed', isReached, holders, members: base.size });
  }

  /** Returns `false` if the waiter was already removed. One response can match it once per writer id. */
  #remove(waiter: Waiter): boolean {
    // Every waiter has at least one row until this method empties the list.
    if (waiter.rows.length === 0) return false;
    for (const row of waiter.rows.splice(0)) row.waiters.delete(waiter);
    this.#probes.delete(waiter);
    this.#waitCount--;
    return true;
  }

  #onBucketClosed(turn: Turn, bucket: BucketName): void {
    this.#responder.forget(bucket);
    // The new holders of a moved bucket still send their acks.
    if (this.#core.placement.catalog.findOwner(bucket)) return;
    for (const [key, row] of this.#rows) {
      if (row.bucket !== bucket) continue;
      this.#rows.delete(key);
      for (const waiter of row.waiters) {
        if (this.#remove(waiter)) turn.reply(waiter.request.request, createBucketClosedError(bucket));
      }
    }
  }

  end(turn: Turn): void {
    this.#responder.end(turn);
  }

  wake(turn: Turn): void {
    if (turn.now >= this.#nextDeadline) this.#expireWaiters(turn);
    if (turn.now >= this.#requestAt) this.#requestAcks(turn);
  }

  #expireWaiters(turn: Turn): void {
    this.#nextDeadline = Infinity;
    for (const row of this.#rows.values()) {
      for (const waiter of row.waiters) {
        if (waiter.until <= turn.now) {
          this.#complete(turn, waiter, findQuorumBase(this.#core, row.bucket), 'unconfirmed');
        } else {
          this.#nextDeadline = Math.min(this.#nextDeadline, waiter.until);
        }
      }
    }
  }

  /**
   * Broadcasts a request for acks, starting from the oldest write that a caller is waiting for. Also deletes
   * the entries of `#rows` that no caller is waiting for.
   */
  #requestAcks(turn: Turn): void {
    for (const [name, row] of this.#rows) {
      if (row.waiters.size === 0) this.#rows.delete(name);
      row.from = Infinity;
      for (const waiter of row.waiters) row.from = Math.min(row.from, getFirstSeq(waiter, row.writerId));
    }
    this.#requestAt = this.#rows.size === 0 ? Infinity : turn.now + RETRY_MS;
    if (this.#rows.size === 0) return;
    // Only a limited number of entries from `#rows` fit in one ack request. Move the entries just sent to the
    // end of the map, so that the next request starts with the remaining entries.
    const sentRows = [...this.#rows].slice(0, MAX_BUCKETS);
    for (const [name, row] of sentRows) {
      this.#rows.delete(name);
      this.#rows.set(name, row);
    }
    const writes = sentRows.map(([, row]) => ({
      bucket: row.bucket,
      writerId: row.writerId,
      from: row.from,
    }));
    const request: AckRequest = {
      type: 'ackRequest',
      ...this.#transient.nextHeader(),
      writes,
      timeoutMs: REQUEST_TTL_MS,
    };
    this.#responder.onRequest(turn, request);
    this.#transient.forward(turn, request);
  }

  nextWakeAt(): number {
    return Math.min(this.#requestAt, this.#nextDeadline, this.#responder.nextAt);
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
