import { getOrCreate } from '../../../model/base/collections.js';
import type { BucketName, PeerSessionId } from '../../../model/base/ids.js';
import { atLeast, has, type Intervals, NO_INTERVALS } from '../../../model/base/intervals.js';
import { VersionVector } from '../../../model/vector/version-vector.js';
import type { Link } from '../../../protocol/link-state.js';
import type { AckRequest, AckResponse } from '../../../protocol/messages.js';
import type { ReplicaCore } from '../../core/replica-core.js';
import type { Turn } from '../../core/turn.js';
import { getAckIntervalMs, MAX_REQUEST_TTL_MS } from '../ack-responder.js';
import { getOwnZone, isSameZone, listLinkedHolders } from './linked-holders.js';

type RequestedWrites = AckRequest['writes'][number];

interface Row {
  readonly requested: RequestedWrites;
  /** The row of the version vector at the last response. The vector replaces the array when it changes. */
  reported: Intervals | undefined;
}

interface Requester {
  readonly rows: readonly Row[];
  readonly zone: string | undefined;
  readonly expiresAt: number;
  mustListHolders: boolean;
  throttledUntil: number;
}

/**
 * Answers the ack requests of visible writes. Unlike `AckResponder`, it runs at every peer, waits for no flush,
 * and lists the linked holders. `TransientBroadcast` limits the number of requesters.
 */
export class VisibilityResponder {
  readonly #core: ReplicaCore;
  readonly #send: (turn: Turn, response: AckResponse) => void;
  readonly #requesters = new Map<PeerSessionId, Requester>();
  /** When a throttled response is due. */
  nextAt = Infinity;

  constructor(core: ReplicaCore, send: (turn: Turn, response: AckResponse) => void) {
    this.#core = core;
    this.#send = send;
  }

  /** A request replaces the previous one of its sender. */
  onRequest(turn: Turn, link: Link, { sender, writes, timeoutMs, zone }: AckRequest): void {
    if (!isSameZone(zone, getOwnZone(this.#core))) return;
    const previous = this.#requesters.get(sender);
    // A write of the previous request is still missing, so a relay may have failed. This link has a working path.
    if (previous?.rows.some(({ requested }) => this.#isMissing(requested))) {
      turn.emit({ kind: 'behind', link });
    }
    const held = writes.filter(({ bucket }) => this.#core.buckets.has(bucket));
    this.#requesters.set(sender, {
      rows: held.map((requested) => ({ requested, reported: undefined })),
      zone,
      expiresAt: turn.now + Math.min(timeoutMs, MAX_REQUEST_TTL_MS),
      mustListHolders: held.length > 0,
      throttledUntil: turn.now,
    });
  }

  onLinksChanged(): void {
    for (const requester of this.#requesters.values()) requester.mustListHolders = requester.rows.length > 0;
  }

  end(turn: Turn): void {
    if (this.#requesters.size === 0) return;
    this.nextAt = Infinity;
    for (const [to, requester] of this.#requesters) {
      if (requester.expiresAt <= turn.now) {
        this.#requesters.delete(to);
        continue;
      }
      const hasNews = requester.mustListHolders || requester.rows.some(this.#hasChanged);
      if (!hasNews) continue;
      if (turn.now < requester.throttledUntil) this.nextAt = Math.min(this.nextAt, requester.throttledUntil);
      else this.#respond(turn, to, requester);
    }
  }

  #respond(turn: Turn, to: PeerSessionId, requester: Requester): void {
    const vectors = new Map<BucketName, VersionVector>();
    for (const row of requester.rows) {
      if (!requester.mustListHolders && !this.#hasChanged(row)) continue;
      const { bucket, writerId, from } = row.requested;
      row.reported = this.#getCovered(row.requested);
      const vector = getOrCreate(vectors, bucket, () => new VersionVector());
      // Each response repeats the earlier writes, so the next one makes up for a lost one.
      vector.addAll(writerId, atLeast(row.reported, from));
    }
    const listed = requester.mustListHolders ? [...vectors.keys()] : [];
    const holders = listed.map(
      (bucket) => [bucket, listLinkedHolders(this.#core, bucket, requester.zone)] as const,
    );
    requester.mustListHolders = false;
    requester.throttledUntil = turn.now + getAckIntervalMs(this.#core);
    this.#send(turn, { type: 'ackResponse', to, peer: this.#core.self.peer, buckets: [...vectors], holders });
  }

  readonly #hasChanged = ({ requested, reported }: Row): boolean => this.#getCovered(requested) !== reported;

  #isMissing(requested: RequestedWrites): boolean {
    return !has(this.#getCovered(requested), requested.from);
  }

  #getCovered({ bucket, writerId }: RequestedWrites): Intervals {
    return this.#core.buckets.get(bucket)?.vector.get(writerId) ?? NO_INTERVALS;
  }
}
