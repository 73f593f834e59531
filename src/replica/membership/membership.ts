import type { PeerId } from '../../model/base/ids.ts';
import { createStamp } from '../../model/timestamp.ts';
import { isClosedAsUnused } from '../../protocol/link-state.ts';
import { isBanned, isEvicted } from '../../protocol/member-records.ts';
import { getClockOffset } from '../core/clock-offset.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import {
  type MessageHandlers,
  type InputHandlers,
  type EventListeners,
  type Component,
  withReply,
} from '../core/component.ts';
import type { Turn } from '../core/turn.ts';
import type { StoredState } from '../state/store-interface.ts';
import { DepartedMembers } from './departed-members.ts';
import { DurableWatermarkPublisher } from './durable-watermark-publisher.ts';
import { evict, ANNOUNCEMENTS_BEFORE_EVICTION, MemberTable } from './member-table.ts';
import { MemberProgress } from './member-progress.ts';
import { MembershipSync } from './membership-sync.ts';
import { ReplacedMembers } from './replaced-members.ts';
import { Retirement } from './retirement.ts';
import { TombstoneCollector } from './tombstone-collector.ts';

/** The maximum interval between checks for stale announcements. */
const CHECK_MS = 60_000;
/** The maximum delay of the first check. With a longer one, peers that restart daily would never evict. */
const FIRST_CHECK_MS = 3_600_000;

/**
 * The component for membership and tombstone collection. It keeps each tombstone until every member has
 * received it. See "Tombstone collection" in docs/internals/replication.md.
 */
export class Membership implements Component {
  readonly name = 'membership';
  readonly members: MemberTable;
  readonly progress: MemberProgress;
  readonly collector: TombstoneCollector;
  readonly #core: ReplicaCore;
  readonly #sync: MembershipSync;
  readonly #publisher: DurableWatermarkPublisher;
  /** When to check for stale announcements next. */
  #checkAt: number | undefined;
  readonly #replaced: ReplacedMembers;
  readonly #departed: DepartedMembers;
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;
  readonly on: EventListeners;

  /** @param listVoters lists the voters of all local leader buckets */
  constructor(core: ReplicaCore, stored: StoredState, listVoters: () => PeerId[]) {
    const members = new MemberTable(core, stored.members, {
      markedDown: (turn, record) => sync.publishVersion(turn, record),
      learnedNews: (turn, peer) => {
        sync.forward(turn, peer);
        this.progress.requestFirstReport(turn, peer);
      },
      contradicted: (turn) => publisher.refute(turn.now),
    });
    this.#departed = new DepartedMembers(core, members, listVoters);
    const sync = new MembershipSync(core, members, this.#departed);
    const publisher = new DurableWatermarkPublisher(core, members, sync);
    const retirement = new Retirement(core, members, sync);
    this.#core = core;
    this.members = members;
    core.members = members;
    this.progress = new MemberProgress(core, stored, publisher);
    this.#sync = sync;
    this.#publisher = publisher;
    this.collector = new TombstoneCollector(core, members, sync, publisher);
    this.#replaced = new ReplacedMembers(core, members, sync);
    this.handlers = {
      roster: (turn, link, message) => sync.onRoster(turn, link, message),
      members: (turn, link, message) => sync.onMembers(turn, link, message),
    };
    this.inputs = {
      evict: withReply((turn, { target }) => {
        const banned = evict(core, members, turn, target);
        sync.publish(turn, banned);
      }),
      collect: (turn, { request, expiredUpTo }) => this.collector.requestScan(turn, request, expiredUpTo),
      vacate: (turn) => publisher.onCopiesChanged(turn.now),
      leave: (turn) => this.progress.storeAll(turn),
      retire: (turn) => retirement.retire(turn),
      evictSelf: (turn, { request, evictsKey }) => retirement.evictSelf(turn, request, evictsKey),
      flushed: (turn, { mark }) => publisher.onFlushed(turn, mark),
    };
    this.on = this.#createListeners(retirement);
  }

  #createListeners(retirement: Retirement): EventListeners {
    const { members, progress } = this;
    const sync = this.#sync;
    const publisher = this.#publisher;
    return {
      linked: (turn, { link, hello }) => {
        // A member that has restarted as a temporary peer makes no further announcements.
        if (hello.temporary) {
          const record = members.get(hello.peer);
          if (record && !isEvicted(record)) members.evict(turn, record);
        }
        this.#replaced.onLinked(turn, hello);
        sync.requestSync(turn, link);
      },
      unlinked: (turn, { link }) => {
        sync.linkDown(turn, link.id);
        retirement.onUnlinked(turn, link);
        // A partial view closes links all the time, and loses no member by that.
        if (!isClosedAsUnused(link)) progress.storeAll(turn);
      },
      bucketOpened: (turn, { bucket }) => {
        progress.onBucketOpened(bucket);
        publisher.onCopiesChanged(turn.now);
      },
      bucketClosed: (turn, { bucket }) => {
        this.collector.forget(bucket);
        publisher.onBucketClosed(turn, bucket);
      },
      clockJumped: (_turn, { byMs }) => progress.onClockJumped(byMs),
      copyChanged: (turn) => publisher.onCopiesChanged(turn.now),
      trustChanged: (turn) => retirement.onTrustChanged(turn),
      membersDiffer: (turn, { link }) => sync.requestSync(turn, link),
      down: (turn, { peer }) => members.markDown(turn, peer),
      forgotten: (_turn, { peer }) => {
        sync.forget(peer);
        progress.forget(peer);
      },
      banEnforced: (turn, { peer }) => this.#departed.onBanEnforced(turn, peer),
      readmitted: (turn, { peer }) => {
        const record = members.get(peer);
        if (!record || !isBanned(record)) return;
        const readmitted = members.setBanStamp(turn, record, 'readmittedAt');
        sync.publish(turn, readmitted);
      },
    };
  }

  wake(turn: Turn): void {
    this.#sync.wake(turn);
    if (this.#core.isRecovered) this.#publisher.wake(turn);
    this.#evictStale(turn);
    this.#replaced.wake(turn);
    if (this.#core.isRecovered) this.collector.wake(turn);
  }

  /** Returns a component that only collects tombstones. It neither announces this peer nor evicts others. */
  toCollectorOnly(): Component {
    return {
      name: this.name,
      inputs: { collect: this.inputs.collect } as InputHandlers,
      wake: (turn) => this.collector.wake(turn),
      nextWakeAt: (now) => this.collector.nextWakeAt(now),
    };
  }

  /** Evicts the members that have announced nothing for `evictAfterMs`, and reclaims their records later. */
  #evictStale(turn: Turn): void {
    const { evictAfterMs, maxClockDriftMs } = this.#core.options;
    const intervalMs = evictAfterMs / ANNOUNCEMENTS_BEFORE_EVICTION;
    // Delay the first check, because a peer that has just started has not received the latest announcements
    // yet.
    this.#checkAt ??= turn.now + Math.min(FIRST_CHECK_MS, intervalMs);
    if (turn.now < this.#checkAt) return;
    this.#checkAt = turn.now + Math.min(CHECK_MS, intervalMs);
    // Do not evict members while the local clock is wrong, because a wrong clock could make every
    // announcement look stale.
    if (Math.abs(getClockOffset(this.#core, turn)) > maxClockDriftMs) return;
    const staleUpTo = createStamp(turn.wall - evictAfterMs);
    for (const record of this.members.listActive()) {
      if (record.number > staleUpTo) continue;
      // A connected member is alive, however old its announcement is.
      if (this.members.isSelfOrLinked(record.peer)) continue;
      this.members.evict(turn, record);
    }
    this.#departed.sweep(turn);
  }

  /** Returns whether every neighbour has sent its member records or timed out. */
  isSettled(now: number): boolean {
    return this.#sync.isSettled(now);
  }

  nextWakeAt(now: number): number {
    const scheduledAt = this.#checkAt ?? 0;
    const checkAt = this.members.size > 0 ? scheduledAt : Infinity;
    const first = Math.min(this.#sync.nextWakeAt(), checkAt, this.#replaced.dueAt);
    if (!this.#core.isRecovered) return first;
    return Math.min(first, this.#publisher.nextWakeAt(), this.collector.nextWakeAt(now));
  }
}
