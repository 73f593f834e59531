import * as z from 'zod';
import { isBucketName, isId, type OriginId } from '../../model/base/ids.js';
import { isDotText } from '../../model/vector/dot.js';
import { code, count, leadership, policy, replacedMembers, writeError } from './shared.js';
import type { DemoTopology } from '../types/demo-topology.js';
import {
  type PeerSummary,
  type RecentMetrics,
  type ClusterStatus,
  type Trace,
  MAX_LISTED_PEERS,
  type NodeSummary,
} from '../types/diagnostics.js';
import { MEMORY_STATES } from '../../model/memory-state.js';

/* Other peers' reports are read by these too: fields that are unknown here are left aside. */

const [text, number] = [z.string(), z.number()];
const id = text.refine((one): boolean => isId(one));
const url = text.refine((one) => one === '' || (/^https?:/.test(one) && URL.canParse(one)));
const bucket = text.refine((name): boolean => isBucketName(name));
const name = { bucket, version: text.refine(isDotText) };
const via = ['push', 'delta', 'repair'] as const;

const peerSummary = z.object({
  version: text,
  uptimeMs: number,
  failure: z.object({ code, message: text }).exactOptional(),
  memory: z.enum(MEMORY_STATES).exactOptional(),
  buckets: z.record(
    bucket,
    z.object({
      policy,
      keys: count,
      conflicts: count.exactOptional(),
      hash: text.nullable(),
      leadership: z.object(leadership.shape).exactOptional(),
      writeError: writeError.exactOptional(),
    }),
  ),
  replacedMembers: replacedMembers.exactOptional(),
  links: z.array(
    z.object({ peer: text, rttMs: number.nullable(), refused: z.record(text, text).exactOptional() }),
  ),
  writes: z.array(z.object({ ...name, key: text, at: number })).max(16),
}) satisfies z.ZodType<PeerSummary>;

/** Each begins beyond the one before, with a gap. */
const intervals = z
  .array(z.int().min(1))
  .max(2 ** 16)
  .refine(
    (ends) =>
      ends.length % 2 === 0 && ends.every((end, i) => end >= (ends[i - 1] ?? -1) + (i % 2 === 0 ? 2 : 0)),
  );

export const nodeSummary = z.object({
  id,
  name: text.max(256),
  url,
  unreachable: z.array(z.object({ id, name: text.nullable(), url: url.nullable() })).max(MAX_LISTED_PEERS),
  cluster: text,
  clock: z.int(),
  status: peerSummary,
  vectors: z.record(bucket, z.array(z.tuple([id as unknown as z.ZodType<OriginId>, intervals]))),
  arrivals: z.array(
    z
      .object({
        at: number,
        from: z.object({ peer: text, via: z.enum(via) }).optional(),
        key: text.optional(),
      })
      .nullable(),
  ),
}) satisfies z.ZodType<NodeSummary>;

export const demo = z.object({
  peers: z.array(
    z.object({ name: text, url: text, state: z.enum(['starting', 'running', 'stopped', 'killed']) }),
  ),
  links: z.array(
    z.object({
      ends: z.array(text).length(2) as unknown as z.ZodType<[string, string]>,
      cut: z.boolean(),
      delayMs: count,
    }),
  ),
}) satisfies z.ZodType<DemoTopology>;

const propagation = z.object({
  ...name,
  key: text.nullable(),
  by: text.nullable(),
  replicas: count,
  ms: number.nullable(),
});

export const clusterStatus = z.object({
  self: text,
  peers: z.array(
    z.object({
      id: text,
      name: text,
      url: text.nullable(),
      status: peerSummary.nullable().describe('null: it has not answered'),
      lastError: text.exactOptional(),
      unresponsiveMs: count,
      lag: z.record(text, number).describe('writes that another peer has, by bucket'),
      behindMs: count.describe('how long ago a status query first saw a write that it still lacks'),
      clockAheadMs: number,
    }),
  ),
  writes: z.array(propagation),
  writesPerSecond: number,
  demo: demo.exactOptional().describe('only in a demo'),
}) satisfies z.ZodType<ClusterStatus>;

export const trace = propagation.extend({
  arrivals: z.array(
    z.object({
      peer: text,
      from: text.nullable(),
      via: z.enum(['written', ...via]).nullable(),
      hops: count.nullable(),
      ms: number.nullable(),
    }),
  ),
}) satisfies z.ZodType<Trace>;

const latencySummary = z.object({ count, p50Ms: number, p99Ms: number }).nullable();

export const recentMetrics = z.object({
  intervalMs: count,
  points: z.array(
    z.object({
      at: number,
      writesPerSecond: number,
      replicationLatency: latencySummary,
      convergenceLatency: latencySummary,
      redundancy: number.nullable(),
      links: count,
      behind: z.record(text, number),
      unreachable: z.array(text),
      memoryBytes: count,
      diskBytes: count.nullable(),
    }),
  ),
  convergenceLatency: latencySummary,
}) satisfies z.ZodType<RecentMetrics>;
