import { RumeurError } from '../src/model/base/errors.js';
import { type CommandContext, getTextOption } from './command.js';
import { parseDuration } from './format/units.js';

export const TTL_FLAG = [
  '--ttl <time>',
  'how long the value is there: 30s, 10m, 2h, 7d (default: until it is replaced)',
] as const;

/** What `--ttl` or a like option says, as events take it. @throws RumeurError `ARGUMENT_INVALID` */
export function parseTtlOption(context: CommandContext, name = 'ttl'): { ttlMs?: number } {
  const text = getTextOption(context, name);
  if (text === undefined) return {};
  const ttlMs = parseDuration(text);
  if (ttlMs) return { ttlMs };
  throw new RumeurError('ARGUMENT_INVALID', `--${name} ${JSON.stringify(text)} is no time`, {
    hint: 'write 30s, 10m, 2h or 7d',
  });
}
