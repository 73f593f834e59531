/* Options that are shared by several features, or that the transports or the authorizer need to read. */
import * as z from 'zod';
import { DEFAULT_BUCKET } from '../model/base/ids.ts';
import { MAX_TAGS, MAX_TAGS_LENGTH } from '../model/base/list-limits.ts';
import { MAX_ACKS } from '../model/base/acks.ts';
import { DEFAULT_PAGE_ROWS, MAX_PAGE_BYTES, MAX_PAGE_ROWS, MAX_TIMER_MS } from './limits.ts';
import {
  boundedString,
  defineOption,
  flagOption,
  type InferOptions,
  integerOption,
  textOption,
  ttlOption,
} from './parameter-builders.ts';

/** The maximum length of a lease, a grant, an idempotency key or a tag. */
const MAX_TEXT_LENGTH = 255;
const MAX_GRANTS = 64;

export const OPTIONS = {
  bucket: textOption('the bucket to use; default: `default`, or a leader bucket for locks and voters'),
  consistency: defineOption(
    '`stale`: the peer answers from its own copy, and waits for no leader, catch-up or session. `linearizable`: the default in a leader bucket, and refused in any other',
    () => z.enum(['linearizable', 'stale']),
  ),
  session: textOption(
    'a session token, or `new`. The peer first waits for the writes that the session has seen, and returns the next token',
  ),
  raw: flagOption(
    'send and receive values as JSON text in strings, which preserves the precision of numbers',
  ),
  prefix: textOption('only keys that start with this text', 'ci'),
  from: textOption('only keys greater than or equal to this key'),
  to: textOption('only keys less than this key'),
  after: textOption('only items after this one; pass the `after` field of the previous page'),
  reverse: flagOption('list keys in descending order'),
  limit: integerOption(`the maximum number of rows; default: ${DEFAULT_PAGE_ROWS}`, 1, MAX_PAGE_ROWS),
  siblings: flagOption('return all concurrent values instead of only the latest'),
  conflicts: flagOption('only keys that have several concurrent values; other keys are not scanned'),
  maxValueBytes: integerOption(
    'omit larger values, and report their size in `omitted`. For a set, that covers only its first members',
    1,
    MAX_PAGE_BYTES,
  ),
  context: textOption('from a read with `siblings`; the write replaces only the values of that read'),
  ifVersion: defineOption(
    'write only if the key has this version; null requires that it is absent, and `*` that it exists. One peer checks this for the cluster, or outside a leader bucket for its side of a partition',
    () => z.string().nullable(),
  ),
  lease: defineOption(
    'the result of the operation `lease`. Write only if the key is absent, and has not been deleted or invalidated since',
    () => boundedString(MAX_TEXT_LENGTH),
  ),
  ttlMs: ttlOption(
    'the TTL of a value in milliseconds, or `never`; default: that of the bucket, else no expiry. A counter expires this long after its first increment',
  ),
  expiresAt: integerOption(
    'when the value expires, in milliseconds since 1970; an alternative to a TTL',
    1,
    Number.MAX_SAFE_INTEGER,
  ),
  min: integerOption(
    'a decrease below this value fails with `OUT_OF_BOUNDS`. An absent key counts as 0. One peer checks it for the whole cluster, as with `ifVersion`',
    Number.MIN_SAFE_INTEGER,
    Number.MAX_SAFE_INTEGER,
  ),
  max: integerOption(
    'like `min`, for an increase above this value',
    Number.MIN_SAFE_INTEGER,
    Number.MAX_SAFE_INTEGER,
  ),
  clamp: flagOption('instead of failing, limit the result to `min` and `max`'),
  evict: flagOption(
    'remove the peer permanently: all peers refuse it, and tombstone collection stops waiting for it',
    {
      destructive: true,
    },
  ),
  grants: defineOption<readonly string[]>(
    'the permissions of the token, such as `read,write carts:*`; over HTTP, repeat the parameter for each grant',
    () => z.array(boundedString(MAX_TEXT_LENGTH)).max(MAX_GRANTS),
    { example: ['read default:*'] },
  ),
  since: textOption(
    'where to start: `now`, `start` to get the current values first, or a cursor from any peer',
    'start',
  ),
  // A feed then refuses a policy that a cache or a view does not support, and reports when it waits for a holder.
  // A cache gets changes with only a key, and its reads get `isBehind` instead of `CATCHING_UP`.
  purpose: defineOption('internal: marks a call from a cache or a view of the library', () =>
    z.enum(['cache', 'view']),
  ),
  timeoutMs: integerOption('how long to wait, in milliseconds', 1, MAX_TIMER_MS),
  idempotencyKey: defineOption(
    'for ten minutes, a retry with the same key at any peer returns the original outcome, even a rejection. Outside a leader bucket, a partition or a crash can make it run as a new write',
    () => boundedString(MAX_TEXT_LENGTH),
  ),
  acks: defineOption(
    'what the reply waits for. By default, the near holders can read the write, and in a leader bucket a majority of the voters has it. `1` waits for no other peer, so reads there may be stale, and a leader bucket may lose the write. `visible` waits up to a second until all holders in this zone can read it, and never fails. A larger number, `majority`, `all` or `zones:2` also waits up to `timeoutMs` (default: 5 s) until that many peers or zones have it on disk',
    () =>
      z.union([
        z.int().min(1).max(MAX_ACKS),
        z.enum(['majority', 'all', 'visible']),
        z.string().regex(/^zones:[1-9]\d?$/) as unknown as z.ZodType<`zones:${number}`>,
      ]),
  ),
  tags: defineOption<readonly string[]>(
    'tags for invalidating several values together; over HTTP, separate them with commas',
    () =>
      z
        .array(boundedString(MAX_TEXT_LENGTH))
        .max(MAX_TAGS)
        .refine((tags) => JSON.stringify(tags).length <= MAX_TAGS_LENGTH),
    { commaSeparated: true, furtherLimit: `with at most ${MAX_TAGS_LENGTH} characters as JSON` },
  ),
  tag: defineOption('only values that were written with this tag', () => boundedString(MAX_TEXT_LENGTH), {
    example: 'user:7',
  }),
  pattern: textOption('only keys that match this pattern; `*` matches any characters'),
  all: flagOption('confirms that a missing or empty filter should select every key of the bucket', {
    destructive: true,
  }),
  dryRun: flagOption('only counts the keys that this peer would delete'),
};

/** The option `consistency` of a write that may have a condition. */
export const CONDITION_OPTIONS = {
  consistency: defineOption<'linearizable' | 'stale'>(
    '`stale`: outside a leader bucket, this peer checks the conditions of the write on its own copy, so two peers may both accept one',
    () => z.enum(['stale']),
  ),
};

/** The option `acks` of a write that supports no quorum. */
export const VISIBILITY_OPTIONS = {
  acks: defineOption<NonNullable<Options['acks']>>(
    '`1`: reply without waiting until the near holders can read the write. `visible`: wait for all holders in this zone',
    () => z.union([z.int().min(1).max(1), z.enum(['visible'])]),
  ),
};

export type OptionName = keyof typeof OPTIONS;

/** The validated shared options. An operation may define additional options. */
export type Options = InferOptions<typeof OPTIONS>;

/** Returns the shared options with these names, in this order. */
export const pickOptions = <K extends OptionName>(...names: readonly K[]): Pick<typeof OPTIONS, K> =>
  Object.fromEntries(names.map((name) => [name, OPTIONS[name]])) as Pick<typeof OPTIONS, K>;

export const getBucket = ({ bucket }: Pick<Options, 'bucket'>): string => bucket ?? DEFAULT_BUCKET;
