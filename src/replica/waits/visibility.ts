/**
 * Implements `acks: 'visible'`: a write waits until each in-sync holder of its bucket can read it, as with
 * `remote_apply` in PostgreSQL. A holder that lets a write wait for a second is out of sync until it keeps up
 * again, like a replica that Kafka removes from its ISR. See "Visible writes" in docs/internals/gossip.md.
 *
 * The times of waits are in awake time, so that a pause of this process does not count against the holders.
 */
import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { AckResponse } from '../../protocol/messages.ts';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../core/component.ts';
import type { ReplicaInput } from '../core/inputs-and-effects.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Flood } from '../sync/flood.ts';
import { type AckTarget, AckTracker } from './ack-tracker.ts';
import { HolderLists } from './holder-lists.ts';
import { getOwnZone, listLinkedHolders, listenToLinkChanges } from './linked-holders.ts';

type Request = Extract<ReplicaInput, { kind: 'awaitVisible' }>;

const MAX_VISIBLE_WAIT_MS = 1_000;
/** Beyond this number of waiting writes, a write does not wait. */
const MAX_VISIBLE_WAITS = 50_000;
/** A holder keeps up if it needs less than half the limit. The margin keeps it from changing state at each write. */
const KEEP_UP_MS = MAX_VISIBLE_WAIT_MS / 2;
/** While a write waits, the request is repeated at this interval, and so finds a path around a failed relay. */
const RETRY_MS = 200;
/** How long the status lists a holder that is in sync again, so that it shows a holder that stalls regularly. */
const STATUS_RETENTION_MS = 10_000;

interface Write extends AckTarget {
  readonly request: number;
}

interface OutOfSyncHolder {
  readonly name: string;
  /** A recent write. The holder is in sync again when it can read this write. */
  probe: Write;
}

export class Visibility implements Component {
  readonly name = 'waits';
  readonly #core: ReplicaCore;
  readonly #acks: AckTracker<Write>;
  /** Has an entry for each active bucket of `#acks`. */
  readonly #lists = new Map<BucketName, HolderLists>();
  readonly #outOfSync = new Map<PeerId, OutOfSyncHolder>();
  /** The names of the holders that are in sync again, each with the end of its report in monotonic time. */
  readonly #recovered = new Map<string, number>();

  readonly handlers: MessageHandlers = {
    ackResponse: (turn, _link, response) => {
      if (response.level === 'applied') this.#onResponse(turn, response);
    },
  };
  readonly inputs: InputHandlers = { awaitVisible: (turn, request) => this.#add(turn, request) };
  readonly on: EventListeners = listenToLinkChanges(() => this.#onLinksChanged());

  constructor(core: ReplicaCore, flood: Flood) {
    this.#core = core;
    this.#acks = new AckTracker(core, flood, 'applied', RETRY_MS);
    core.tables.register('visible_waits', MAX_VISIBLE_WAITS, () => this.#acks.size);
  }

  /** Lists the names of the holders that are out of sync, or have been in the last `STATUS_RETENTION_MS`. */
  listLateHolders(now: number): string[] {
    const names = new Set(Array.from(this.#outOfSync.values(), ({ name }) => name));
    for (const [name, until] of this.#recovered) {
      if (now < until) names.add(name);
    }
    return [...names].sort();
  }

  #add(turn: Turn, { request, bucket, dots }: Request): void {
    if (this.#acks.size >= MAX_VISIBLE_WAITS) {
      this.#core.counters.visibleTimeouts++;
      turn.reply(request, { kind: 'done' });
      return;
    }
    const write = { request, bucket, dots, startedAt: this.#core.pauses.toAwakeTime(turn.now) };
    this.#acks.add(write);
    for (const [peer, late] of this.#outOfSync) {
      const isProbeOld = write.startedAt - late.probe.startedAt > KEEP_UP_MS;
      if (isProbeOld && this.#getHolders(bucket).has(peer)) late.probe = write;
    }
    // The acks may have arrived during the local flush.
    if (this.#isVisible(write)) this.#complete(turn, write);
  }

  #onLinksChanged(): void {
    this.#forgetHolders();
    // A new neighbour has not seen the request, and responses may have used a link that is now closed.
    this.#acks.repeatRequest();
  }

  #onResponse(turn: Turn, { peer, buckets, holders = [] }: AckResponse): void {
    for (const [bucket, neighbours] of holders) {
      const haveLinksChanged = this.#lists.get(bucket)?.set(peer, neighbours);
      if (haveLinksChanged) this.#acks.repeatRequest();
    }
    for (const [bucket, dots] of buckets) {
      // Ignore a holder whose neighbours are unknown, because one of them may lack the writes.
      if (!this.#lists.get(bucket)?.has(peer)) continue;
      this.#acks.recordAck(peer, bucket, dots);
      this.#completeVisible(turn, bucket);
      const late = this.#outOfSync.get(peer);
      if (late && this.#acks.isCoveredBy(peer, late.probe)) this.#markInSync(turn, peer, late);
    }
  }

  #markInSync({ now }: Turn, peer: PeerId, { name }: OutOfSyncHolder): void {
    this.#outOfSync.delete(peer);
    this.#forgetHolders();
    // The holder keeps delaying its reads until a request no longer names it.
    this.#acks.repeatRequest();
    for (const [other, until] of this.#recovered) {
      if (until <= now) this.#recovered.delete(other);
    }
    this.#recovered.set(name, now + STATUS_RETENTION_MS);
  }

  /** Returns the names of the other holders in this zone, in sync or not. */
  #getHolders(bucket: BucketName): Map<PeerId, string> {
    const lists = getOrCreate(this.#lists, bucket, () => new HolderLists());
    if (lists.holders) return lists.holders;
    const linked = listLinkedHolders(this.#core, bucket, getOwnZone(this.#core));
    lists.holders = lists.findHolders(linked, (peer) => !this.#outOfSync.has(peer));
    lists.holders.delete(this.#core.self.peer);
    return lists.holders;
  }

  #forgetHolders(): void {
    for (const lists of this.#lists.values()) lists.holders = undefined;
  }

  #isAwaited(peer: PeerId, write: Write): boolean {
    return !this.#outOfSync.has(peer) && !this.#acks.isCoveredBy(peer, write);
  }

  #isVisible(write: Write): boolean {
    for (const peer of this.#getHolders(write.bucket).keys()) {
      if (this.#isAwaited(peer, write)) return false;
    }
    return true;
  }

  /** Stops at the first write that must wait, so that the cost of a response does not grow with a burst. */
  #completeVisible(turn: Turn, bucket: BucketName): void {
    for (const write of this.#acks.listWaiting(bucket)) {
      if (!this.#isVisible(write)) return;
      this.#complete(turn, write);
    }
  }

  #complete(turn: Turn, write: Write): void {
    this.#acks.delete(write);
    turn.reply(write.request, { kind: 'done' });
  }

  /** Marks the holders that lack an overdue write as out of sync. */
  #expire(bucket: BucketName, awake: number): void {
    const [oldest] = this.#acks.listWaiting(bucket);
    if (!oldest || awake < oldest.startedAt + MAX_VISIBLE_WAIT_MS) return;
    if (!this.#isVisible(oldest)) this.#core.counters.visibleTimeouts++;
    const probe = this.#acks.findLatest(bucket) ?? oldest;
    for (const [peer, name] of this.#getHolders(bucket)) {
      if (this.#isAwaited(peer, oldest)) this.#outOfSync.set(peer, { name, probe });
    }
    this.#forgetHolders();
  }

  #sendRequest(turn: Turn): void {
    for (const [peer, { probe }] of this.#outOfSync) {
      if (!this.#getHolders(probe.bucket).has(peer)) this.#outOfSync.delete(peer);
    }
    const probes = Array.from(this.#outOfSync.values(), ({ probe }) => probe);
    const zone = getOwnZone(this.#core);
    this.#acks.sendRequest(turn, probes, {
      ...(zone !== undefined && { zone }),
      ...(probes.length > 0 && { skipped: [...this.#outOfSync.keys()] }),
    });
    for (const [bucket, lists] of this.#lists) {
      if (this.#acks.isActive(bucket)) lists.keepOnly(this.#getHolders(bucket));
      else this.#lists.delete(bucket);
    }
  }

  wake(turn: Turn): void {
    if (turn.now < this.nextWakeAt(turn.now)) return;
    // Rounding must not put the awake time just before the deadline that has caused this call.
    const awake = Math.ceil(this.#core.pauses.toAwakeTime(turn.now));
    for (const bucket of this.#acks.listBuckets()) this.#expire(bucket, awake);
    for (const bucket of this.#acks.listBuckets()) this.#completeVisible(turn, bucket);
    this.#sendRequest(turn);
  }

  /** Returns the monotonic time of the next request or expiry. */
  nextWakeAt(now: number): number {
    const expiresAt = this.#core.pauses.toMonotonicTime(this.#acks.findOldestStart() + MAX_VISIBLE_WAIT_MS);
    return Math.min(expiresAt, this.#acks.getRequestAt(now));
  }
}
