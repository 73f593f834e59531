import type { BucketName } from '../../model/base/ids.js';
import { dotFromText } from '../../model/vector/dot.js';
import type { TracedWrite } from '../../protocol/messages.js';
import type { PeerResponse } from './response-collector.js';
import type {
  Propagation,
  Trace,
  TracedArrival,
  WriteId,
  WriteArrival,
} from '../../contract/schemas/diagnostics.js';

/** Assembles the propagation of one write from the arrivals that the peers report. */
export class TraceBuilder {
  readonly name: WriteId;
  readonly traced: TracedWrite;
  /** All that answer and have the bucket have the write, and were asked how it came. */
  isComplete = false;
  #key: string | undefined;
  /** By holder, with times by our clock; `null`: it has not told. */
  readonly #observations = new Map<string, WriteArrival | null>();

  constructor({ bucket, version }: WriteId) {
    this.name = { bucket, version };
    this.traced = { bucket: bucket as BucketName, ...dotFromText(version) };
  }

  /** @param index of this write among those that were requested; below 0 if it was not */
  update(responses: readonly PeerResponse[], index: number): void {
    this.isComplete = index >= 0;
    for (const peer of responses) {
      const has = peer.vectors.get(this.name.bucket)?.covers(this.traced);
      if (has === true) this.addArrival(peer, peer.arrivals[index] ?? null);
      else if (has === false) this.isComplete = false;
    }
  }

  /** The first word counts: a peer forgets. */
  addArrival({ id, clockOffsetMs }: PeerResponse, observation: WriteArrival | null): void {
    this.#key ??= observation?.key;
    if (!this.#observations.get(id))
      this.#observations.set(id, observation && { ...observation, at: observation.at - clockOffsetMs });
  }

  get trace(): Trace {
    const arrivals = this.#arrivals();
    return { ...this.#summarize(arrivals), arrivals };
  }

  get propagation(): Propagation {
    return this.#summarize(this.#arrivals());
  }

  #summarize(arrivals: readonly TracedArrival[]): Propagation {
    const by = arrivals.find(({ via }) => via === 'written')?.peer ?? null;
    return {
      ...this.name,
      key: this.#key ?? null,
      by,
      replicas: arrivals.length,
      ms: arrivals.at(-1)?.ms ?? null,
    };
  }

  #arrivals(): TracedArrival[] {
    const writtenAt = [...this.#observations.values()].find((one) => one && !one.from)?.at;
    const found = new Map<string, TracedArrival>();
    const resolveArrival = (peer: string): TracedArrival => {
      const unknown = { peer, from: null, via: null, hops: null, ms: null };
      const observation = this.#observations.get(peer);
      if (!observation || found.has(peer)) return found.get(peer) ?? unknown;
      // A peer that has lost a write may have it back from its own child.
      found.set(peer, unknown);
      const parent = observation.from && resolveArrival(observation.from.peer);
      const arrival: TracedArrival = {
        peer,
        from: parent?.peer ?? null,
        via: observation.from?.via ?? 'written',
        hops: !parent ? 0 : parent.hops === null ? null : parent.hops + 1,
        // Whatever the clocks say, nobody had it before who brought it.
        ms: writtenAt === undefined ? null : Math.max(observation.at - writtenAt, parent?.ms ?? 0),
      };
      found.set(peer, arrival);
      return arrival;
    };
    return [...this.#observations.keys()]
      .map(resolveArrival)
      .sort((a, b) => (a.ms ?? Infinity) - (b.ms ?? Infinity) || (a.hops ?? 0) - (b.hops ?? 0));
  }
}

/** New writes that are taken up in one status query; as many are shown. */
const MAX_LATEST = 8;
/** Older ones that are followed until all have them: without the slow ones delays would look too short. */
const MAX_STRAGGLERS = 24;

/** A write that is older when it is taken up is shown, and not timed: its last peer may have joined long after it. Milliseconds. */
const RECENT_MS = 10_000;

export const toWriteKey = ({ bucket, version }: WriteId): string => `${bucket} ${version}`;

/** The writes that are followed while somebody looks: all of them where there are few. */
export class TraceSampler {
  /** The last first. */
  latest: readonly TraceBuilder[] = [];
  #stragglers: readonly TraceBuilder[] = [];
  /** What each peer told of its own writes last. */
  #reported = new Map<string, ReadonlySet<string>>();
  /** Of those that are to be timed: when each was made, and how old it was when somebody last lacked it. */
  readonly #untimed = new WeakMap<TraceBuilder, { readonly at: number; lackedMs?: number }>();

  get builders(): TraceBuilder[] {
    return [...this.latest, ...this.#stragglers];
  }

  /** Takes up new writes. @param now by the wall clock. @returns how long those took that are everywhere since the last status query, milliseconds */
  update(responses: readonly PeerResponse[], now: number): number[] {
    const delays = this.builders.flatMap((builder) => this.#measureConvergence(builder, now) ?? []);
    const all = [...this.#findNewWrites(responses, now), ...this.builders];
    this.latest = all.slice(0, MAX_LATEST);
    this.#stragglers = all
      .slice(MAX_LATEST)
      .filter(({ isComplete }) => !isComplete)
      .slice(-MAX_STRAGGLERS);
    return delays;
  }

  /** A write that is replaced before it gets somewhere has no time there, and those are the slow ones: it counts for as long as it was missed. */
  #measureConvergence(builder: TraceBuilder, now: number): number | undefined {
    const watch = this.#untimed.get(builder);
    if (watch && !builder.isComplete) watch.lackedMs = now - watch.at;
    if (!watch || !builder.isComplete) return undefined;
    this.#untimed.delete(builder);
    const { replicas, ms } = builder.propagation;
    return replicas > 1 ? (ms ?? watch.lackedMs) : undefined;
  }

  #findNewWrites(responses: readonly PeerResponse[], now: number): TraceBuilder[] {
    const followed = new Set(this.builders.map(({ name }) => toWriteKey(name)));
    const newWrites = responses.flatMap((peer) =>
      peer.status.writes
        .filter(
          (write) =>
            !followed.has(toWriteKey(write)) && this.#reported.get(peer.id)?.has(toWriteKey(write)) !== true,
        )
        .map((write) => ({ peer, write, at: write.at - peer.clockOffsetMs })),
    );
    this.#reported = new Map(responses.map(({ id, status }) => [id, new Set(status.writes.map(toWriteKey))]));
    return newWrites
      .sort((a, b) => b.at - a.at)
      .slice(0, MAX_LATEST)
      .map(({ peer, write, at }) => {
        const builder = new TraceBuilder(write);
        if (now - at <= RECENT_MS) this.#untimed.set(builder, { at });
        builder.addArrival(peer, write);
        builder.update(responses, -1);
        return builder;
      });
  }
}
