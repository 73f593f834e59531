import type { Variant } from './bench-peer.ts';

/** The name of each variant in reports, in the order of the first round. */
export const SYSTEM_NAMES: Readonly<Record<Variant, string>> = {
  before: 'before',
  fsync: 'Rumeur',
  redis: 'Redis',
  'redis-auto': 'Redis, auto-pipelined',
  'redis-everysec': 'Redis, everysec',
  'redis-tuned': 'Redis, tuned',
  bare: 'bare Socket.IO',
  none: 'no database',
  plain: 'plain peer',
  buffered: 'Rumeur, buffered',
  memory: 'Rumeur, in memory',
  nats: 'NATS KV',
  etcd: 'etcd',
};

export const VARIANTS = Object.keys(SYSTEM_NAMES) as readonly Variant[];

/** What each system promises when it acknowledges a write, as the benchmark configures it. */
export const ACKNOWLEDGEMENTS: Readonly<Partial<Record<Variant, string>>> = {
  fsync: 'The writing peer has flushed it to disk (`acks: 1`). In a leader bucket, two of three peers have.',
  redis: 'The primary has flushed it to disk (`appendfsync always`). The replicas may not have it.',
  'redis-everysec': 'The primary has applied it. A power loss can lose about a second of writes.',
  nats: 'Two of three servers have written it to a file. They have not flushed it.',
  etcd: 'Two of three members have flushed it to disk.',
};
