import { getOrCreate } from '../../model/base/collections.ts';
import { isSystemBucket, type PeerId } from '../../model/base/ids.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link, PendingPing } from '../../protocol/link-state.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import type { Ping, ProgressReport } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { actsAsMember, findLink, linkedPeers, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { CompletenessRow, StoredState } from '../state/store-interface.ts';
import type { DurableWatermarkPublisher } from './durable-watermark-publisher.ts';

/** A pong relays at most this many reports, so its size does not grow with the cluster. */
const MAX_RELAYED_REPORTS = 3;
/** With unannounced writes in more buckets, a member reports only the moment of its announcement. */
const MAX_REPORTED_BUCKETS = 16;

/** What a member had written at a moment: the writes of one announcement, and the `unannounced` ones. */
interface DatedReport extends Pick<ProgressReport, 'number' | 'unannounced'> {
  /** The moment, on this peer's monotonic clock and on its wall clock. The true moment may be later. */
  readonly mono: number;
  readonly wall: number;
}

/**
 * Tracks, for each other member, the time up to which this peer has all its writes. See "Complete up to" in
 * docs/internals/membership.md.
 *
 * Each pong reports what its sender has written, and relays a few reports of other members. The time of a report
 * counts once the local vectors cover it. Times are measured back from the ping, so no other peer's clock matters.
 */
export class MemberProgress {
  readonly #core: ReplicaCore;
  readonly #publisher: Pick<DurableWatermarkPublisher, 'announcedAt'>;
  readonly #reports = new Map<PeerId, DatedReport>();
  readonly #completeUpTo: Map<PeerId, number>;
  /** The report whose time was last stored, for each member. */
  readonly #storedReports = new Map<PeerId, DatedReport>();
  /** The members whose times have advanced since they were stored. */
  readonly #unstored = new Set<PeerId>();
  #changes: CompletenessRow[] | undefined;
  /** The announcements that the local vectors cover. It saves each pong a comparison of large vectors. */
  #covered = new WeakSet<MemberRecord>();
  /** For each link, the reports that have not had their turn yet. */
  readonly #relayQueues = new WeakMap<Link, Iterator<[PeerId, DatedReport]>>();

  constructor(
    core: ReplicaCore,
    stored: StoredState,
    publisher: Pick<DurableWatermarkPublisher, 'announcedAt'>,
  ) {
    this.#core = core;
    this.#publisher = publisher;
    this.#completeUpTo = new Map(stored.completeUpTo);
    for (const peer of this.#completeUpTo.keys()) {
      // A corrupt store has lost writes.
      if (stored.isPartial) this.#clear(peer);
    }
    for (const bucket of core.buckets.values()) this.onBucketOpened(bucket);
  }

  /** Returns the time in milliseconds since 1970, or `null` if it is unknown. */
  getCompleteUpTo(peer: PeerId): number | null {
    const known = this.#completeUpTo.get(peer) ?? null;
    const report = this.#reports.get(peer);
    if (!report || report.wall <= (known ?? 0)) return known;
    return this.#hasWritesOf(peer, report) ? report.wall : known;
  }

  /** Whether this peer needs relayed reports, because it has no link to some member. */
  get wantsRelayed(): boolean {
    const { members, self } = this.#core;
    const isLinked = linkedPeers(this.#core);
    return members.listActive().some(({ peer }) => peer !== self.peer && !isLinked(peer));
  }

  /** Call it when a member's record has arrived. The first pong of a link usually precedes that record. */
  requestFirstReport(turn: Turn, peer: PeerId): void {
    if (this.#reports.has(peer)) return;
    const link = findLink(this.#core, peer);
    if (link) turn.emit({ kind: 'rttWanted', link });
  }

  /** Returns the reports for the pong that answers `ping`. */
  listReports(turn: Turn, link: Link, ping: Ping): ProgressReport[] {
    const own = this.#buildOwnReport(turn);
    const relayed = ping.wantsRelayed ? this.#takeRelayedReports(turn, link) : [];
    return own ? [own, ...relayed] : relayed;
  }

  #buildOwnReport({ now }: Turn): ProgressReport | undefined {
    const core = this.#core;
    const record = core.members.get(core.self.peer);
    if (!record || !actsAsMember(core)) return undefined;
    // The salvage of a corrupt store may still restore writes.
    if (!core.isRecovered) return undefined;
    // The announcement may lack writes of the previous writer id.
    if (record.writerIds[0] !== core.writerId) return undefined;
    const { number } = record;
    const unannounced = listUnannounced(core, record);
    if (unannounced.length <= MAX_REPORTED_BUCKETS) return { peer: null, number, ageMs: 0, unannounced };
    const { announcedAt } = this.#publisher;
    if (announcedAt === undefined) return undefined;
    return { peer: null, number, ageMs: Math.ceil(now - announcedAt), unannounced: [] };
  }

  /** The reports take turns on each link. */
  #takeRelayedReports({ now, wall }: Turn, link: Link): ProgressReport[] {
    const relayed: ProgressReport[] = [];
    const queue = getOrCreate(this.#relayQueues, link, () => this.#reports.entries());
    const count = Math.min(MAX_RELAYED_REPORTS, this.#reports.size);
    while (relayed.length < count) {
      const next = queue.next();
      if (next.done) {
        this.#relayQueues.delete(link);
        break;
      }
      const [peer, report] = next.value;
      if (peer === link.hello?.peer) continue;
      // The monotonic clock stops while a machine sleeps, and the wall clock may be set back.
      const ageMs = Math.ceil(Math.max(now - report.mono, wall - report.wall));
      relayed.push({ peer, number: report.number, ageMs, unannounced: report.unannounced });
    }
    return relayed;
  }

  /** @param ping the ping that the reports answer. They were made after it was sent. */
  onReports(turn: Turn, link: Link, reports: readonly ProgressReport[], ping: PendingPing): void {
    const { members, self } = this.#core;
    // The clock may have been set back since the ping.
    const sentAt = Math.min(ping.wall, turn.wall - (turn.now - ping.sentAt));
    for (const { peer: relayedPeer, number, ageMs, unannounced } of reports) {
      const peer = relayedPeer ?? link.hello?.peer;
      if (peer === undefined || peer === self.peer || !members.get(peer)) continue;
      const report = { number, unannounced, mono: ping.sentAt - ageMs, wall: Math.floor(sentAt - ageMs) };
      const previous = this.#reports.get(peer);
      if (previous && previous.mono >= report.mono) continue;
      // Under load, each report names writes that are in transit. Those of the previous one have arrived by now.
      this.#advance(turn, peer);
      this.#reports.set(peer, report);
      this.#advance(turn, peer);
    }
  }

  #advance({ wall }: Turn, peer: PeerId): void {
    const report = this.#reports.get(peer);
    if (!report) return;
    const known = this.#completeUpTo.get(peer) ?? 0;
    // A time in the future was taken before the clock was set back.
    if (report.wall <= known && known <= wall) return;
    if (!this.#hasWritesOf(peer, report)) return;
    this.#completeUpTo.set(peer, report.wall);
    this.#unstored.add(peer);
    const record = this.#core.members.get(peer);
    if (record) this.#covered.add(record);
    // An idle cluster must not write to its disks.
    if (hasSameWrites(report, this.#storedReports.get(peer))) return;
    this.#storedReports.set(peer, report);
    this.#store(peer);
  }

  #hasWritesOf(peer: PeerId, { number, unannounced }: DatedReport): boolean {
    const record = this.#core.members.get(peer);
    // A later announcement includes the writes of an earlier one.
    if (!record || record.number < number) return false;
    // A damaged or a reclaimed record has lost its vectors.
    if (record.vectors.length === 0) return false;
    if (!this.#covers(unannounced)) return false;
    return this.#covered.has(record) || this.#covers(record.vectors);
  }

  /** Only the user buckets that this peer holds count. */
  #covers(vectors: MemberRecord['vectors']): boolean {
    return vectors.every(([name, vector]) => {
      const bucket = this.#core.buckets.get(name);
      return !bucket || isSystemBucket(name) || vector.within(bucket.vector);
    });
  }

  /** Stores the times that have advanced. Call it when they may stop advancing. */
  storeAll(turn: Turn): void {
    for (const peer of this.#reports.keys()) this.#advance(turn, peer);
    for (const peer of this.#unstored) this.#store(peer);
  }

  #store(peer: PeerId): void {
    this.#unstored.delete(peer);
    this.#changes ??= [];
    this.#changes.push([peer, this.#completeUpTo.get(peer) ?? null]);
  }

  /** The times say nothing about a bucket that this peer has just begun to hold. */
  onBucketOpened({ name, vector }: BucketState): void {
    if (vector.size > 0 || isSystemBucket(name)) return;
    this.#covered = new WeakSet();
    for (const peer of this.#completeUpTo.keys()) {
      const announced = this.#core.members.get(peer)?.vectors ?? [];
      const unannounced = this.#reports.get(peer)?.unannounced ?? [];
      const hasWrites = [...announced, ...unannounced].some(
        ([bucket, dots]) => bucket === name && dots.size > 0,
      );
      if (hasWrites) this.#clear(peer);
    }
  }

  /** The times were read from the former clock. After a step back, they would be later than the truth. */
  onClockJumped(byMs: number): void {
    if (byMs > 0) return;
    this.#reports.clear();
    for (const [peer, time] of this.#completeUpTo) {
      this.#completeUpTo.set(peer, Math.max(0, Math.floor(time + byMs)));
      this.#store(peer);
    }
  }

  forget(peer: PeerId): void {
    this.#reports.delete(peer);
    if (this.#completeUpTo.has(peer)) this.#clear(peer);
  }

  #clear(peer: PeerId): void {
    this.#completeUpTo.delete(peer);
    this.#storedReports.delete(peer);
    this.#store(peer);
  }

  /** Returns the rows to store, or `undefined` if there are none since the last call. */
  takeChanges(): CompletenessRow[] | undefined {
    const changes = this.#changes;
    this.#changes = undefined;
    return changes;
  }
}

/** Lists the writes that this peer may have made since its announcement. Any voter may have led a leader bucket. */
function listUnannounced(core: ReplicaCore, record: MemberRecord): MemberRecord['vectors'] {
  const { buckets, writerId } = core;
  const announced = new Map(record.vectors);
  return [...buckets.values()].flatMap(({ name, policy, vector }) => {
    if (isSystemBucket(name) || vector.size === 0) return [];
    const written = policy.usesConsensus ? vector : new VersionVector([[writerId, vector.get(writerId)]]);
    const dots = written.minus(announced.get(name) ?? new VersionVector());
    return dots.size > 0 ? [[name, dots] as const] : [];
  });
}

function hasSameWrites(report: DatedReport, other: DatedReport | undefined): boolean {
  const count = ({ unannounced }: DatedReport): number =>
    unannounced.reduce((sum, [, dots]) => sum + dots.count(), 0);
  return report.number === other?.number && count(report) === count(other);
}
