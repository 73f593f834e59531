import { RumeurError } from '../../src/model/base/errors.ts';
import { type CommandContext, getArgument, parseCommitFlags, parseTtlOption } from '../command.ts';
import { printResult } from '../output.ts';

export const COUNTER_TTL = [
  '--ttl <time>',
  'time to live of a new counter: 30s, 10m, 2h, 7d; an existing counter keeps its expiry (default: never)',
] as const;

/**
 * Increments or decrements the counter by the amount in the second argument (default 1), and prints the new
 * value.
 */
export async function updateCounter(event: 'incr' | 'decr', context: CommandContext): Promise<undefined> {
  const { cliSession } = context;
  const key = getArgument(context, 0);
  const by = parseStep(context.arguments[1] ?? '1');
  const options = cliSession.eventOptions({ ...parseCommitFlags(context), ...parseTtlOption(context) });
  const { value } = await cliSession.callIdempotent(event, [key, by], options);
  await printResult(cliSession, value, `${value.value}\n`);
  return undefined;
}

/** @throws RumeurError `ARGUMENT_INVALID` */
function parseStep(text: string): number {
  const step = /^[+-]?\d+$/.test(text) ? Number(text) : NaN;
  if (Number.isSafeInteger(step)) return step;
  throw new RumeurError('ARGUMENT_INVALID', `the amount must be an integer, got ${JSON.stringify(text)}`, {
    hint: `the maximum is ${Number.MAX_SAFE_INTEGER}`,
  });
}
