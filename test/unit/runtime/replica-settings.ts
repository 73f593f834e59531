import { parseConfig } from '../../../src/config/config.ts';

const { gossip, buckets, cluster, leader } = parseConfig({ port: 0 });

/** The settings of a durable replica that dials no peer. */
export const REPLICA_SETTINGS = {
  ...gossip,
  lazyPushIntervalMs: 1_000,
  name: 'a',
  version: '0',
  url: null,
  cluster: cluster.name,
  buckets,
  leader,
  peers: [],
  links: 1,
  addresses: 1,
  deltaChunkBytes: 1024,
  idempotencyBytes: 2 ** 20,
  durable: true,
};
