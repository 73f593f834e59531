import type {
  LatencySummary,
  MetricsSample,
  RecentMetrics,
  ClusterPeer,
} from '../../contract/types/diagnostics.js';

export const EVERY_MS = 2_000;
const POINTS = 300;
/** Peers that one point or report names as behind, and as away. */
export const MOST_NAMED = 16;
/** A write that takes less is on its way, and nobody is behind for it, milliseconds. */
export const BEHIND_MS = 1_000;

type Troubles = Pick<MetricsSample, 'behind' | 'unreachable'>;

/** How a peer is at the end of a point. */
export interface Reading extends Troubles, Pick<MetricsSample, 'at' | 'links' | 'memoryBytes' | 'diskBytes'> {
  /** Counted since some moment: writes that have come, and those of them that were here already. */
  readonly received: number;
  readonly duplicates: number;
}

/** The last ten minutes of a peer, in room that does not grow. */
export class Recorder {
  readonly #ring: { readonly point: MetricsSample; readonly convergenceLatency: readonly number[] }[] = [];
  #writes = 0;
  #replicationLatency: number[] = [];
  #convergenceLatency: number[] = [];
  #surveyed: Troubles | undefined;
  #before: { readonly now: number; readonly received: number; readonly duplicates: number };

  /** @param now on the monotonic clock */
  constructor(now: number) {
    this.#before = { now, received: 0, duplicates: 0 };
  }

  get writesPerSecond(): number {
    return this.#ring.at(-1)?.point.writesPerSecond ?? 0;
  }

  /** @param delayMs from its writer, of the few that are timed */
  changed(delayMs: number | undefined): void {
    this.#writes++;
    if (delayMs !== undefined) this.#replicationLatency.push(delayMs);
  }

  /** A status query knows more than this peer alone. @param delays of writes that have reached everybody */
  surveyed(peers: readonly ClusterPeer[], delays: readonly number[]): void {
    this.#convergenceLatency.push(...delays);
    const behind = peers
      .filter(({ behindMs }) => behindMs >= BEHIND_MS)
      .map(({ name, lag }) => [name, Object.values(lag).reduce((sum, count) => sum + count, 0)] as const);
    this.#surveyed = {
      behind: { ...this.#surveyed?.behind, ...Object.fromEntries(behind) },
      unreachable: peers.filter(({ status }) => !status).map(({ name }) => name),
    };
  }

  /** Ends a point. */
  close({ received, duplicates, ...reading }: Reading, now: number): void {
    const before = this.#before;
    const { behind, unreachable } = this.#surveyed ?? reading;
    const came = received - before.received;
    const news = came - (duplicates - before.duplicates);
    const point = {
      ...reading,
      writesPerSecond: rounded((1000 * this.#writes) / Math.max(1, now - before.now)),
      replicationLatency: delaysOf(this.#replicationLatency),
      convergenceLatency: delaysOf(this.#convergenceLatency),
      // Counters begin anew with each life of the store.
      redundancy: news > 0 && came >= news ? rounded(came / news) : null,
      behind: Object.fromEntries(Object.entries(behind).slice(0, MOST_NAMED)),
      unreachable: unreachable.slice(0, MOST_NAMED),
    };
    if (this.#ring.push({ point, convergenceLatency: this.#convergenceLatency }) > POINTS) this.#ring.shift();
    [this.#writes, this.#replicationLatency, this.#convergenceLatency, this.#surveyed] = [
      0,
      [],
      [],
      undefined,
    ];
    this.#before = { now, received, duplicates };
  }

  read(): RecentMetrics {
    const convergenceLatency = delaysOf(this.#ring.flatMap((one) => one.convergenceLatency));
    return { intervalMs: EVERY_MS, points: this.#ring.map(({ point }) => point), convergenceLatency };
  }
}

const rounded = (number: number): number => Math.round(100 * number) / 100;

function delaysOf(times: readonly number[]): LatencySummary | null {
  if (times.length === 0) return null;
  const sorted = Float64Array.from(times).sort();
  const within = (share: number): number => sorted[Math.ceil(share * sorted.length) - 1] as number;
  return { count: sorted.length, p50Ms: within(0.5), p99Ms: within(0.99) };
}
