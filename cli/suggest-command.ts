import { closest, distance } from 'fastest-levenshtein';
import { COMMAND_NAMES, type CommandName } from './command-registry.ts';

/** A shorter word would be a part of too many commands. */
const MIN_FRAGMENT_LENGTH = 3;
const MAX_EDITS_PER_CHARACTER = 0.4;

/** The counterparts of Redis commands, whose spelling would lead to an unrelated command. */
const FOR_REDIS_COMMAND = new Map<string, CommandName>([
  ['ttl', 'explain'],
  ['pttl', 'explain'],
  ['expire', 'touch'],
  ['persist', 'touch'],
  ['hset', 'patch'],
  ['hdel', 'patch'],
  ['info', 'status'],
  ['ping', 'status'],
  ['scan', 'keys'],
  ['dbsize', 'count'],
]);

const sortLetters = (word: string): string => word.split('').sort().join('');

/** Returns the command that is closest to a mistyped word, if any is close enough. */
export function suggestCommand(word: string): string | undefined {
  const typed = word.toLowerCase();
  const counterpart = FOR_REDIS_COMMAND.get(typed);
  if (counterpart !== undefined) return counterpart;
  const byLowerCase = new Map(COMMAND_NAMES.map((name) => [name.toLowerCase(), name]));
  // Among equally close commands, prefer one with the same first letter, because the first letter is rarely
  // mistyped.
  const getRank = (name: string): number => (name.startsWith(typed.charAt(0)) ? 0 : 1);
  const names = [...byLowerCase.keys()].sort((a, b) => getRank(a) - getRank(b));
  const containing = names.find((name) => name.includes(typed));
  if (containing !== undefined && typed.length >= MIN_FRAGMENT_LENGTH) return byLowerCase.get(containing);
  // Two swapped letters count as two edits, which is too many for a short word.
  const swapped = names.find((name) => sortLetters(name) === sortLetters(typed));
  if (swapped !== undefined) return byLowerCase.get(swapped);
  const nearest = closest(typed, names);
  const maxEdits = Math.floor(MAX_EDITS_PER_CHARACTER * word.length);
  return distance(typed, nearest) <= maxEdits ? byLowerCase.get(nearest) : undefined;
}
