/* The options that several features, the transports or the authorizer share. */
import * as z from 'zod';
import { DEFAULT_BUCKET } from '../model/base/ids.js';
import { DEFAULT_PAGE_ROWS, MAX_PAGE_BYTES, MAX_PAGE_ROWS, MAX_TTL_MS } from './limits.js';
import {
  boundedString,
  defineOption,
  flagOption,
  type InferOptions,
  integerOption,
  textOption,
} from './parameters.js';

/** The longest delay of a timer. */
const MAX_WAIT_MS = 2 ** 31 - 1;

export const OPTIONS = {
  bucket: textOption('the bucket to work on; default: `default`, for locks and voters one with a leader'),
  consistency: defineOption(
    '`linearizable`: the read sees every acknowledged write. Works at any peer; requires a leader bucket',
    () => z.enum(['linearizable']),
  ),
  raw: flagOption('values travel as JSON text in strings, with every digit'),
  prefix: textOption('only keys that start with this text', 'Vi'),
  from: textOption('only this key and those above it'),
  to: textOption('only keys below this one'),
  after: textOption('only what comes after this one: where the last page ended'),
  reverse: flagOption('the last key comes first'),
  limit: integerOption(`rows at most; default: ${DEFAULT_PAGE_ROWS}`, 1, MAX_PAGE_ROWS),
  siblings: flagOption('all values that stand side by side, instead of the greatest'),
  conflicts: flagOption('only keys under which several values stand; no other key is looked at'),
  maxValueBytes: integerOption(
    'a value that is stored in more bytes is neither read nor sent: `omitted` tells how many. Of such a set the row tells of its first members only',
    1,
    MAX_PAGE_BYTES,
  ),
  context: textOption(
    'what the writer has seen, as a read with `siblings` answered it: only that is replaced',
  ),
  ifVersion: defineOption(
    'only if the present value is still that of this version; null: only if there is none; `*`: only if there is one. Checked by the leader where the bucket has one, else at this peer alone',
    () => z.string().nullable(),
  ),
  ttlMs: integerOption(
    'the TTL of a value in milliseconds; default: no expiry. For a counter, the window that its first increment starts. For a lock, an invitation or a token, how long it is valid',
    1,
    MAX_TTL_MS,
  ),
  expiresAt: integerOption(
    'when the value expires, in milliseconds since 1970; an alternative to a TTL',
    1,
    Number.MAX_SAFE_INTEGER,
  ),
  evict: flagOption('the peer will not come back: no other peer lets it in, and no tombstone waits for it', {
    destructive: true,
  }),
  grants: defineOption<readonly string[]>(
    'what a token may do, such as `read,write carts:*`; over HTTP a parameter for each',
    () => z.array(boundedString(255)).max(64),
    { example: ['read default:*'] },
  ),
  since: textOption(
    '`now`, `start` for the present values first, or the cursor of a change: it is good at any peer',
    'start',
  ),
  timeoutMs: integerOption('how long is waited, milliseconds', 1, MAX_WAIT_MS),
  idempotencyKey: defineOption(
    'an idempotency key: for ten minutes, every peer that has the write answers a retry with the first outcome, even a rejection. A peer that does not have the write yet cannot know the key and executes the retry, except in a leader bucket',
    () => boundedString(255),
  ),
  acks: defineOption(
    'how many peers, this one included, are to have the write on their disks before it is answered; for 5 s, or `timeoutMs`. With a leader: by default a majority of the voters; 1 is faster, and may be lost',
    () => z.union([z.int().min(1).max(1024), z.enum(['majority', 'all'])]),
  ),
  tags: defineOption<readonly string[]>(
    'by which the value can be invalidated, together with others; over HTTP with commas between them',
    () => z.array(boundedString(255)).max(16),
    { commaSeparated: true },
  ),
  tag: defineOption('only values that were written with this tag', () => boundedString(255), {
    example: 'user:7',
  }),
  pattern: textOption('only keys that this pattern means: `*` stands for any characters'),
  all: flagOption('allows a missing or empty selector, which selects every key of the bucket', {
    destructive: true,
  }),
  dryRun: flagOption(
    'returns the number of keys that the call would delete at this peer, and deletes nothing',
  ),
};

export type OptionName = keyof typeof OPTIONS;

/** Validated options. An operation may have further ones of its own. */
export type Options = InferOptions<typeof OPTIONS>;

/** Returns the shared options with these names, in this order. */
export const pickOptions = <K extends OptionName>(...names: readonly K[]): Pick<typeof OPTIONS, K> =>
  Object.fromEntries(names.map((name) => [name, OPTIONS[name]])) as Pick<typeof OPTIONS, K>;

export const getBucket = ({ bucket }: Pick<Options, 'bucket'>): string => bucket ?? DEFAULT_BUCKET;
