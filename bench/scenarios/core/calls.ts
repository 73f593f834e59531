/** Measures the calls that applications make, embedded and through each kind of client. */
import type { CreateBucketOptions } from '../../../src/index.ts';
import { BenchCluster } from '../../harness/bench-cluster.ts';
import type { ChildPeer } from '../../harness/child-peer.ts';
import { CALL_PREFIX } from '../../harness/repeat-call.ts';
import { measureRates, type Rates, toMetrics } from '../../harness/warm-up.ts';
import { isRival } from '../../systems/servers/rivals.ts';
import { CALL_ROWS, type CallRow, formatCallRow, LEADER_CALL_ROWS, SHAPE_ROWS } from './call-rows.ts';
import { type BenchScenario, type BenchSizes, CLUSTER_SIZE, IN_FLIGHT, runInterleaved } from './scenario.ts';

const MAX_KEYS = 10_000;
const LARGE_VALUE_KEYS = 200;
/** The length of a measurement, as a share of `durationMs`. */
const MEASURED_SHARE = 0.5;
const COUNTER_BUCKET = 'counters';
const CONFIG = { buckets: { [COUNTER_BUCKET]: { policy: 'counter' } } } as const;
const SHARDED_BUCKET = 'sharded';
const GOSSIP_BUCKETS = ['default', COUNTER_BUCKET, SHARDED_BUCKET];
const CREATED_BUCKETS: Partial<Record<CallRow['access'], { name: string; options: CreateBucketOptions }>> = {
  '16 shards': { name: SHARDED_BUCKET, options: { shards: 16, replicas: CLUSTER_SIZE } },
  'leader bucket': { name: 'strong', options: { policy: 'leader' } },
};

/** Measures rows on one cluster. It creates each client and bucket when the first row needs it. */
class CallRunner {
  readonly #cluster: BenchCluster;
  readonly #count: number;
  readonly #durationMs: number;
  readonly #buckets = new Set<string>();
  readonly #rivalRates = new Map<string, Rates>();
  #singleClient: ChildPeer | undefined;
  #clusterClient: ChildPeer | undefined;

  constructor(cluster: BenchCluster, { records, durationMs }: BenchSizes) {
    this.#cluster = cluster;
    this.#count = Math.min(records, MAX_KEYS);
    this.#durationMs = durationMs;
  }

  async loadKeys(): Promise<void> {
    await this.#cluster.at(0).call('load', { prefix: CALL_PREFIX, from: 0, count: this.#count });
    await this.#cluster.waitForKeys(this.#count);
  }

  async measure(row: CallRow): Promise<Rates> {
    if (isRival(this.#cluster.variant)) return this.#measureRival(row);
    const caller = await this.#findCaller(row);
    const bucket = await this.#findBucket(row, caller);
    return this.#time(caller, { ...row, bucket });
  }

  /** A rival has one kind of access, so the rows that differ only in that share a measurement. */
  async #measureRival(row: CallRow): Promise<Rates> {
    const id = formatCallRow({ ...row, access: 'one URL' });
    let rates = this.#rivalRates.get(id);
    rates ??= await this.#time(this.#cluster.at(0), row);
    this.#rivalRates.set(id, rates);
    return rates;
  }

  async #time(caller: ChildPeer, row: CallRow & { bucket?: string }): Promise<Rates> {
    const load = { ...row, count: row.value ? LARGE_VALUE_KEYS : this.#count };
    if (row.value) await caller.call('fillKeys', load);
    const run = (durationMs: number): Promise<number> => caller.call('repeatCall', { ...load, durationMs });
    return measureRates(run, MEASURED_SHARE * this.#durationMs);
  }

  async #findCaller({ access }: CallRow): Promise<ChildPeer> {
    const cluster = this.#cluster;
    if (access === 'embedded') return cluster.at(0);
    if (access === 'one URL') {
      this.#singleClient ??= await cluster.addClient(cluster.urls[0] ?? '');
      return this.#singleClient;
    }
    this.#clusterClient ??= await cluster.addClient(cluster.urls);
    return this.#clusterClient;
  }

  async #findBucket({ access, call }: CallRow, caller: ChildPeer): Promise<string> {
    if (call === 'incr') return COUNTER_BUCKET;
    const bucket = CREATED_BUCKETS[access];
    if (!bucket) return 'default';
    if (this.#buckets.has(bucket.name)) return bucket.name;
    this.#buckets.add(bucket.name);
    await this.#cluster.at(0).call('createBucket', { ...bucket, copies: CLUSTER_SIZE });
    await caller.call('fillKeys', { bucket: bucket.name, count: this.#count, inFlight: IN_FLIGHT });
    return bucket.name;
  }
}

const defineScenario = (name: string, rows: readonly CallRow[]): BenchScenario =>
  runInterleaved(name, (options, sizes, { figures, progress }) =>
    BenchCluster.with(
      { ...options, config: CONFIG, asynchronousBuckets: GOSSIP_BUCKETS },
      CLUSTER_SIZE,
      async (cluster) => {
        const runner = new CallRunner(cluster, sizes);
        await runner.loadKeys();
        const rates: Record<string, number> = {};
        for (const row of rows) {
          const figure = formatCallRow(row);
          if (!figures.includes(figure)) continue;
          progress(figure);
          Object.assign(rates, toMetrics(figure, await runner.measure(row)));
        }
        return rates;
      },
    ),
  );

export const calls = defineScenario('calls', CALL_ROWS);
export const leaderCalls = defineScenario('leader-calls', LEADER_CALL_ROWS);
export const shapes = defineScenario('shapes', SHAPE_ROWS);
