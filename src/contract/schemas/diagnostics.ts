import * as z from 'zod';
import { isBucketName, isId, type OriginId } from '../../model/base/ids.js';
import { isDotText } from '../../model/vector/dot.js';
import { code, count, leadership, policy, replacedMembers, writeError } from './shared.js';
import { MOST_NAMED } from '../../services/diagnostics/metrics-recorder.js';
import type { Report } from '../../services/diagnostics/report.js';
import { MAX_DELAY_MS, type Move, type Scene } from '../types/demo-topology.js';
import type { Brief, RecentHistory, Survey, Trace } from '../types/diagnostics.js';
import { MEMORY_STATES } from '../../model/memory-state.js';

/* Other peers' reports are read by these too: fields that are unknown here are left aside. */

const [text, number] = [z.string(), z.number()];
const id = text.refine((one): boolean => isId(one));
const url = text.refine((one) => one === '' || (/^https?:/.test(one) && URL.canParse(one)));
const bucket = text.refine((name): boolean => isBucketName(name));
const name = { bucket, version: text.refine(isDotText) };
const how = ['push', 'delta', 'repair'] as const;

const brief = z.object({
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
}) satisfies z.ZodType<Brief>;

/** Each begins beyond the one before, with a gap. */
const intervals = z
  .array(z.int().min(1))
  .max(2 ** 16)
  .refine(
    (ends) =>
      ends.length % 2 === 0 && ends.every((end, i) => end >= (ends[i - 1] ?? -1) + (i % 2 === 0 ? 2 : 0)),
  );

export const report = z.object({
  id,
  name: text.max(256),
  url,
  away: z.array(z.object({ id, name: text.nullable(), url: url.nullable() })).max(MOST_NAMED),
  cluster: text,
  clock: z.int(),
  status: brief,
  vectors: z.record(bucket, z.array(z.tuple([id as unknown as z.ZodType<OriginId>, intervals]))),
  sightings: z.array(
    z
      .object({
        at: number,
        from: z.object({ peer: text, how: z.enum(how) }).optional(),
        key: text.optional(),
      })
      .nullable(),
  ),
}) satisfies z.ZodType<Report>;

export const scene = z.object({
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
}) satisfies z.ZodType<Scene>;

const links = z.array(z.tuple([text, text])).exactOptional();

/** Strict all the same: with a slip in `links`, all would be cut. */
export const move = z.discriminatedUnion('do', [
  z.strictObject({ do: z.enum(['cut', 'heal']), links }),
  z.strictObject({ do: z.literal('slow'), links, delayMs: z.int().min(0).max(MAX_DELAY_MS) }),
  z.strictObject({ do: z.enum(['stop', 'kill', 'start']), peer: text }),
]) satisfies z.ZodType<Move>;

const reach = z.object({
  ...name,
  key: text.nullable(),
  by: text.nullable(),
  holders: count,
  ms: number.nullable(),
});

export const survey = z.object({
  self: text,
  peers: z.array(
    z.object({
      id: text,
      name: text,
      url: text.nullable(),
      status: brief.nullable().describe('null: it has not answered'),
      silence: text.exactOptional(),
      silentMs: count,
      lacks: z.record(text, number).describe('writes that another peer has, by bucket'),
      behindMs: count.describe('how long ago a survey first saw a write that it still lacks'),
      clockAheadMs: number,
    }),
  ),
  writes: z.array(reach),
  writesPerSecond: number,
  scene: scene.exactOptional().describe('only in a demo'),
}) satisfies z.ZodType<Survey>;

export const trace = reach.extend({
  arrivals: z.array(
    z.object({
      peer: text,
      from: text.nullable(),
      how: z.enum(['written', ...how]).nullable(),
      hops: count.nullable(),
      ms: number.nullable(),
    }),
  ),
}) satisfies z.ZodType<Trace>;

const delays = z.object({ count, p50Ms: number, p99Ms: number }).nullable();

export const history = z.object({
  everyMs: count,
  points: z.array(
    z.object({
      at: number,
      writesPerSecond: number,
      untilHere: delays,
      untilAll: delays,
      copies: number.nullable(),
      links: count,
      behind: z.record(text, number),
      away: z.array(text),
      memoryBytes: count,
      diskBytes: count.nullable(),
    }),
  ),
  untilAll: delays,
}) satisfies z.ZodType<RecentHistory>;
