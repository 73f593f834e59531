/* The replies about locks, quorum recovery, invitations, tokens and decommissioning. */
import * as z from 'zod';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.ts';
import { count, type Infer, peerId } from './shared-reply-fields.ts';

export const lockGrant = z.strictObject({
  fencingToken: count.describe(
    'increases with each grant of the lock; the protected resource should reject a token below the highest it has seen',
  ),
  ttlMs: count.describe('how long the lock is held, measured from before the request was sent'),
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

export const inviteResult = z.strictObject({
  /** `rumeur://host:port/#...`: address, fingerprint and secret. */
  invitation: z.string(),
  /** Names the invitation in `invitations` and `revokeInvitation`. It is not a secret. */
  id: z.string(),
  /** Milliseconds since 1970. */
  expiresAt: z.number(),
});
/** An invitation that admits peers to a secure cluster. @interface */
export type InviteResult = Infer<typeof inviteResult>;

export const invitationInfo = z.strictObject({
  id: z.string(),
  /** Milliseconds since 1970. */
  expiresAt: z.number(),
  /** How many peers the invitation admits in total. */
  uses: count,
  /** How many more peers it admits. */
  usesLeft: count,
  labels: z.record(z.string(), z.string()),
});
/** An invitation, without its secret. @interface */
export type InvitationInfo = Infer<typeof invitationInfo>;

export const identity = z.strictObject({
  /** The name of the token; `null` without a token. */
  name: z.string().nullable(),
  grants: z.array(z.string()),
  expiresAt: z.number().nullable(),
});
/** The caller, as `whoami` describes it. @interface */
export type Identity = Infer<typeof identity>;

export const tokenInfo = z.strictObject({
  /** Distinguishes tokens of the same name. It is not a secret. */
  id: z.string(),
  name: z.string(),
  createdAt: z.number(),
  grants: z.array(z.string()),
  expiresAt: z.number().nullable(),
});
/** The public details of a token. Times are milliseconds since 1970. @interface */
export type TokenInfo = Infer<typeof tokenInfo>;

export const newToken = tokenInfo.extend({
  /** The secret. No peer stores it, so it cannot be retrieved later. */
  token: z.string().describe('the secret; it cannot be retrieved again later'),
});
/** A token that was just created. @interface */
export type NewToken = Infer<typeof newToken>;

export const lastCopyWarning = z.strictObject({
  /** The buckets that have lost their last complete copy, in at least one shard. */
  buckets: z.array(z.string()),
  /** Says what was lost, and names the remedy. */
  warning: z.string(),
});
/** The reply of `removePeer`, if an eviction has lost something or needs a further step. @interface */
export type LastCopyWarning = Infer<typeof lastCopyWarning>;

export const decommissionProgress = z.strictObject({
  /** The id and the name of the peer that is being retired. */
  id: peerId,
  name: z.string(),
  /** The step that this call has performed. Absent in a dry run, and if no step was left. */
  performed: z.string().exactOptional(),
  /** The steps that further calls will perform. The peer is decommissioned when the list is empty. */
  remaining: z.array(z.string()),
  /** What may be lost, if the peer is unreachable. */
  warning: z.string().exactOptional(),
});
/** The reply of `decommission`. @interface */
export type DecommissionProgress = Infer<typeof decommissionProgress>;
