/**
 * Implements `acks: 'visible'`: a write waits until each in-sync holder of its bucket can read it, as with
 * `remote_apply` in PostgreSQL. A holder that lets a write wait for a second is out of sync until it keeps up
 * again, like a replica that Kafka removes from its ISR. See "Visible writes" in docs/internals/gossip.md.
 *
 * The times of waits are in awake time, so that a pause of this process does not count against the holders.
 */
import { getOrCreate } from '../../../model/base/collections.js';
import type { BucketName, PeerId, WriterId } from '../../../model/base/ids.js';
import type { VersionVector } from '../../../model/vector/version-vector.js';
import { MAX_BUCKETS } from '../../../protocol/limits.js';
import { canPush } from '../../../protocol/link-state.js';
import type { AckRequest, AckResponse } from '../../../protocol/messages.js';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../../core/component.js';
import type { ReplicaCore } from '../../core/replica-core.js';
import type { Turn } from '../../core/turn.js';
import type { TransientBroadcast } from '../transient-broadcast.js';
import { HolderReports } from './holder-reports.js';
import { getOwnZone, listLinkedHolders } from './linked-holders.js';
import { VisibilityResponder } from './visibility-responder.js';

const MAX_VISIBLE_WAIT_MS = 1_000;
/** Beyond this number of waiting writes, a write does not wait. */
const MAX_VISIBLE_WAITS = 50_000;
/** A holder keeps up if it needs less than half the limit. The margin keeps it from changing state at each write. */
const KEEP_UP_MS = MAX_VISIBLE_WAIT_MS / 2;
/** While a write waits, the request is repeated at this interval, and so finds a path around a failed relay. */
const RETRY_MS = 200;
/** The request is renewed at this interval while writes keep coming. Their acks then overlap the local flush. */
const RENEWAL_MS = 1_000;
const REQUEST_TTL_MS = 2 * RENEWAL_MS;
/** How long the status lists a holder that is in sync again, so that it shows a holder that stalls regularly. */
const STATUS_RETENTION_MS = 10_000;

interface Write {
  readonly request: number;
  readonly bucket: BucketName;
  readonly dots: VersionVector;
  readonly startedAt: number;
}

/** The state of a bucket that has recent visible writes. */
interface ActiveBucket {
  readonly name: BucketName;
  readonly reports: HolderReports;
  /** Oldest first. */
  readonly waiting: Set<Write>;
  /** For each writer, the first sequence number that the current request covers. */
  readonly requested: Map<WriterId, number>;
  latest: Write;
  /** The cached result of `#getHolders`. */
  holders: Map<PeerId, string> | undefined;
}

interface OutOfSyncHolder {
  readonly name: string;
  /** A recent write. The holder is in sync again when it can read this write. */
  probe: Write;
}

export class Visibility implements Component {
  readonly name = 'visibility';
  readonly #core: ReplicaCore;
  readonly #transient: TransientBroadcast;
  readonly #responder: VisibilityResponder;
  readonly #buckets = new Map<BucketName, ActiveBucket>();
  readonly #outOfSync = new Map<PeerId, OutOfSyncHolder>();
  /** The names of the holders that are in sync again, each with the end of its report in monotonic time. */
  readonly #recovered = new Map<string, number>();
  #waitCount = 0;
  #requestedAt = -Infinity;
  #mustRequest = false;

  readonly handlers: MessageHandlers = {
    ackRequest: (turn, link, request) => {
      if (!request.visible || !this.#transient.accept(turn, link, request)) return;
      this.#responder.onRequest(turn, link, request);
      this.#transient.forward(turn, request, link);
    },
    ackResponse: (turn, _link, response) => {
      // Only the response to a visible request has this field.
      if (!response.holders) return;
      if (response.to === this.#core.self.session) this.#onResponse(turn, response);
      else this.#relay(turn, response);
    },
  };

  readonly inputs: InputHandlers = {
    awaitVisible: (turn, { request, bucket, dots }) => {
      this.#add(turn, { request, bucket, dots, startedAt: this.#core.pauses.toAwakeTime(turn.now) });
    },
  };

  readonly on: EventListeners = {
    linked: () => this.#onLinksChanged(),
    unlinked: () => this.#onLinksChanged(),
    resumed: () => this.#onLinksChanged(),
    shared: () => this.#onLinksChanged(),
    unshared: () => this.#onLinksChanged(),
  };

  constructor(core: ReplicaCore, transient: TransientBroadcast) {
    this.#core = core;
    this.#transient = transient;
    this.#responder = new VisibilityResponder(core, (turn, response) => this.#relay(turn, response));
    core.tables.register('visible_waits', MAX_VISIBLE_WAITS, () => this.#waitCount);
  }

  /** Lists the names of the holders that are out of sync, or have been in the last `STATUS_RETENTION_MS`. */
  listLateHolders(now: number): string[] {
    const names = new Set(Array.from(this.#outOfSync.values(), ({ name }) => name));
    for (const [name, until] of this.#recovered) {
      if (now < until) names.add(name);
    }
    return [...names].sort();
  }

  #add(turn: Turn, write: Write): void {
    if (this.#waitCount >= MAX_VISIBLE_WAITS) {
      this.#core.counters.visibleTimeouts++;
      turn.reply(write.request, { kind: 'done' });
      return;
    }
    const bucket = getOrCreate(this.#buckets, write.bucket, () => createActiveBucket(write));
    bucket.latest = write;
    bucket.waiting.add(write);
    this.#waitCount++;
    const hasGrown = extendRequest(bucket, write);
    if (hasGrown) this.#mustRequest = true;
    for (const [peer, late] of this.#outOfSync) {
      const isProbeOld = write.startedAt - late.probe.startedAt > KEEP_UP_MS;
      if (isProbeOld && this.#getHolders(bucket).has(peer)) late.probe = write;
    }
    // The acks may have arrived during the local flush.
    if (this.#isVisible(bucket, write)) this.#complete(turn, bucket, write);
  }

  #onLinksChanged(): void {
    this.#responder.onLinksChanged();
    this.#forgetHolders();
    // A new neighbour has not seen the request, and responses may have used a link that is now closed.
    this.#mustRequest = this.#buckets.size > 0;
  }

  #relay(turn: Turn, response: AckResponse): void {
    const route = this.#transient.getRoute(response.to);
    if (route && canPush(route)) turn.send(route, response);
  }

  #onResponse(turn: Turn, { peer, buckets, holders = [] }: AckResponse): void {
    for (const [name, neighbours] of holders) {
      const bucket = this.#buckets.get(name);
      if (!bucket) continue;
      bucket.holders = undefined;
      const haveLinksChanged = bucket.reports.setNeighbours(peer, neighbours);
      if (haveLinksChanged) this.#mustRequest = true;
    }
    for (const [name, dots] of buckets) {
      const bucket = this.#buckets.get(name);
      if (!bucket) continue;
      bucket.reports.addReadable(peer, dots);
      this.#completeVisible(turn, bucket);
      const late = this.#outOfSync.get(peer);
      if (late?.probe.bucket === name && bucket.reports.canRead(peer, late.probe.dots)) {
        this.#markInSync(turn, peer, late);
      }
    }
  }

  #markInSync({ now }: Turn, peer: PeerId, { name }: OutOfSyncHolder): void {
    this.#outOfSync.delete(peer);
    this.#forgetHolders();
    for (const [other, until] of this.#recovered) {
      if (until <= now) this.#recovered.delete(other);
    }
    this.#recovered.set(name, now + STATUS_RETENTION_MS);
  }

  /** Returns the names of the other holders in this zone, in sync or not. */
  #getHolders(bucket: ActiveBucket): Map<PeerId, string> {
    if (bucket.holders) return bucket.holders;
    const linked = listLinkedHolders(this.#core, bucket.name, getOwnZone(this.#core));
    bucket.holders = bucket.reports.findHolders(linked, (peer) => !this.#outOfSync.has(peer));
    bucket.holders.delete(this.#core.self.peer);
    return bucket.holders;
  }

  #forgetHolders(): void {
    for (const bucket of this.#buckets.values()) bucket.holders = undefined;
  }

  #isAwaited(peer: PeerId, { reports }: ActiveBucket, { dots }: Write): boolean {
    return !this.#outOfSync.has(peer) && !reports.canRead(peer, dots);
  }

  #isVisible(bucket: ActiveBucket, write: Write): boolean {
    for (const peer of this.#getHolders(bucket).keys()) {
      if (this.#isAwaited(peer, bucket, write)) return false;
    }
    return true;
  }

  /** Stops at the first write that must wait, so that the cost of a response does not grow with a burst. */
  #completeVisible(turn: Turn, bucket: ActiveBucket): void {
    for (const write of bucket.waiting) {
      if (!this.#isVisible(bucket, write)) return;
      this.#complete(turn, bucket, write);
    }
  }

  #complete(turn: Turn, { waiting }: ActiveBucket, write: Write): void {
    waiting.delete(write);
    this.#waitCount--;
    turn.reply(write.request, { kind: 'done' });
  }

  /** Marks the holders that lack an overdue write as out of sync. */
  #expire(bucket: ActiveBucket, awake: number): void {
    const [oldest] = bucket.waiting;
    if (!oldest || awake < oldest.startedAt + MAX_VISIBLE_WAIT_MS) return;
    if (!this.#isVisible(bucket, oldest)) this.#core.counters.visibleTimeouts++;
    for (const [peer, name] of this.#getHolders(bucket)) {
      if (this.#isAwaited(peer, bucket, oldest)) this.#outOfSync.set(peer, { name, probe: bucket.latest });
    }
    this.#forgetHolders();
  }

  /** Rebuilds `requested` from the writes that still matter, and drops the state that none of them needs. */
  #selectWrites(awake: number): void {
    for (const bucket of this.#buckets.values()) {
      bucket.requested.clear();
      for (const write of bucket.waiting) extendRequest(bucket, write);
      if (awake - bucket.latest.startedAt < RENEWAL_MS) extendRequest(bucket, bucket.latest);
    }
    for (const [peer, { probe }] of this.#outOfSync) {
      const bucket = this.#buckets.get(probe.bucket);
      if (bucket && this.#getHolders(bucket).has(peer)) extendRequest(bucket, probe);
      else this.#outOfSync.delete(peer);
    }
    for (const bucket of this.#buckets.values()) {
      if (bucket.requested.size === 0) this.#buckets.delete(bucket.name);
      else bucket.reports.keepOnly(this.#getHolders(bucket));
    }
  }

  /** When no write remains, the request is empty, which stops the responses. */
  #sendAckRequest(turn: Turn, awake: number): void {
    this.#selectWrites(awake);
    this.#requestedAt = awake;
    this.#mustRequest = false;
    const writes = [...this.#buckets.values()].flatMap(({ name, requested }) =>
      Array.from(requested, ([writerId, from]) => ({ bucket: name, writerId, from })),
    );
    const zone = getOwnZone(this.#core);
    const request: AckRequest = {
      type: 'ackRequest',
      ...this.#transient.nextHeader(),
      writes: writes.slice(0, MAX_BUCKETS),
      timeoutMs: REQUEST_TTL_MS,
      visible: true,
      ...(zone !== undefined && { zone }),
    };
    this.#transient.forward(turn, request);
  }

  /** Returns when the oldest waiting write has started, or `Infinity`. */
  #findOldestStart(): number {
    let startedAt = Infinity;
    if (this.#waitCount === 0) return startedAt;
    for (const { waiting } of this.#buckets.values()) {
      const [oldest] = waiting;
      if (oldest) startedAt = Math.min(startedAt, oldest.startedAt);
    }
    return startedAt;
  }

  end(turn: Turn): void {
    this.#responder.end(turn);
  }

  wake(turn: Turn): void {
    if (turn.now < this.#getDueAt(turn.now)) return;
    // Rounding must not put the awake time just before the deadline that has caused this call.
    const awake = Math.ceil(this.#core.pauses.toAwakeTime(turn.now));
    for (const bucket of this.#buckets.values()) this.#expire(bucket, awake);
    for (const bucket of this.#buckets.values()) this.#completeVisible(turn, bucket);
    this.#sendAckRequest(turn, awake);
  }

  /** Returns the monotonic time of the next request or expiry. */
  #getDueAt(now: number): number {
    if (this.#buckets.size === 0) return Infinity;
    if (this.#mustRequest) return now;
    const oldestStart = this.#findOldestStart();
    const retryAt = Math.max(oldestStart, this.#requestedAt) + RETRY_MS;
    const dueAt = Math.min(retryAt, oldestStart + MAX_VISIBLE_WAIT_MS, this.#requestedAt + RENEWAL_MS);
    return this.#core.pauses.toMonotonicTime(dueAt);
  }

  nextWakeAt(now: number): number {
    return Math.min(this.#getDueAt(now), this.#responder.nextAt);
  }
}

function createActiveBucket(latest: Write): ActiveBucket {
  return {
    name: latest.bucket,
    reports: new HolderReports(),
    waiting: new Set(),
    requested: new Map(),
    latest,
    holders: undefined,
  };
}

/** Makes `requested` cover a write. Returns whether it has changed. */
function extendRequest({ requested }: ActiveBucket, { dots }: Write): boolean {
  let hasChanged = false;
  for (const [writerId, [first = 1]] of dots.entries()) {
    if (first >= (requested.get(writerId) ?? Infinity)) continue;
    requested.set(writerId, first);
    hasChanged = true;
  }
  return hasChanged;
}
