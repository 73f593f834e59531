/**
 * Makes a write wait until the in-sync holders of its bucket can read it, as with `remote_apply` in PostgreSQL.
 * Those are the near holders by default, and all holders of the zone with `acks: 'visible'`. A holder that lets a
 * write wait for a second is out of sync until it keeps up again, like a replica that Kafka removes from its ISR.
 * See "Visible writes" in docs/internals/gossip.md.
 *
 * The times of waits are in awake time, so that a pause of this process does not count against the holders.
 */
import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import { MAX_VISIBLE_WAIT_MS } from '../../model/base/supported-links.ts';
import type { AckResponse } from '../../protocol/messages.ts';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../core/component.ts';
import type { HolderScope, ReplicaInput } from '../core/inputs-and-effects.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Flood } from '../sync/flood.ts';
import { type AckTarget, AckTracker } from './ack-tracker.ts';
import { HolderLists } from './holder-lists.ts';
import {
  getOwnZone,
  isInOtherZone,
  listFarNeighbours,
  listLinkedHolders,
  listenToLinkChanges,
} from './linked-holders.ts';

type Request = Extract<ReplicaInput, { kind: 'awaitVisible' }>;

/** Beyond this number of waiting writes, a write does not wait. */
const MAX_VISIBLE_WAITS = 50_000;
/** A holder keeps up if it needs less than half the limit. The margin keeps it from changing state at each write. */
const KEEP_UP_MS = MAX_VISIBLE_WAIT_MS / 2;
/** While a write waits, the request is repeated at this interval, and so finds a path around a failed relay. */
const RETRY_MS = 200;
/** The request keeps the scope of a write for this long, because more such writes may follow. */
const SCOPE_RETENTION_MS = 2 * MAX_VISIBLE_WAIT_MS;
/** Each scope includes the narrower ones. */
const WIDTHS: Readonly<Record<HolderScope, number>> = { near: 0, zone: 1, cluster: 2 };
/** How long the status lists a holder that is in sync again, so that it shows a holder that stalls regularly. */
const STATUS_RETENTION_MS = 10_000;

interface Write extends AckTarget {
  readonly request: number;
  readonly scope: HolderScope;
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
  /** When the last write of each scope began to wait. */
  readonly #lastWriteAt = { near: -Infinity, zone: -Infinity, cluster: -Infinity };
  /** The holders that the current request asks for acks. */
  #requestedScope: HolderScope = 'near';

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

  isOutOfSync(peer: PeerId): boolean {
    return this.#outOfSync.has(peer);
  }

  #add(turn: Turn, { request, bucket, dots, scope }: Request): void {
    if (this.#acks.size >= MAX_VISIBLE_WAITS) {
      this.#core.counters.visibleTimeouts++;
      turn.reply(request, { kind: 'done' });
      return;
    }
    // Without a holder to wait for, a request would only cause traffic.
    if (!this.#acks.isActive(bucket) && this.#getHolders(bucket, scope).size === 0) {
      this.#lists.delete(bucket);
      turn.reply(request, { kind: 'done' });
      return;
    }
    const write = { request, bucket, dots, scope, startedAt: this.#core.pauses.toAwakeTime(turn.now) };
    this.#acks.add(write);
    this.#lastWriteAt[scope] = write.startedAt;
    if (WIDTHS[scope] > WIDTHS[this.#requestedScope]) this.#acks.repeatRequest();
    for (const [peer, late] of this.#outOfSync) {
      const isProbeOld = write.startedAt - late.probe.startedAt > KEEP_UP_MS;
      if (isProbeOld && this.#getHolders(bucket, scope).has(peer)) late.probe = write;
    }
    // The acks may have arrived during the local flush.
    if (this.#isVisible(write)) this.#complete(turn, write);
  }

  #onLinksChanged(): void {
    this.#forgetHolders();
    // A new neighbour has not seen the request, and responses may have used a link that is now closed.
    this.#acks.repeatRequest();
  }

  #onResponse(turn: Turn, { peer, buckets, holders = [], far = [] }: AckResponse): void {
    for (const [bucket, neighbours] of holders) {
      const haveLinksChanged = this.#lists.get(bucket)?.set(peer, { neighbours, far });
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

  /** Returns the names of the other holders in a scope, in sync or not. */
  #getHolders(bucket: BucketName, scope: HolderScope): Map<PeerId, string> {
    const lists = getOrCreate(this.#lists, bucket, () => new HolderLists());
    return getOrCreate(lists.holders, scope, () => {
      const core = this.#core;
      const own = { neighbours: listLinkedHolders(core, bucket, undefined), far: listFarNeighbours(core) };
      const holders = lists.findHolders(own, scope, {
        isInScope: (peer) => scope === 'cluster' || !isInOtherZone(core, peer),
        isInSync: (peer) => !this.#outOfSync.has(peer),
      });
      holders.delete(core.self.peer);
      return holders;
    });
  }

  #forgetHolders(): void {
    for (const lists of this.#lists.values()) lists.holders.clear();
  }

  #isAwaited(peer: PeerId, write: Write): boolean {
    return !this.#outOfSync.has(peer) && !this.#acks.isCoveredBy(peer, write);
  }

  #isVisible(write: Write): boolean {
    for (const peer of this.#getHolders(write.bucket, write.scope).keys()) {
      if (this.#isAwaited(peer, write)) return false;
    }
    return true;
  }

  /** A write that must wait ends the search in its own and wider scopes, so that a response stays cheap during a burst. */
  #completeVisible(turn: Turn, bucket: BucketName): void {
    let blockedWidth = Infinity;
    for (const write of this.#acks.listWaiting(bucket)) {
      const width = WIDTHS[write.scope];
      if (width >= blockedWidth) continue;
      if (this.#isVisible(write)) this.#complete(turn, write);
      else blockedWidth = width;
      if (blockedWidth === WIDTHS.near) return;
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
    for (const [peer, name] of this.#getHolders(bucket, oldest.scope)) {
      if (this.#isAwaited(peer, oldest)) this.#outOfSync.set(peer, { name, probe });
    }
    this.#forgetHolders();
  }

  #sendRequest(turn: Turn): void {
    const scope = this.#findWidestScope(turn.now);
    this.#requestedScope = scope;
    // A far holder of the zone may still have to report that it keeps up.
    const trackedScope = scope === 'near' ? 'zone' : scope;
    for (const [peer, { probe }] of this.#outOfSync) {
      if (!this.#getHolders(probe.bucket, trackedScope).has(peer)) this.#outOfSync.delete(peer);
    }
    const probes = Array.from(this.#outOfSync.values(), ({ probe }) => probe);
    const zone = scope === 'cluster' ? undefined : getOwnZone(this.#core);
    // Acks that no write needs must not load a slow line.
    const far = scope === 'near' ? listFarNeighbours(this.#core) : [];
    const exempt = far.filter((peer) => !this.#outOfSync.has(peer));
    this.#acks.sendRequest(turn, probes, {
      ...(zone !== undefined && { zone }),
      ...(probes.length > 0 && { skipped: [...this.#outOfSync.keys()] }),
      ...(exempt.length > 0 && { exempt }),
    });
    for (const [bucket, lists] of this.#lists) {
      if (this.#acks.isActive(bucket)) lists.keepOnly(this.#getHolders(bucket, trackedScope));
      else this.#lists.delete(bucket);
    }
  }

  #findWidestScope(now: number): HolderScope {
    const since = this.#core.pauses.toAwakeTime(now) - SCOPE_RETENTION_MS;
    if (this.#lastWriteAt.cluster > since) return 'cluster';
    return this.#lastWriteAt.zone > since ? 'zone' : 'near';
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
