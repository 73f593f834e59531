import * as z from 'zod';
import { MAX_DELAY_MS } from './limits.js';
import { defineArgument } from './parameters.js';
import type { Infer } from './schemas/common.js';

/** The objects are strict: with a misspelt `links`, all links would be cut. */
function buildFaultSchema() {
  const ends = z.array(z.string()).length(2) as unknown as z.ZodType<[string, string]>;
  const links = z.array(ends).exactOptional();
  return z.discriminatedUnion('do', [
    z.strictObject({ do: z.enum(['cut', 'heal']), links }),
    z.strictObject({ do: z.enum(['slow']), links, delayMs: z.int().min(0).max(MAX_DELAY_MS) }),
    z.strictObject({ do: z.enum(['stop', 'kill', 'start']), peer: z.string() }),
  ]);
}

/** A fault to inject into a demo. It names peers by name. `heal` ends both a cut and a delay. */
export type Fault = Infer<ReturnType<typeof buildFaultSchema>>;

export const FAULT = defineArgument({
  name: 'fault',
  description:
    '`cut`, `heal` or `slow` (by `delayMs`) these `links`, without them all; `stop`, `kill` or `start` this `peer`',
  example: { do: 'cut', links: [['peer1', 'peer2']] },
  schema: buildFaultSchema,
  expected: 'a valid fault',
  hint: `do is cut, heal or slow, with links such as [["peer1", "peer2"]] or without, slow with delayMs up to ${MAX_DELAY_MS}; or stop, kill or start, with peer`,
});
