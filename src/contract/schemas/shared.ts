import * as z from 'zod';
import { ERROR_CODES } from '../../model/base/errors.js';
import type { PeerId } from '../../model/base/ids.js';
import { type Leadership, VOTER_STATES } from '../../model/consensus/leadership.js';
import { POLICIES } from '../../model/policies/policy.js';

/* Parts of several answers. */

export const count = z.int().min(0);
export const id = z.string() as unknown as z.ZodType<PeerId>;
export const policy = z.enum(POLICIES);
export const code = z.enum(ERROR_CODES);

export const writeError = z.object({ code, message: z.string(), hint: z.string().exactOptional() });
export const replacedMembers = z.array(z.object({ id, name: z.string() }));

export const role = z.enum(['leader', 'follower', 'candidate']);
const leader = z.strictObject({ id, name: z.string(), url: z.string().nullable() });
const voters = z.array(leader.extend({ linked: z.boolean(), state: z.enum(VOTER_STATES) }));
export const leadership = z.strictObject({
  role,
  term: count,
  leader: leader.nullable(),
  voters,
  failureTolerance: z.int().describe('how many more voters may fail; negative without a quorum'),
  nextVoters: voters.exactOptional(),
  votedFor: z.string().exactOptional(),
  election: z.strictObject({ preVote: z.boolean(), votes: z.array(z.string()) }).exactOptional(),
  commitIndex: count,
  uncommitted: count,
  warning: z.string().exactOptional(),
}) satisfies z.ZodType<Leadership>;
