import { LAG_THRESHOLD_MS, MAX_LISTED_PEERS } from '../../contract/limits.ts';
import type {
  LatencySummary,
  MetricsSample,
  RecentMetrics,
  ClusterPeer,
} from '../../contract/schemas/diagnostics.ts';
import type { StatusSnapshot } from '../../reporting/snapshot/status-snapshot.ts';
import type { CallMetrics } from './call-recorder.ts';

export const SAMPLE_INTERVAL_MS = 2_000;
const MAX_SAMPLES = 300;

type LagFields = Pick<MetricsSample, 'behind' | 'unreachable'>;
type RatioFields = Pick<MetricsSample, 'redundancy' | 'valueCacheHitRate' | 'callsPerPacket'>;

/** Keeps the last ten minutes of metric samples in a buffer of fixed size. */
export class MetricsRecorder {
  readonly #ring: { readonly point: MetricsSample; readonly convergenceLatency: readonly number[] }[] = [];
  #writes = 0;
  #replicationLatency: number[] = [];
  #convergenceLatency: number[] = [];
  #clusterLag: LagFields | undefined;
  #before: { readonly now: number; readonly counters: StatusSnapshot['counters'] };

  /** @param now monotonic time in milliseconds */
  constructor(now: number) {
    this.#before = { now, counters: {} };
  }

  get writesPerSecond(): number {
    return this.#ring.at(-1)?.point.writesPerSecond ?? 0;
  }

  /**
   * @param delayMs the replication delay. It is `undefined` for most writes, because only a sample is timed.
   */
  addWrites(count: number, delayMs: number | undefined): void {
    this.#writes += count;
    if (delayMs !== undefined) this.#replicationLatency.push(delayMs);
  }

  /**
   * Records the lag from a status query, which is more accurate than the local estimate.
   * @param delays the convergence times of writes that have reached all peers, in milliseconds
   */
  addClusterStatus(peers: readonly ClusterPeer[], delays: readonly number[]): void {
    this.#convergenceLatency.push(...delays);
    const behind = peers
      .filter(({ behindMs }) => behindMs >= LAG_THRESHOLD_MS)
      .map((peer) => [peer.name, sumCounts(Object.values(peer.lag))] as const);
    this.#clusterLag = {
      behind: { ...this.#clusterLag?.behind, ...Object.fromEntries(behind) },
      unreachable: peers.filter(({ status }) => !status).map(({ name }) => name),
    };
  }

  /** Ends the current interval and stores its sample. */
  endInterval(
    snapshot: Pick<StatusSnapshot, 'activity' | 'clock' | 'counters' | 'load' | 'resources' | 'unreachable'>,
    measured: CallMetrics & Pick<MetricsSample, 'blockedMs'>,
    now: number,
  ): void {
    const { load } = snapshot;
    const refusals = sumCounts(snapshot.activity.refusals.values());
    const counters: StatusSnapshot['counters'] = { ...snapshot.counters, refusals };
    const before = this.#before;
    const getIncrease = (name: string): number => (counters[name] ?? 0) - (before.counters[name] ?? 0);
    const behind = this.#clusterLag?.behind ?? load.behind;
    const unreachable =
      this.#clusterLag?.unreachable ?? snapshot.unreachable.flatMap(({ name, url }) => name ?? url ?? []);
    const elapsedMs = Math.max(1, now - before.now);
    const toRate = (count: number): number => roundToHundredths((1000 * count) / elapsedMs);
    const point = {
      at: snapshot.clock,
      ...load,
      diskBytes: snapshot.resources.disk?.fileBytes ?? null,
      ...measured,
      refusalsPerSecond: toRate(getIncrease('refusals')),
      writesPerSecond: toRate(this.#writes),
      replicationLatency: summarizeLatency(this.#replicationLatency),
      convergenceLatency: summarizeLatency(this.#convergenceLatency),
      ...computeRatios(getIncrease),
      topicGaps: getIncrease('topicGaps'),
      laggedReads: getIncrease('laggedReads'),
      behind: Object.fromEntries(Object.entries(behind).slice(0, MAX_LISTED_PEERS)),
      unreachable: unreachable.slice(0, MAX_LISTED_PEERS),
    };
    this.#ring.push({ point, convergenceLatency: this.#convergenceLatency });
    if (this.#ring.length > MAX_SAMPLES) this.#ring.shift();
    this.#writes = 0;
    this.#replicationLatency = [];
    this.#convergenceLatency = [];
    this.#clusterLag = undefined;
    this.#before = { now, counters };
  }

  read(): RecentMetrics {
    const convergenceLatency = summarizeLatency(this.#ring.flatMap((sample) => sample.convergenceLatency));
    return {
      intervalMs: SAMPLE_INTERVAL_MS,
      points: this.#ring.map(({ point }) => point),
      convergenceLatency,
    };
  }
}

function computeRatios(getChange: (counter: string) => number): RatioFields {
  const getIncrease = (counter: string): number => {
    const increase = getChange(counter);
    // A counter resets when the replica restarts. Its increase is then unknown.
    return increase < 0 ? NaN : increase;
  };
  const pushes = getIncrease('pushesReceived');
  const hits = getIncrease('valueCacheHits');
  return {
    redundancy: toRatio(pushes, pushes - getIncrease('pushesDuplicate')),
    valueCacheHitRate: toRatio(hits, hits + getIncrease('valueCacheMisses')),
    callsPerPacket: toRatio(getIncrease('pipelinedCalls'), getIncrease('pipelinedPackets')),
  };
}

/** Returns `null` if the divisor is unknown, or is not positive. */
const toRatio = (dividend: number, divisor: number): number | null =>
  divisor > 0 ? roundToHundredths(dividend / divisor) : null;

const sumCounts = (counts: Iterable<number>): number => [...counts].reduce((sum, count) => sum + count, 0);

const roundToHundredths = (number: number): number => Math.round(100 * number) / 100;

function summarizeLatency(times: readonly number[]): LatencySummary | null {
  if (times.length === 0) return null;
  const sorted = Float64Array.from(times).sort();
  const quantile = (share: number): number => sorted[Math.ceil(share * sorted.length) - 1] as number;
  return { count: sorted.length, p50Ms: quantile(0.5), p99Ms: quantile(0.99) };
}
