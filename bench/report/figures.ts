import type { Variant } from '../systems/bench-peer.ts';
import type { RowSpec } from './result-table.ts';
import type { BenchSizes } from '../scenarios/core/scenario.ts';
import { SYSTEM_NAMES } from '../systems/system-names.ts';

/** A measurement of Rumeur with its defaults, and the systems that it is compared with. */
export interface ComparedFigure extends Pick<RowSpec, 'scenario' | 'figure' | 'better'> {
  /** `fillSizes` replaces each name in braces with that size of the run. */
  readonly label: string;
  readonly against: readonly Variant[];
}

const RIVALS = ['redis', 'nats', 'etcd'] as const;
const ALL = ['before', ...RIVALS] as const;
const REDIS = ['before', 'redis'] as const;
const OTHER_REDIS = ['redis-auto', 'redis-everysec'] as const;
const ETCD = ['before', 'etcd'] as const;
const BEFORE = ['before'] as const;

/** Returns a function that defines a figure. Its `path` has the form `<scenario>.<figure>`. */
const define =
  (better: RowSpec['better']) =>
  (path: string, label: string, against: ComparedFigure['against']): ComparedFigure => {
    const [scenario = '', figure = ''] = path.split('.');
    return { scenario, figure, label, better, against };
  };
const rate = define('more');
const cost = define('less');

export const FIGURES: readonly ComparedFigure[] = [
  rate('write.replicated', 'replicated sets/s', [...ALL, ...OTHER_REDIS]),
  cost('write.writerCpu', 'CPU us per set, writer', BEFORE),
  cost('write.receiverCpu', 'CPU us per set, receiver', BEFORE),
  cost('write.bytes', 'wire bytes per set', BEFORE),
  cost('write-ttl.writerCpu', 'CPU us per set with a TTL, writer', BEFORE),
  cost('write-ttl.receiverCpu', 'CPU us per set with a TTL, receiver', BEFORE),
  cost('three-writers.cpu', 'CPU us per set, three writers together', BEFORE),
  cost('overwrite.writerCpu', 'CPU us per overwrite, writer', BEFORE),
  cost('overwrite.receiverCpu', 'CPU us per overwrite, receiver', BEFORE),
  cost('paced.cpu', 'CPU us per visible write at 100 writes/s, three peers together', BEFORE),
  rate('read.gets', 'embedded: gets/s among {readKeys} keys', [...REDIS, 'redis-auto']),
  rate('ycsb.a', 'YCSB A (50% reads), ops/s', RIVALS),
  rate('ycsb.b', 'YCSB B (95% reads), ops/s', RIVALS),
  rate('ycsb.c', 'YCSB C (only reads), ops/s', RIVALS),
  cost('latency.p50', 'idle replication delay, cold, p50 ms', ALL),
  cost('latency.p99', 'idle replication delay, cold, p99 ms', ALL),
  cost('latency.warmP50', 'idle replication delay, warm, p50 ms', ALL),
  cost('latency.warmP99', 'idle replication delay, warm, p99 ms', ALL),
  cost('latency.warmNotified', 'delay without the value, warm, p50 ms', ['redis']),
  cost('latency.warmAcknowledged', 'acknowledgement, warm, p50 ms', ALL),
  cost('catch-up.join', 'join of {keys} keys, ms', REDIS),
  cost('join-ten-writers.join', 'join of {keys} keys from 10 writers, ms', BEFORE),
  cost('catch-up.rejoin', 'restart and rejoin, ms', REDIS),
  cost('catch-up.rejoinFromLaunch', 'restart and rejoin with process start, ms', REDIS),
  cost('catch-up.joinBytes', 'join of {keys} keys, bytes', BEFORE),
  cost('catch-up.rejoinBytes', 'restart and rejoin, bytes', BEFORE),
  cost('catch-up.memory', 'resident bytes per key, {keys} keys', REDIS),
  cost('read.memory', 'resident bytes per key, {readKeys} keys', REDIS),
  rate('leader.writes1', 'leader writes/s, 1 client', ETCD),
  rate('leader.writes16', 'leader writes/s, 16 clients', ETCD),
  rate('leader.writes256', 'leader writes/s, 256 clients', ETCD),
  rate('leader.reads1', 'linearizable reads/s, 1 client', ETCD),
  rate('leader.reads64', 'linearizable reads/s, 64 clients', ETCD),
  cost('guest.delayP99', 'event loop delay in a join of {keys} keys, p99 ms', BEFORE),
  cost('guest.delayMax', 'event loop delay in a join of {keys} keys, longest ms', BEFORE),
  cost('guest.firstFeed', 'first feed of 11 keys among {keys}, ms', BEFORE),
  cost('guest.feed', 'later feed of 11 keys among {keys}, ms', BEFORE),
  cost('idle.cpu', 'CPU of 20 idle leader buckets, % of a core', BEFORE),
];

/** Returns the row that compares Rumeur with one system on one figure. */
export function toRow(compared: ComparedFigure, against: Variant): RowSpec {
  const { scenario, figure, better } = compared;
  const label = `${compared.label}, to ${SYSTEM_NAMES[against]}`;
  return { scenario, figure, better, variant: 'fsync', against, label };
}

export const COMPARED_ROWS: readonly RowSpec[] = FIGURES.flatMap((figure) =>
  figure.against.map((against) => toRow(figure, against)),
);

/** Replaces each name in braces with that size, so that a label is true for a small run too. */
export const fillSizes = (label: string, sizes: BenchSizes): string =>
  label.replaceAll(/\{(\w+)\}/g, (_, name: keyof BenchSizes) => sizes[name].toLocaleString('en-US'));
