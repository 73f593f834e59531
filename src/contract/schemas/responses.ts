import * as z from 'zod';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.js';
import type { BucketComparison, DifferentWrite } from '../types/comparison.js';
import type { ExplainedWrite } from '../types/explanation.js';
import type {
  BucketInfo,
  BucketStatus,
  DiskStatus,
  PeerInfo,
  PeerSync,
  Status,
  SyncCheck,
} from '../types/status.js';
import type { RowChange } from '../types/events.js';
import type { LatencyStats } from '../types/latency.js';
import { code, count, id, leadership, policy, replacedMembers, role, writeError } from './shared.js';
import { MEMORY_STATES } from '../../model/memory-state.js';

/* What is answered, as schemas: for the descriptions of the API, and for tests of what a peer answers. `satisfies` keeps them in step with the types. */

export const value = z.unknown().describe('any JSON');
/** A value, or how many bytes it has where it is none that JSON can tell. */
export const held = { value: value.optional(), bytes: count.exactOptional() };
const state = z.enum(['connected', 'connecting', 'suspect', 'down', 'alive']);
export const written = {
  version: z.string().describe('the identity of the write'),
  timestamp: z.string().describe('its hybrid logical clock, 16 hex digits'),
};
const key = z.string();
const tags = z.array(z.string()).exactOptional();
export const row = z.strictObject({
  key,
  ...held,
  ...written,
  siblings: count.exactOptional(),
  expiresAt: z.number().exactOptional(),
  tags,
});
const omitted = count.exactOptional().describe('instead of a value beyond `maxValueBytes`: its bytes');
export const listedRow = row.extend({
  by: z.string().exactOptional().describe('the name of the peer that wrote it, where that is known'),
  omitted,
});
export const siblings = z.strictObject({ key, values: z.array(z.strictObject({ ...held, ...written })) });

export const bucketInfo = z.strictObject({
  policy,
  keys: count,
  conflicts: count.exactOptional().describe('keys with several values'),
}) satisfies z.ZodType<BucketInfo>;

export const peerInfo = z.strictObject({
  url: z.string().nullable(),
  id: id.nullable(),
  name: z.string().nullable(),
  state,
  rttMs: z.number().nullable(),
  direction: z.enum(['in', 'out']).nullable(),
  discoveredVia: z.enum(['config', 'added', 'gossip', 'inbound']),
  lastError: z.string().exactOptional(),
  fingerprint: z.string().exactOptional(),
}) satisfies z.ZodType<PeerInfo>;

const bucketStatus = z.strictObject({
  ...bucketInfo.shape,
  tombstones: count,
  gcBlockedBy: z.array(z.strictObject({ peer: id, name: z.string(), since: z.number() })),
  gcWatermark: z.record(z.string(), z.string()).exactOptional(),
  leadership: leadership.exactOptional(),
  writeError: writeError.exactOptional(),
  hash: z.string(),
  vector: z.record(z.string(), z.string()),
  writers: z.strictObject({ count, hash: z.string() }).exactOptional(),
  inSync: z.boolean(),
}) satisfies z.ZodType<BucketStatus>;

const lag = z.strictObject({ behind: count, ahead: count, since: z.number().nullable() });

const peerSync = z.strictObject({
  id,
  url: z.string().nullable(),
  name: z.string().nullable(),
  state,
  behind: count,
  ahead: count,
  buckets: z.record(z.string(), lag),
  refused: z.record(z.string(), z.string()).exactOptional(),
  unconfirmed: count.exactOptional(),
  asOf: z.strictObject({ at: z.number(), by: z.enum(['link', 'announcement']) }).exactOptional(),
  received: z.strictObject({ push: count, delta: count, repair: count }).exactOptional(),
  traffic: z
    .strictObject({
      pushesSent: count,
      pushesReceived: count,
      deltasSent: count,
      deltasReceived: count,
      rounds: count,
    })
    .exactOptional(),
}) satisfies z.ZodType<PeerSync>;

const disk = z.strictObject({
  state: z.enum(['ok', 'full', 'failed']),
  code: code.exactOptional(),
  message: z.string().exactOptional(),
  since: z.number().exactOptional(),
  fileBytes: z.number(),
  liveBytes: z.number(),
  freeBytes: z.number(),
  salvaged: z.strictObject({ restored: count, unreadable: count }).exactOptional(),
}) satisfies z.ZodType<DiskStatus>;

const times = {
  count,
  p50Ms: z.number().nullable(),
  p95Ms: z.number().nullable(),
  p99Ms: z.number().nullable(),
};

const latency = z.strictObject({
  writes: z.strictObject({ ...times, successRate: z.number().min(0).max(1) }).exactOptional(),
  replication: z.strictObject(times).exactOptional(),
}) satisfies z.ZodType<LatencyStats>;

export const status = z.strictObject({
  id,
  name: z.string(),
  url: z.string(),
  version: z.string(),
  cluster: z.string(),
  fingerprint: z.string().exactOptional(),
  certificateExpiresAt: z.number().exactOptional(),
  insecure: z.literal(true).exactOptional(),
  uptimeMs: z.number(),
  storage: z.string(),
  durability: z.string(),
  readOnly: z.boolean(),
  failure: z.strictObject({ code, message: z.string(), since: z.number() }).exactOptional(),
  disk: disk.exactOptional(),
  memory: z
    .strictObject({
      state: z.enum(MEMORY_STATES),
      usedBytes: z.number(),
      limitBytes: z.number(),
      indexBytes: z.number(),
    })
    .exactOptional(),
  buckets: z.record(z.string(), bucketStatus),
  peers: z.array(peerSync),
  replacedMembers: replacedMembers.exactOptional(),
  unreachedSeeds: z.array(z.strictObject({ url: z.string(), state })).exactOptional(),
  activeView: z.strictObject({ min: count, max: count }).exactOptional(),
  inSync: z.boolean(),
  deferredUntil: z.record(z.string(), z.number()).exactOptional(),
  latency,
  counters: z.record(z.string(), z.number()),
}) satisfies z.ZodType<Status>;

const different = z.strictObject({
  key,
  member: z.string().exactOptional(),
  version: z.string(),
  where: z.enum(['only-here', 'replaced-there', 'only-there', 'content']),
}) satisfies z.ZodType<DifferentWrite>;

export const comparison = z.strictObject({
  peer: id,
  name: z.string().nullable(),
  url: z.string().nullable(),
  bucket: z.string(),
  result: z.enum(['equal', 'lagging', 'different', 'refused', 'failed']),
  reason: z.string().nullable(),
  behind: count.nullable(),
  ahead: count.nullable(),
  blocks: count,
  differences: count,
  examples: z.array(different),
  inconclusive: count,
  roundTrips: count,
  bytes: count,
  ms: z.number(),
}) satisfies z.ZodType<BucketComparison>;

export const peerName = z.strictObject({ id, name: z.string().nullable() });
const explained = {
  ...written,
  member: z.string().exactOptional(),
  expiresAt: z.number().exactOptional(),
  ttlMs: count.exactOptional(),
  tags: count.exactOptional(),
  time: z.number().nullable(),
  writerId: z.string(),
  peer: peerName.nullable(),
  received: z
    .strictObject({
      at: z.number(),
      via: z.enum(['written', 'committed', 'push', 'delta', 'repair']),
      peer: peerName.exactOptional(),
    })
    .nullable(),
} satisfies Record<keyof ExplainedWrite, z.ZodType>;

export const explanation = z.strictObject({
  bucket: z.string(),
  key,
  policy,
  writes: z.array(
    z.strictObject({ ...explained, ...held, omitted, deleted: z.literal(true).exactOptional() }),
  ),
  replaced: z.array(
    z.strictObject({ ...explained, preview: z.string().nullable(), bytes: count, replacedAt: z.number() }),
  ),
  context: z.string().exactOptional(),
  more: z.boolean(),
});

/** A change of what a key holds, as readers are told. */
export const change = z.strictObject({
  bucket: z.string(),
  key,
  ...held,
  deleted: z.literal(true).exactOptional().describe('nothing is left under the key'),
  siblings: count.exactOptional(),
  expiresAt: z.number().exactOptional(),
  tags,
  member: z.string().exactOptional().describe('of sets: which one came or went'),
  added: z.boolean().exactOptional(),
  ...written,
} satisfies Partial<Record<keyof RowChange | 'deleted' | 'added', z.ZodType>>);

/** Those that have a name of their own in the descriptions. */
export const NAMED = {
  Row: row,
  ListedRow: listedRow,
  Siblings: siblings,
  BucketInfo: bucketInfo,
  BucketStatus: bucketStatus,
  Leadership: leadership,
  PeerInfo: peerInfo,
  PeerSync: peerSync,
  DiskStatus: disk,
  Comparison: comparison,
  Explanation: explanation,
};

export const reply = <T extends z.ZodType>(shown: T): z.ZodObject<{ value: T }> =>
  z.strictObject({ value: shown });
export const page = <T extends z.ZodType>(shown: T): z.ZodObject<{ value: z.ZodArray<T> }> =>
  reply(z.array(shown)).extend({
    more: z.literal(true).exactOptional().describe('there may be more'),
    after: z.string().exactOptional().describe('with `more`: where the next page begins'),
  });

const found = z.boolean().describe('whether there is a value');
const context = z
  .string()
  .nullable()
  .exactOptional()
  .describe('with `siblings`: what a write names that replaces them');
/** The reply of a read of one key. */
export const lookup = <T extends z.ZodType>(shown: T): z.ZodObject<{ value: T }> =>
  reply(shown).extend({ found, context });
export const changed = {
  found,
  version: written.version.exactOptional(),
  timestamp: written.timestamp.exactOptional(),
};
export const ackedBy = z.array(peerName).exactOptional().describe('with `acks`: who has it on the disk');

export const lockGrant = z.strictObject({
  fencingToken: count.describe(
    'only rises: what the lock guards should refuse one that is lower than any it has seen',
  ),
  ttlMs: count.describe('how long it is held, counted from before it was asked for'),
});
export const lockWaiter = z.strictObject({
  name: z.string(),
  mode: z.enum(['exclusive', 'shared']),
  by: z.string(),
});
export const lockHolder = lockWaiter.extend({ fencingToken: count });
export const quorumRecovery = z.strictObject({
  commitIndex: count,
  uncommitted: count,
  complete: z.boolean(),
  missing: z.array(z.string()),
}) satisfies z.ZodType<QuorumRecoveryResult>;

const granted = { grants: z.array(z.string()), expiresAt: z.number().nullable() };
export const tokenInfo = z.strictObject({
  id: z.string(),
  name: z.string(),
  createdAt: z.number(),
  ...granted,
});

export const identity = z.strictObject({ name: z.string().nullable(), ...granted });

export const syncCheck = z.strictObject({
  inSync: z.boolean(),
  timedOut: count.exactOptional(),
}) satisfies z.ZodType<SyncCheck>;

export const nodeRole = role.exactOptional().describe('of this peer, in a bucket with a leader');
