import type { BucketName } from '../../model/base/ids.ts';
import { dotFromText } from '../../model/vector/dot.ts';
import type { TracedWrite } from '../../protocol/messages.ts';
import type { ExpectedPeer } from './lag-table.ts';
import type { PeerResponse } from './response-collector.ts';
import type {
  Propagation,
  Trace,
  TracedArrival,
  WriteId,
  WriteArrival,
} from '../../contract/schemas/diagnostics.ts';

/** The index of a write that the status request did not list. */
const NOT_REQUESTED = -1;

/** Reconstructs how one write spread through the cluster, from the arrival times that the peers report. */
export class TraceBuilder {
  readonly name: WriteId;
  readonly traced: TracedWrite;
  /**
   * Whether the trace is finished. That is the case if the last status query asked about the write, and every
   * responding peer that hosts the bucket has received it.
   */
  isComplete = false;
  #key: string | undefined;
  #writtenAt: number | undefined;
  /** Until a query has asked about the write, no peer has reported its arrival. */
  #wasEverRequested = false;
  /**
   * When and how the write arrived at each peer that has it, with times converted to the local clock. The
   * value is `null` if the peer has the write but reported no arrival.
   */
  readonly #observations = new Map<string, WriteArrival | null>();
  /** The peers that hold the bucket, or may hold it. The route of a write may include others that have left. */
  #holders = new Set<string>();

  constructor({ bucket, version }: WriteId) {
    this.name = { bucket, version };
    this.traced = { bucket: bucket as BucketName, ...dotFromText(version) };
  }

  /**
   * @param index the position of this write in the status request, or `NOT_REQUESTED`
   * @param silent the peers that did not respond. They still count if they had the write earlier.
   */
  update(responses: readonly PeerResponse[], index: number, silent: readonly ExpectedPeer[] = []): void {
    this.#holders = new Set(silent.map(({ id }) => id));
    let hasReachedAll = true;
    for (const peer of responses) {
      const vector = peer.vectors.get(this.name.bucket);
      // A peer that does not hold the bucket never receives the write.
      if (!vector) continue;
      this.#holders.add(peer.id);
      if (vector.covers(this.traced)) this.addArrival(peer, peer.arrivals[index] ?? null);
      else hasReachedAll = false;
    }
    const wasRequested = index !== NOT_REQUESTED;
    this.#wasEverRequested ||= wasRequested;
    this.isComplete = wasRequested && hasReachedAll;
  }

  /**
   * Keeps the first arrival record that a peer reports for this write, because the peer may later drop that
   * record from its provenance log.
   */
  addArrival({ id, clockOffsetMs }: PeerResponse, observation: WriteArrival | null): void {
    this.#key ??= observation?.key;
    if (this.#observations.get(id)) return;
    if (observation && !observation.from) this.#writtenAt = observation.at;
    const inLocalTime = observation ? { ...observation, at: observation.at - clockOffsetMs } : null;
    this.#observations.set(id, inLocalTime);
  }

  get trace(): Trace {
    const arrivals = this.#arrivals();
    return { ...this.#summarize(arrivals), arrivals };
  }

  get propagation(): Propagation {
    return this.#summarize(this.#arrivals());
  }

  #summarize(arrivals: readonly TracedArrival[]): Propagation {
    const [by = null] = this.#findWriter() ?? [];
    const unrecordedAt = arrivals.filter(({ via }) => via === null).map(({ peer }) => peer);
    return {
      ...this.name,
      key: this.#key ?? null,
      by,
      ...(this.#writtenAt !== undefined && { writtenAt: this.#writtenAt }),
      replicas: arrivals.length,
      ...(this.#wasEverRequested && unrecordedAt.length > 0 && { unrecordedAt }),
      ms: arrivals.at(-1)?.ms ?? null,
    };
  }

  /** Only the peer that made the write reports an arrival without a sender. */
  #findWriter(): [peer: string, observation: WriteArrival | null] | undefined {
    return [...this.#observations].find(([, observation]) => observation && !observation.from);
  }

  #arrivals(): TracedArrival[] {
    const [, atWriter] = this.#findWriter() ?? [];
    const writtenAt = atWriter?.at;
    const found = new Map<string, TracedArrival>();
    const resolveArrival = (peer: string): TracedArrival => {
      const unknown = { peer, from: null, via: null, hops: null, ms: null };
      const observation = this.#observations.get(peer);
      if (!observation) return unknown;
      const resolved = found.get(peer);
      if (resolved) return resolved;
      // Store a placeholder first, to stop the recursion if the senders form a cycle. A cycle occurs if peer
      // A sends a write to peer B, loses the write, and then receives it again from B.
      found.set(peer, unknown);
      const parent = observation.from && resolveArrival(observation.from.peer);
      const arrival: TracedArrival = {
        peer,
        from: parent?.peer ?? null,
        via: observation.from?.via ?? 'written',
        hops: countHops(parent),
        // Clock skew can make a peer appear to receive the write before its sender did, so clamp the time.
        ms: writtenAt === undefined ? null : Math.max(observation.at - writtenAt, parent?.ms ?? 0),
      };
      found.set(peer, arrival);
      return arrival;
    };
    const reached = [...this.#observations.keys()].filter((peer) => this.#holders.has(peer));
    return reached.map(resolveArrival).sort(compareArrivals);
  }
}

/** Returns `null` if the path from the writer to the sender is unknown. */
function countHops(sender: TracedArrival | undefined): number | null {
  if (!sender) return 0;
  return sender.hops === null ? null : sender.hops + 1;
}

/** Sorts by time, with unknown times last, and then by hops. */
function compareArrivals(a: TracedArrival, b: TracedArrival): number {
  if (a.ms !== b.ms) return (a.ms ?? Infinity) - (b.ms ?? Infinity);
  return (a.hops ?? 0) - (b.hops ?? 0);
}

/** The maximum number of new writes that one status query selects for tracing and includes in its result. */
const MAX_LATEST = 8;
/**
 * The maximum number of older writes that remain traced because they are still missing from some peer.
 * Ignoring these slow writes would make the reported delays too low.
 */
const MAX_STRAGGLERS = 24;

/**
 * The maximum age, in milliseconds, of a sampled write whose convergence time is measured. An older write is
 * still shown, but is not measured. A peer may have joined long after such a write, which would distort the
 * result.
 */
const RECENT_MS = 10_000;

export const toWriteKey = ({ bucket, version }: WriteId): string => `${bucket} ${version}`;

/**
 * Chooses which writes to trace while clients are running status queries. At a low write rate, all writes are
 * traced.
 */
export class TraceSampler {
  /** The traces of the most recently sampled writes, newest first. */
  latest: readonly TraceBuilder[] = [];
  #stragglers: readonly TraceBuilder[] = [];
  /** The recent writes that each peer reported in the previous query. */
  #reported = new Map<string, ReadonlySet<string>>();
  /** The time of each sampled write, on the local wall clock. */
  readonly #writtenAt = new WeakMap<TraceBuilder, number>();
  /**
   * The sampled writes whose convergence time is not known yet. `lackedMs` is how old the write was when a
   * status query last found it missing from some peer.
   */
  readonly #untimed = new WeakMap<TraceBuilder, { lackedMs?: number }>();

  get builders(): TraceBuilder[] {
    return [...this.latest, ...this.#stragglers];
  }

  /**
   * Samples new writes.
   * @param now wall clock time in milliseconds
   * @returns the convergence times, in milliseconds, of the writes that reached all peers since the last
   *   query
   */
  update(responses: readonly PeerResponse[], now: number): number[] {
    const delays = this.builders.flatMap((builder) => this.#measureConvergence(builder, now) ?? []);
    const all = [...this.#findNewWrites(responses, now), ...this.builders];
    // After the clock was set back, earlier writes must not stay ahead of the next ones.
    for (const builder of all) this.#writtenAt.set(builder, Math.min(now, this.#getWrittenAt(builder)));
    // A peer that responds again reports old writes.
    all.sort((a, b) => this.#getWrittenAt(b) - this.#getWrittenAt(a));
    this.latest = all.slice(0, MAX_LATEST);
    this.#stragglers = all
      .slice(MAX_LATEST)
      .filter(({ isComplete }) => !isComplete)
      .slice(-MAX_STRAGGLERS);
    return delays;
  }

  #getWrittenAt(builder: TraceBuilder): number {
    return this.#writtenAt.get(builder) ?? 0;
  }

  /**
   * Returns the convergence time of a write once it has reached all peers.
   *
   * A peer reports no arrival time if the write was superseded before it arrived. Such writes tend to be
   * slow, so ignoring them would bias the result. For these writes, the function returns `lackedMs`: the age
   * of the write when it was last found missing from some peer.
   */
  #measureConvergence(builder: TraceBuilder, now: number): number | undefined {
    const timing = this.#untimed.get(builder);
    if (!timing) return undefined;
    if (!builder.isComplete) {
      timing.lackedMs = now - this.#getWrittenAt(builder);
      return undefined;
    }
    this.#untimed.delete(builder);
    const { replicas, ms } = builder.propagation;
    if (replicas <= 1) return undefined;
    return ms ?? timing.lackedMs;
  }

  #findNewWrites(responses: readonly PeerResponse[], now: number): TraceBuilder[] {
    const followed = new Set(this.builders.map(({ name }) => toWriteKey(name)));
    const isNew = (peer: PeerResponse, write: WriteId): boolean => {
      const key = toWriteKey(write);
      const wasReported = this.#reported.get(peer.id)?.has(key);
      return !wasReported && !followed.has(key);
    };
    const newWrites = responses.flatMap((peer) =>
      peer.status.writes
        .filter((write) => isNew(peer, write))
        .map((write) => ({ peer, write, at: write.at - peer.clockOffsetMs })),
    );
    this.#reported = new Map(responses.map(({ id, status }) => [id, new Set(status.writes.map(toWriteKey))]));
    return newWrites
      .sort((a, b) => b.at - a.at)
      .slice(0, MAX_LATEST)
      .map(({ peer, write, at }) => {
        const builder = new TraceBuilder(write);
        this.#writtenAt.set(builder, at);
        if (now - at <= RECENT_MS) this.#untimed.set(builder, {});
        builder.addArrival(peer, write);
        builder.update(responses, NOT_REQUESTED);
        return builder;
      });
  }
}
