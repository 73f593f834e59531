import type { BucketName, PeerSessionId } from '../../model/base/ids.js';
import { atLeast, type Intervals, NO_INTERVALS, subtract, union } from '../../model/base/intervals.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { AckRequest, AckResponse } from '../../protocol/messages.js';
import { actsAsMember, type ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';

/**
 * The maximum number of rows (see `Row`) tracked for all requesters together. Each requester also counts as
 * one row.
 */
const MAX_REQUESTED_ROWS = 2 ** 16;
/** The maximum lifetime of a request. A requester that is still waiting sends its request again. */
export const MAX_REQUEST_TTL_MS = 10_000;
/**
 * The maximum combined rate of acks from all members to one requester, in a partial view. The limit is needed
 * because those acks share a few links.
 */
const ACKS_PER_MS = 2;

/** Returns the shortest time between two responses to one requester. */
export const getAckIntervalMs = ({ isPartialView, members }: ReplicaCore): number =>
  isPartialView ? members.listActive().length / ACKS_PER_MS : 0;

/** The writes of one writer for which acks are requested. */
interface Row {
  readonly requested: AckRequest['writes'][number];
  /**
   * The sequence numbers that the local version vector contained for this writer at the last check.
   * `undefined` until the first response.
   */
  seen: Intervals | undefined;
  acked: Intervals;
}

interface Requester {
  rows: readonly Row[];
  readonly expiresAt: number;
  throttledUntil: number;
}

interface PendingAck {
  readonly to: PeerSessionId;
  readonly row: Row;
  readonly seqs: Intervals;
}

/** Acknowledges the requested writes to each requester as they become durable on this peer. */
export class AckResponder {
  readonly #core: ReplicaCore;
  readonly #send: (turn: Turn, ack: AckResponse) => void;
  readonly #requesters = new Map<PeerSessionId, Requester>();
  #rowCount = 0;
  /** The acks to send when the flush completes. */
  #flushing:
    | { readonly mark: number; readonly vectorRollbacks: number; readonly acks: readonly PendingAck[] }
    | undefined;
  /** The earliest time at which a throttled requester may be sent its pending acks. */
  nextAt = Infinity;

  constructor(core: ReplicaCore, send: (turn: Turn, ack: AckResponse) => void) {
    this.#core = core;
    this.#send = send;
    core.tables.register('quorum_questions', MAX_REQUESTED_ROWS, () => this.#rowCount);
  }

  /**
   * Handles an ack request, which replaces any previous request from the same sender. A peer without a
   * durable store never responds.
   */
  onRequest(
    { now }: Turn,
    { sender, writes, timeoutMs }: Pick<AckRequest, 'sender' | 'writes' | 'timeoutMs'>,
  ): void {
    if (!actsAsMember(this.#core)) return;
    this.#removeRequester(sender);
    const rows = writes
      .filter(({ bucket }) => this.#keepsCopy(bucket))
      .map((requested) => ({ requested, seen: undefined, acked: NO_INTERVALS }));
    if (this.#rowCount + 1 + rows.length > MAX_REQUESTED_ROWS) return;
    this.#rowCount += 1 + rows.length;
    const expiresAt = now + Math.min(timeoutMs, MAX_REQUEST_TTL_MS);
    this.#requesters.set(sender, { rows, expiresAt, throttledUntil: now });
  }

  #keepsCopy(name: BucketName): boolean {
    const bucket = this.#core.buckets.get(name);
    return bucket !== undefined && bucket.copy !== 'leaving';
  }

  /** A leaving or wiped copy acknowledges nothing, even if its flush has already started. */
  forget(bucket: BucketName): void {
    const isKept = ({ requested }: Row): boolean => requested.bucket !== bucket;
    for (const requester of this.#requesters.values()) {
      const rows = requester.rows.filter(isKept);
      this.#rowCount -= requester.rows.length - rows.length;
      requester.rows = rows;
    }
    if (!this.#flushing) return;
    const acks = this.#flushing.acks.filter(({ row }) => isKept(row));
    this.#flushing = { ...this.#flushing, acks };
  }

  #removeRequester(sender: PeerSessionId): void {
    const previous = this.#requesters.get(sender);
    if (!previous) return;
    this.#requesters.delete(sender);
    this.#rowCount -= 1 + previous.rows.length;
  }

  /**
   * Requests a flush if a requester is waiting for any of the newly arrived writes. The acks are sent after
   * the flush.
   */
  end(turn: Turn): void {
    if (this.#requesters.size === 0 || this.#flushing) return;
    this.nextAt = Infinity;
    const acks: PendingAck[] = [];
    for (const [to, requester] of this.#requesters) {
      if (requester.expiresAt <= turn.now || this.#core.isRetiring) {
        this.#removeRequester(to);
      } else if (requester.throttledUntil <= turn.now) {
        this.#collectAcks(turn, to, requester, acks);
      } else if (requester.rows.some((row) => this.#getCovered(row) !== row.seen)) {
        this.nextAt = Math.min(this.nextAt, requester.throttledUntil);
      }
    }
    if (acks.length === 0) return;
    const { vectorRollbacks } = this.#core.counters;
    this.#flushing = { mark: turn.requestFlush(this.#core), vectorRollbacks, acks };
  }

  #collectAcks({ now }: Turn, to: PeerSessionId, requester: Requester, acks: PendingAck[]): void {
    const before = acks.length;
    for (const row of requester.rows) {
      const covered = this.#getCovered(row);
      if (covered === row.seen) continue;
      // Send the first response even if it acknowledges no writes. A write that changed nothing has no
      // version to acknowledge, so its requester only waits for peers to respond.
      const isFirst = row.seen === undefined;
      row.seen = covered;
      const seqs = subtract(atLeast(covered, row.requested.from), row.acked);
      if (isFirst || seqs.length > 0) acks.push({ to, row, seqs });
    }
    const needsThrottle = to !== this.#core.self.session;
    if (acks.length > before && needsThrottle) {
      requester.throttledUntil = now + getAckIntervalMs(this.#core);
    }
  }

  /**
   * Returns the sequence numbers that the local version vector contains for the row's writer. The same array
   * instance is returned until those numbers change, so callers can compare by identity.
   */
  #getCovered({ requested: { bucket, writerId } }: Row): Intervals {
    return this.#core.buckets.get(bucket)?.vector.get(writerId) ?? NO_INTERVALS;
  }

  onFlushed(turn: Turn, mark: number): void {
    const flushed = this.#flushing;
    if (flushed?.mark !== mark) return;
    this.#flushing = undefined;
    // Discard the acks if the version vector was rolled back during the flush. The same versions may now
    // belong to writes that are not on disk yet.
    const isValid = flushed.vectorRollbacks === this.#core.counters.vectorRollbacks;
    if (!isValid) {
      // Make `#collectAcks` check these rows again.
      for (const { row } of flushed.acks) row.seen = undefined;
      return;
    }
    for (const { to, row, seqs } of flushed.acks) {
      row.acked = union(row.acked, seqs);
      const { bucket, writerId } = row.requested;
      const acked = new VersionVector([[writerId, seqs]]);
      const buckets = [[bucket, acked]] as const;
      this.#send(turn, { type: 'ackResponse', to, peer: this.#core.self.peer, buckets });
    }
  }
}
