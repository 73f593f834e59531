import type { Heard } from './peer-response.js';
import { Trail } from './trace-builder.js';
import type { WriteId } from '../../contract/types/diagnostics.js';

/** New writes that are taken up in one status query; as many are shown. */
const LATEST = 8;
/** Older ones that are followed until all have them: without the slow ones delays would look too short. */
const STRAGGLERS = 24;

/** A write that is older when it is taken up is shown, and not timed: its last peer may have joined long after it. Milliseconds. */
const RECENT_MS = 10_000;

export const idOf = ({ bucket, version }: WriteId): string => `${bucket} ${version}`;

/** The writes that are followed while somebody looks: all of them where there are few. */
export class Sample {
  /** The last first. */
  latest: readonly Trail[] = [];
  #stragglers: readonly Trail[] = [];
  /** What each peer told of its own writes last. */
  #told = new Map<string, ReadonlySet<string>>();
  /** Of those that are to be timed: when each was made, and how old it was when somebody last lacked it. */
  readonly #untimed = new WeakMap<Trail, { readonly at: number; lackedMs?: number }>();

  get trails(): Trail[] {
    return [...this.latest, ...this.#stragglers];
  }

  /** Takes up new writes. @param now by the wall clock. @returns how long those took that are everywhere since the last status query, milliseconds */
  renew(heard: readonly Heard[], now: number): number[] {
    const delays = this.trails.flatMap((trail) => this.#time(trail, now) ?? []);
    const all = [...this.#news(heard, now), ...this.trails];
    this.latest = all.slice(0, LATEST);
    this.#stragglers = all
      .slice(LATEST)
      .filter(({ isComplete }) => !isComplete)
      .slice(-STRAGGLERS);
    return delays;
  }

  /** A write that is replaced before it gets somewhere has no time there, and those are the slow ones: it counts for as long as it was missed. */
  #time(trail: Trail, now: number): number | undefined {
    const watch = this.#untimed.get(trail);
    if (watch && !trail.isComplete) watch.lackedMs = now - watch.at;
    if (!watch || !trail.isComplete) return undefined;
    this.#untimed.delete(trail);
    const { replicas, ms } = trail.reach;
    return replicas > 1 ? (ms ?? watch.lackedMs) : undefined;
  }

  #news(heard: readonly Heard[], now: number): Trail[] {
    const followed = new Set(this.trails.map(({ name }) => idOf(name)));
    const news = heard.flatMap((peer) =>
      peer.status.writes
        .filter((write) => !followed.has(idOf(write)) && this.#told.get(peer.id)?.has(idOf(write)) !== true)
        .map((write) => ({ peer, write, at: write.at - peer.lead })),
    );
    this.#told = new Map(heard.map(({ id, status }) => [id, new Set(status.writes.map(idOf))]));
    return news
      .sort((a, b) => b.at - a.at)
      .slice(0, LATEST)
      .map(({ peer, write, at }) => {
        const trail = new Trail(write);
        if (now - at <= RECENT_MS) this.#untimed.set(trail, { at });
        trail.saw(peer, write);
        trail.follow(heard, -1);
        return trail;
      });
  }
}
