import * as z from 'zod';
import { MAX_DELAY_MS } from './limits.ts';
import { defineArgument } from './parameter-builders.ts';
import type { Infer } from './schemas/shared-reply-fields.ts';

/**
 * The schemas reject unknown fields. Otherwise a misspelt `links` field would be ignored, and the fault would
 * apply to all links.
 */
function buildFaultSchema() {
  const ends = z.array(z.string()).length(2) as unknown as z.ZodType<[string, string]>;
  const links = z.array(ends).exactOptional();
  return z.discriminatedUnion('do', [
    z.strictObject({ do: z.enum(['cut', 'heal']), links }),
    z.strictObject({ do: z.enum(['slow']), links, delayMs: z.int().min(0).max(MAX_DELAY_MS) }),
    z.strictObject({ do: z.enum(['stop', 'kill', 'start', 'kill-in-commit']), peer: z.string() }),
  ]);
}

/** A fault to inject into a demo. Peers are identified by name. `heal` undoes both `cut` and `slow`. */
export type Fault = Infer<ReturnType<typeof buildFaultSchema>>;

export const FAULT = defineArgument({
  name: 'fault',
  description:
    '`cut`, `heal` or `slow` (by `delayMs`) the given `links`, or all links by default; or `stop`, `kill` or `start` the given `peer`; or `kill-in-commit`, which kills it between the two phases of the next transaction that it coordinates',
  example: { do: 'cut', links: [['peer1', 'peer2']] },
  schema: buildFaultSchema,
  expected: 'a valid fault',
  hint: `for a link fault, set "do" to "cut", "heal" or "slow", and optionally set "links", such as [["peer1", "peer2"]]. The "slow" fault also needs "delayMs" (at most ${MAX_DELAY_MS}). For a peer fault, set "do" to "stop", "kill", "kill-in-commit" or "start", and set "peer"`,
});
