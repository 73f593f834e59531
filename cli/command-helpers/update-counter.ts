import { RumeurError } from '../../src/model/base/errors.ts';
import {
  type CommandContext,
  getArgument,
  getTextOption,
  parseCommitFlags,
  parseTtlOption,
} from '../command.ts';
import type { Options } from '../../src/contract/shared-options.ts';
import { printResult } from '../output.ts';

export const COUNTER_TTL = [
  '--ttl <time>',
  'time to live of a new counter: 30s, 10m, 2h, 7d or never; an existing counter keeps its expiry (default: that of the bucket, else never)',
] as const;

export const BOUND_FLAGS = [
  ['--min <integer>', 'refuse a decrease below this value, with exit code 4'],
  ['--max <integer>', 'refuse an increase above this value, with exit code 4'],
  ['--clamp', 'instead of refusing, limit the result to --min and --max'],
] as const;

/**
 * Increments or decrements the counter by the amount in the second argument (default 1), and prints the new
 * value.
 */
export async function updateCounter(event: 'incr' | 'decr', context: CommandContext): Promise<undefined> {
  const { cliSession } = context;
  const key = getArgument(context, 0);
  const by = parseSignedInteger('the amount', context.arguments[1] ?? '1');
  const options = cliSession.eventOptions({
    ...parseCommitFlags(context),
    ...parseTtlOption(context),
    ...parseBoundFlags(context),
  });
  const { value } = await cliSession.callIdempotent(event, [key, by], options);
  await printResult(cliSession, value, `${value.value}\n`);
  return undefined;
}

/** A bound always states `clamp`, so that a peer of 0.1.0 refuses it instead of clamping. */
function parseBoundFlags(context: CommandContext): Pick<Options, 'min' | 'max' | 'clamp'> {
  const min = getTextOption(context, 'min');
  const max = getTextOption(context, 'max');
  if (min === undefined && max === undefined) return {};
  return {
    ...(min !== undefined && { min: parseSignedInteger('--min', min) }),
    ...(max !== undefined && { max: parseSignedInteger('--max', max) }),
    clamp: context.options['clamp'] === true,
  };
}

/** @throws RumeurError `ARGUMENT_INVALID` */
function parseSignedInteger(name: string, text: string): number {
  const integer = /^[+-]?\d+$/.test(text) ? Number(text) : NaN;
  if (Number.isSafeInteger(integer)) return integer;
  throw new RumeurError('ARGUMENT_INVALID', `${name} must be an integer, got ${JSON.stringify(text)}`, {
    hint: `the maximum is ${Number.MAX_SAFE_INTEGER}`,
  });
}
