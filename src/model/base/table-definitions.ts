/**
 * The limited tables of a peer. The kind of a table says what it means when the table is almost full:
 *
 * - A `capacity` fills slowly, and the peer refuses something at its limit. The operator gets a warning.
 * - A `queue` holds work in progress. A burst may fill it, so only an alert rule with a duration watches it.
 * - A `cache` makes room by itself, and is often full in a healthy peer. Nothing warns.
 */
export type TableKind = 'capacity' | 'queue' | 'cache';

/** A capacity causes a warning from this usage on. docs/monitoring/alerts.yml has the same number. */
export const WARNING_USAGE = 0.7;

interface CapacityDefinition {
  /** Completes the phrase "the limit on". */
  readonly subject: string;
  readonly remedy: string;
}

const EVICT_LOST_MEMBERS = 'remove the members that will not return, with `decommission <id>`';

export const CAPACITIES = {
  addresses: {
    subject: 'peer addresses',
    remedy: 'remove the peers that are gone with `decommission <id>`',
  },
  clients: {
    subject: 'connected clients',
    remedy: 'raise `limits.clients`, or connect each client to only one peer',
  },
  durable_consumers: {
    subject: 'the durable consumers of one bucket',
    remedy: 'release each unused consumer: call `retainChanges` with its name and `ttlMs: 0`',
  },
  ephemeral_hosts: {
    subject: 'peers that host ephemeral keys',
    remedy: 'write ephemeral keys through fewer peers',
  },
  ephemeral_keys: {
    subject: 'ephemeral keys',
    remedy: 'spread the clients over more peers, or store several items in one value',
  },
  held_buckets: {
    subject: 'the buckets and shards of one peer',
    remedy: 'delete a bucket, or move one to other peers with `bucket update <name> --on <selector>`',
  },
  idempotency_bytes: {
    subject: 'idempotency records',
    remedy: 'send fewer idempotency keys, or raise `limits.idempotencyBytes` and the heap size',
  },
  invalidation_entries: {
    subject: 'the calls of `clear` and `invalidate` that one bucket keeps for absent members',
    remedy: EVICT_LOST_MEMBERS,
  },
  jwt_connections: {
    subject: 'the connections of all clients with a JWT',
    remedy: 'raise `limits.clients`, or connect each client to only one peer',
  },
  jwt_watches: {
    subject: 'the watches of all clients with a JWT',
    remedy: 'spread the clients over more peers, or raise `limits.token.watches`',
  },
  locks: {
    subject: 'the held locks of one bucket',
    remedy: 'release locks sooner, or spread them over more leader buckets',
  },
  member_intervals: { subject: 'the version vectors of all members', remedy: EVICT_LOST_MEMBERS },
  members: {
    subject: 'members',
    remedy: 'lower `gossip.evictAfterMs`, so that the records of departed members expire sooner',
  },
  permanent_peers: {
    subject: 'the permanent peers that this cluster has ever admitted',
    remedy:
      'run peers that are often replaced as temporary peers; to start the count again, rebuild the cluster from a backup without keys',
  },
  pulled_feeds: {
    subject: 'watches of shards, and of buckets on other peers',
    remedy: 'share one watch among several readers, or spread the clients over more peers',
  },
  runtime_buckets: {
    subject: 'run-time buckets and shards',
    remedy: 'delete the unused buckets, and give new buckets fewer shards',
  },
  snapshots: { subject: 'open snapshots', remedy: 'close each snapshot after reading it' },
  subscriptions: {
    subject: 'topic subscriptions',
    remedy: 'end the unused subscriptions, or spread the clients over more peers',
  },
  token_connections: {
    subject: 'the connections of one token',
    remedy: 'give each application its own token, or raise `limits.token.connections`',
  },
  token_watches: {
    subject: 'the watches of one token',
    remedy: 'give each application its own token, or raise `limits.token.watches`',
  },
  tokens: {
    subject: 'valid tokens',
    remedy: 'revoke the unused tokens',
  },
  watches: {
    subject: 'watches and feeds',
    remedy: 'end the unused watches, or spread the clients over more peers',
  },
  vector_intervals: {
    subject: 'the version vectors of all buckets of this peer',
    remedy: 'delete buckets, or place some of them on other peers',
  },
  writers: {
    subject: 'the writer ids of one bucket',
    remedy:
      'stop peers cleanly, because each crash uses up an id; then export the bucket, and import it into a new one',
  },
} satisfies Record<string, CapacityDefinition>;

const QUEUES = [
  'ack_requests',
  'backup_downloads',
  'client_backlog_bytes',
  'http_body_bytes',
  'jwt_checks',
  'jwt_held_bytes',
  'jwt_requests',
  'lagged_calls',
  'leader_reads',
  'leader_request_bytes',
  'leader_requests',
  'link_backlog_bytes',
  'link_inbox_bytes',
  'local_waits',
  'pending_write_bytes',
  'pending_writes',
  'quorum_waits',
  'session_waits',
  'transaction_bytes',
  'transactions',
  'verifications',
  'visible_waits',
] as const;

type CacheName =
  | 'client_addresses'
  | 'collected_tombstones'
  | 'connections'
  | 'feed_listings'
  | 'history_arrivals'
  | 'history_keys'
  | 'invalidation_rules_bytes'
  | 'jwt_cache'
  | 'jwt_subjects'
  // A full mesh may use most links. A peer that runs out of them changes to a partial view.
  | 'links'
  | 'login_links'
  | 'logins'
  | 'message_senders'
  | 'parsed_set_bytes'
  | 'pooled_writer_ids'
  | 'starting_watches'
  | 'suspicions'
  | 'tag_index_bytes'
  | 'value_cache_bytes';

type CapacityName = keyof typeof CAPACITIES;
export type TableName = CapacityName | (typeof QUEUES)[number] | CacheName;

export const isCapacity = (name: string): name is CapacityName => Object.hasOwn(CAPACITIES, name);

export function getTableKind(name: string): TableKind {
  if (isCapacity(name)) return 'capacity';
  return QUEUES.some((queue) => queue === name) ? 'queue' : 'cache';
}
