/* The building blocks of the output schemas. */
import * as z from 'zod';
import { ERROR_CODES } from '../../model/base/errors.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { type Leadership, VOTER_STATES } from '../../model/consensus/leadership.ts';
import { POLICIES } from '../../model/policies/policy.ts';

/** The read-only type of the values that a schema accepts. */
export type Infer<S extends z.ZodType> = ReadonlyDeep<z.output<S>>;

/** A recursive `Readonly`. It skips strings, because a branded id also extends `object`. */
type ReadonlyDeep<T> = T extends string ? T : ReadonlyIfObject<T>;
type ReadonlyIfObject<T> = T extends object ? { readonly [K in keyof T]: ReadonlyDeep<T[K]> } : T;

export const count = z.int().min(0);
export const peerId = z.string() as unknown as z.ZodType<PeerId>;
export const policy = z.enum(POLICIES);
export const code = z.enum(ERROR_CODES);

export const reply = <T extends z.ZodType>(value: T): z.ZodObject<{ value: T }> => z.strictObject({ value });

export const peerRef = z.strictObject({
  id: peerId,
  /** `null` if the name is not known. */
  name: z.string().nullable(),
});
/** The id and the name of a peer. @interface */
export type PeerRef = Infer<typeof peerRef>;

export const writeError = z.object({ code, message: z.string(), hint: z.string().exactOptional() });
/** The error that a write would get now. `hint` says what to do. @interface */
export type WriteError = Infer<typeof writeError>;

export const backupStatus = z.strictObject({
  /** The interval between backups in this peer's config, in milliseconds. */
  everyMs: z.number(),
  /** When the last verified backup started, in milliseconds since 1970; `null` if none has succeeded. */
  lastSuccessAt: z.number().nullable(),
  /** The age of that backup in milliseconds, on this peer's clock; `null` if none has succeeded. */
  ageMs: z.number().nullable(),
  /** The last failure at any peer; `null` if there was none, or if a later backup has succeeded. */
  lastError: z.strictObject({ at: z.number(), ageMs: z.number(), message: z.string() }).nullable(),
});
/** The state of the cluster's scheduled backups. @interface */
export type BackupStatus = Infer<typeof backupStatus>;

export const replacedMember = z.object({ id: peerId, name: z.string() });
/**
 * The former identity of a peer that restarted with an empty or restored data directory. Until you evict it,
 * the old identity still counts as a member for the `acks` option, and it blocks the garbage collection of
 * tombstones.
 * @interface
 */
export type ReplacedMember = Infer<typeof replacedMember>;

export const limitWarning = z.object({
  /** The name of the table in docs/reference/limits.md. */
  table: z.string(),
  /** The used part of the limit. The peer begins to refuse at 1. */
  usage: z.number(),
  message: z.string(),
  /** The remedy. */
  hint: z.string(),
});
/** A capacity of which at least 70% is in use. @interface */
export type LimitWarning = Infer<typeof limitWarning>;

export const role = z.enum(['leader', 'follower', 'candidate']);
export const nodeRole = role.exactOptional().describe('the role of this peer, in a leader bucket');

const leader = z.strictObject({ id: peerId, name: z.string(), url: z.string().nullable() });
const voters = z.array(
  leader.extend({ linked: z.boolean(), state: z.enum(VOTER_STATES), replaces: z.string().exactOptional() }),
);
/**
 * The `Leadership` type is declared in the model instead of being inferred from this schema, because the
 * replica builds these values and must not import the contract.
 */
export const leadership = z.strictObject({
  role,
  term: count,
  leader: leader.nullable(),
  presumedLeader: leader.exactOptional(),
  voters,
  failureTolerance: z.int().describe('how many more voters may fail; negative without a quorum'),
  nextVoters: voters.exactOptional(),
  votedFor: z.string().exactOptional(),
  election: z.strictObject({ preVote: z.boolean(), votes: z.array(z.string()) }).exactOptional(),
  commitIndex: count,
  uncommitted: count,
  transactions: z.strictObject({ pending: count, lockedKeys: count, oldestMs: count }).exactOptional(),
  warning: z.string().exactOptional(),
}) satisfies z.ZodType<Leadership>;

export const writeWaits = z.object({
  /** The names of the near neighbours. A write waits until those that hold its bucket can read it. */
  awaited: z.array(z.string()),
  /** The other neighbours that hold a gossip bucket, and why no write waits for them by default. */
  skipped: z.array(z.object({ name: z.string(), reason: z.enum(['otherZone', 'far', 'outOfSync']) })),
  /** Present if some peers may lack a link. A write then also waits for the holders that are near `awaited`. */
  includesUnlinked: z.literal(true).exactOptional(),
  /** Present if the cluster is too large for a full mesh. Both lists are then empty. */
  isPartialView: z.literal(true).exactOptional(),
  /** The buckets for which the peer's config sets `acks`, with that value. Absent if there are none. */
  configured: z.record(z.string(), z.union([z.number(), z.string()])).exactOptional(),
});
/** The holders for which a write to a gossip bucket waits by default. @interface */
export type WriteWaits = Infer<typeof writeWaits>;
