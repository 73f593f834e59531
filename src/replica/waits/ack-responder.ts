import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { atLeast, has, type Intervals, NO_INTERVALS } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { AckRequest, AckResponse } from '../../protocol/messages.ts';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../core/component.ts';
import { actsAsMember, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Flood } from '../sync/flood.ts';
import {
  getOwnZone,
  isSameZone,
  listFarNeighbours,
  listLinkedHolders,
  listenToLinkChanges,
} from './linked-holders.ts';

/** The maximum number of rows of all requests together. Each request also counts as one row. */
const MAX_REQUESTED_ROWS = 2 ** 16;
/** The maximum lifetime of a request. A requester that is still waiting sends its request again. */
const MAX_REQUEST_TTL_MS = 10_000;
/**
 * The maximum combined rate of acks from all members to one requester, in a partial view. The limit is needed
 * because those acks share a few links.
 */
const ACKS_PER_MS = 2;

type RequestedWrites = AckRequest['writes'][number];

/** The writes of one writer for which acks are requested. */
interface Row {
  readonly requested: RequestedWrites;
  /** The row of the version vector at the last response. The vector replaces the array when it changes. */
  reported: Intervals | undefined;
}

/** The latest request of one sender at one level. */
interface Requester extends Pick<AckRequest, 'sender' | 'level' | 'zone'> {
  rows: readonly Row[];
  readonly expiresAt: number;
  /** Whether the sender's visible writes do not wait for this peer. */
  readonly skipsThisPeer: boolean;
  mustListHolders: boolean;
  throttledUntil: number;
}

/** The responses that are sent when a flush completes. */
interface PendingFlush {
  readonly mark: number;
  readonly vectorRollbacks: number;
  responses: readonly AckResponse[];
}

const toKey = ({ level, sender }: Pick<AckRequest, 'level' | 'sender'>): string => `${level} ${sender}`;

/** Acknowledges the requested writes to each requester, as soon as this peer has applied or flushed them. */
export class AckResponder implements Component {
  readonly name = 'waits';
  /** When a throttled response is due. */
  #nextAt = Infinity;
  readonly #core: ReplicaCore;
  readonly #flood: Flood;
  readonly #requesters = new Map<string, Requester>();
  #rowCount = 0;
  #flush: PendingFlush | undefined;

  readonly handlers: MessageHandlers = {
    ackRequest: (turn, link, request) => this.#onRequest(turn, request, link),
  };
  readonly inputs: InputHandlers = { flushed: (turn, { mark }) => this.#onFlushed(turn, mark) };
  readonly on: EventListeners = {
    ...listenToLinkChanges(() => this.#listHoldersAgain()),
    ownAckWanted: (turn, { request }) => this.#onRequest(turn, request),
    bucketClosed: (_turn, { bucket }) => this.#stopFlushedAcks(bucket.name),
    copyChanged: (_turn, { bucket }) => {
      if (bucket.copy === 'leaving') this.#stopFlushedAcks(bucket.name);
    },
  };

  constructor(core: ReplicaCore, flood: Flood) {
    this.#core = core;
    this.#flood = flood;
    core.tables.register('ack_requests', MAX_REQUESTED_ROWS, () => this.#rowCount);
  }

  /** Whether the visible writes of another peer currently skip this peer as out of sync. */
  isSkipped(now: number): boolean {
    return [...this.#requesters.values()].some(
      ({ skipsThisPeer, expiresAt }) => skipsThisPeer && now < expiresAt,
    );
  }

  /**
   * A request replaces the previous one of its sender and level.
   * @param link absent for a request of this peer
   */
  #onRequest(turn: Turn, request: AckRequest, link?: Link): void {
    const { sender, level, zone, writes, timeoutMs, skipped = [] } = request;
    if (!this.#mayRespond(request)) return;
    const previous = this.#requesters.get(toKey(request));
    if (previous) this.#remove(previous);
    // A write of the previous request is still missing, so a relay may have failed. This link has a working path.
    const lacksWrite = previous?.rows.some(
      ({ requested }) => !has(this.#getCovered(requested), requested.from),
    );
    if (lacksWrite && link && level === 'applied') turn.emit({ kind: 'behind', link });
    const held = writes.filter(({ bucket }) => this.#mayAcknowledge(bucket, request));
    if (this.#rowCount + 1 + held.length > MAX_REQUESTED_ROWS) return;
    this.#rowCount += 1 + held.length;
    this.#requesters.set(toKey(request), {
      sender,
      level,
      ...(zone !== undefined && { zone }),
      rows: held.map((requested) => ({ requested, reported: undefined })),
      expiresAt: turn.now + Math.min(timeoutMs, MAX_REQUEST_TTL_MS),
      skipsThisPeer: skipped.includes(this.#core.self.peer),
      mustListHolders: level === 'applied',
      throttledUntil: turn.now,
    });
  }

  /** Only the disk of a member counts towards a quorum. A visible write awaits at most its own zone. */
  #mayRespond({ level, zone, exempt }: AckRequest): boolean {
    if (level === 'flushed') return actsAsMember(this.#core);
    if (exempt?.includes(this.#core.self.peer)) return false;
    return isSameZone(zone, getOwnZone(this.#core));
  }

  #mayAcknowledge(name: BucketName, { level }: AckRequest): boolean {
    const bucket = this.#core.buckets.get(name);
    if (!bucket) return false;
    return level === 'applied' || bucket.copy !== 'leaving';
  }

  #remove(requester: Requester): void {
    this.#requesters.delete(toKey(requester));
    this.#rowCount -= 1 + requester.rows.length;
  }

  /** A leaving or wiped copy promises no durability, even if its flush has already started. */
  #stopFlushedAcks(bucket: BucketName): void {
    for (const requester of this.#requesters.values()) {
      if (requester.level !== 'flushed') continue;
      const rows = requester.rows.filter(({ requested }) => requested.bucket !== bucket);
      this.#rowCount -= requester.rows.length - rows.length;
      requester.rows = rows;
    }
    if (!this.#flush) return;
    const responses = this.#flush.responses.map((response) => ({
      ...response,
      buckets: response.buckets.filter(([name]) => name !== bucket),
    }));
    this.#flush.responses = responses.filter(({ buckets }) => buckets.length > 0);
  }

  #listHoldersAgain(): void {
    for (const requester of this.#requesters.values()) {
      requester.mustListHolders = requester.level === 'applied';
    }
  }

  get isBusy(): boolean {
    return this.#requesters.size > 0;
  }

  nextWakeAt(): number {
    return this.#nextAt;
  }

  /** Responds to each requester for which this peer has news, at once or after a flush. */
  end(turn: Turn): void {
    this.#nextAt = Infinity;
    const afterFlush: AckResponse[] = [];
    for (const requester of this.#requesters.values()) {
      const needsFlush = requester.level === 'flushed';
      if (requester.expiresAt <= turn.now || (needsFlush && !actsAsMember(this.#core))) {
        this.#remove(requester);
        continue;
      }
      // One flush runs at a time, and the next one covers all that arrives meanwhile.
      if (needsFlush && this.#flush) continue;
      if (!requester.rows.some((row) => this.#hasNews(requester, row))) continue;
      if (turn.now < requester.throttledUntil) {
        this.#nextAt = Math.min(this.#nextAt, requester.throttledUntil);
      } else if (needsFlush) {
        afterFlush.push(this.#takeResponse(turn, requester));
      } else {
        this.#send(turn, this.#takeResponse(turn, requester));
      }
    }
    if (afterFlush.length === 0) return;
    const { vectorRollbacks } = this.#core.counters;
    this.#flush = { mark: turn.requestFlush(this.#core), vectorRollbacks, responses: afterFlush };
  }

  #send(turn: Turn, response: AckResponse): void {
    if (response.to === this.#core.self.session) turn.emit({ kind: 'ownAck', response });
    else this.#flood.respond(turn, response);
  }

  /** A new row always has news, because a requester whose write changed nothing waits for any response. */
  #hasNews({ mustListHolders }: Requester, { requested, reported }: Row): boolean {
    return mustListHolders || this.#getCovered(requested) !== reported;
  }

  #getCovered({ bucket, writerId }: RequestedWrites): Intervals {
    return this.#core.buckets.get(bucket)?.vector.get(writerId) ?? NO_INTERVALS;
  }

  /** Builds the next response, and records that the requester has it. */
  #takeResponse({ now }: Turn, requester: Requester): AckResponse {
    const core = this.#core;
    const { sender, level, zone, mustListHolders } = requester;
    const vectors = new Map<BucketName, VersionVector>();
    for (const row of requester.rows) {
      if (!this.#hasNews(requester, row)) continue;
      const { bucket, writerId, from } = row.requested;
      row.reported = this.#getCovered(row.requested);
      const vector = getOrCreate(vectors, bucket, () => new VersionVector());
      // Each response repeats the earlier writes, so the next one makes up for a lost one.
      vector.addAll(writerId, atLeast(row.reported, from));
    }
    requester.mustListHolders = false;
    const sharesLinks = core.isPartialView && sender !== core.self.session;
    if (sharesLinks) requester.throttledUntil = now + core.members.listActive().length / ACKS_PER_MS;
    const response = {
      type: 'ackResponse',
      to: sender,
      peer: core.self.peer,
      level,
      buckets: [...vectors],
    } as const;
    if (!mustListHolders) return response;
    const holders = Array.from(
      vectors.keys(),
      (name) => [name, listLinkedHolders(core, name, zone)] as const,
    );
    const far = listFarNeighbours(core);
    return { ...response, holders, ...(far.length > 0 && { far }) };
  }

  #onFlushed(turn: Turn, mark: number): void {
    const flush = this.#flush;
    if (flush?.mark !== mark) return;
    this.#flush = undefined;
    if (flush.vectorRollbacks === this.#core.counters.vectorRollbacks) {
      for (const response of flush.responses) this.#send(turn, response);
      return;
    }
    // After a rollback, the same versions may belong to writes that are not on disk yet. Report all rows again.
    for (const { rows } of this.#requesters.values()) {
      for (const row of rows) row.reported = undefined;
    }
  }
}
