import type { RumeurError } from '../model/base/errors.js';
import { type LockMode, MAX_LOCK_NAME_BYTES } from '../model/consensus/proposal.js';
import type { Quorum } from '../model/quorum.js';
import { describe } from './json.js';
import { didYouMean, quote } from './suggest.js';

export const DEFAULT_PAGE_ROWS = 1000;
export const MAX_PAGE_ROWS = 10_000;
/** A page of entries ends early at this size. */
export const MAX_PAGE_BYTES = 8 * 2 ** 20;
/** Ten years. */
export const LONGEST_TTL_MS = 10 * 365 * 86_400_000;

/** Timers are not set for longer. */
const LONGEST_WAIT_MS = 2 ** 31 - 1;

/** JSON Schema, as far as options and arguments need it. */
export interface Schema {
  readonly type?: string | readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  /** In characters; what we count is mostly bytes. */
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly pattern?: string;
  readonly items?: Schema;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: false;
  readonly description?: string;
  /** Arguments always have one, and of options those that help to understand a call. */
  readonly examples?: readonly unknown[];
}

/** Everything that an options object may hold; each operation says which of them it knows. */
export interface Options {
  readonly bucket?: string;
  readonly consistency?: 'linearizable';
  readonly raw?: boolean;
  readonly prefix?: string;
  readonly from?: string;
  readonly to?: string;
  readonly after?: string;
  readonly reverse?: boolean;
  readonly limit?: number;
  readonly siblings?: boolean;
  readonly conflicts?: boolean;
  readonly maxValueBytes?: number;
  readonly context?: string;
  readonly ifVersion?: string | null;
  readonly ttlMs?: number;
  readonly expiresAt?: number;
  readonly evict?: boolean;
  readonly peer?: string;
  readonly url?: string;
  readonly grants?: readonly string[];
  readonly since?: string;
  readonly timeoutMs?: number;
  readonly idempotencyKey?: string;
  readonly acks?: Quorum;
  readonly tags?: readonly string[];
  readonly tag?: string;
  readonly pattern?: string;
  readonly all?: boolean;
  readonly dryRun?: boolean;
  readonly id?: string;
  readonly mode?: LockMode;
  readonly ifAvailable?: boolean;
  readonly waitedMs?: number;
  readonly acceptDataLoss?: boolean;
}

export type OptionName = keyof Options;

const text = (description: string): Schema => ({ type: 'string', description });
const flag = (description: string): Schema => ({ type: 'boolean', description });

const TAG: Schema = { type: 'string', minLength: 1, maxLength: 255 };

/** What each option is: for checks and for docs. */
export const OPTIONS: Readonly<Record<OptionName, Schema>> = {
  bucket: text('the bucket to work on; default: `default`, for locks and voters one with a leader'),
  consistency: {
    ...text(
      '`linearizable`: the read sees every acknowledged write. Works at any peer; requires a leader bucket',
    ),
    pattern: '^(linearizable)$',
  },
  raw: flag('values travel as JSON text in strings, with every digit'),
  prefix: { ...text('only keys that start with this text'), examples: ['Vi'] },
  from: text('only this key and those above it'),
  to: text('only keys below this one'),
  after: text('only what comes after this one: where the last page ended'),
  reverse: flag('the last key comes first'),
  limit: {
    type: 'integer',
    minimum: 1,
    maximum: MAX_PAGE_ROWS,
    description: `rows at most; default: ${DEFAULT_PAGE_ROWS}`,
  },
  siblings: flag('all values that stand side by side, instead of the greatest'),
  conflicts: flag('only keys under which several values stand; no other key is looked at'),
  maxValueBytes: {
    type: 'integer',
    minimum: 1,
    maximum: MAX_PAGE_BYTES,
    description:
      'a value that is stored in more bytes is neither read nor sent: `omitted` tells how many. Of such a set the row tells of its first members only',
  },
  context: text('what the writer has seen, as a read with `siblings` answered it: only that is replaced'),
  ifVersion: {
    type: ['string', 'null'],
    description:
      'only if the present value is still that of this version; null: only if there is none; `*`: only if there is one. Checked by the leader where the bucket has one, else at this peer alone',
  },
  ttlMs: {
    type: 'integer',
    minimum: 1,
    maximum: LONGEST_TTL_MS,
    description:
      'the TTL of a value in milliseconds; default: no expiry. For a counter, the window that its first increment starts. For a lock, an invitation or a token, how long it is valid',
  },
  expiresAt: {
    type: 'integer',
    minimum: 1,
    maximum: Number.MAX_SAFE_INTEGER,
    description: 'when the value expires, in milliseconds since 1970; an alternative to a TTL',
  },
  evict: flag('the peer will not come back: no other peer lets it in, and no tombstone waits for it'),
  peer: text('the url, name or id of a peer'),
  url: text(
    'where this peer is reached by who is invited; default: what it advertises, else an address of its machine',
  ),
  grants: {
    type: 'array',
    maxItems: 64,
    items: { type: 'string', minLength: 1, maxLength: 255 },
    description: 'what a token may do, such as `read,write carts:*`; over HTTP a parameter for each',
    examples: [['read default:*']],
  },
  since: {
    type: 'string',
    description:
      '`now`, `start` for the present values first, or the cursor of a change: it is good at any peer',
    examples: ['start'],
  },
  timeoutMs: {
    type: 'integer',
    minimum: 1,
    maximum: LONGEST_WAIT_MS,
    description: 'how long is waited, milliseconds',
  },
  idempotencyKey: {
    type: 'string',
    minLength: 1,
    maxLength: 255,
    description:
      'an idempotency key: for ten minutes, every peer that has the write answers a retry with the first outcome, even a rejection. A peer that does not have the write yet cannot know the key and executes the retry, except in a leader bucket',
  },
  acks: {
    type: ['integer', 'string'],
    minimum: 1,
    maximum: 1024,
    pattern: '^(majority|all)$',
    description:
      'how many peers, this one included, are to have the write on their disks before it is answered; for 5 s, or `timeoutMs`. With a leader: by default a majority of the voters; 1 is faster, and may be lost',
  },
  tags: {
    type: 'array',
    maxItems: 16,
    items: TAG,
    description:
      'by which the value can be invalidated, together with others; over HTTP with commas between them',
  },
  tag: { ...TAG, description: 'only values that were written with this tag', examples: ['user:7'] },
  pattern: text('only keys that this pattern means: `*` stands for any characters'),
  all: flag('allows a missing or empty selector, which selects every key of the bucket'),
  dryRun: flag('returns the number of keys that the call would delete at this peer, and deletes nothing'),
  id: {
    type: 'string',
    minLength: 1,
    maxLength: MAX_LOCK_NAME_BYTES,
    description:
      'of one holder alone: with it a lock is renewed, released or asked for again; without one `lock` makes one up',
    examples: ['job-7'],
  },
  mode: {
    ...text('`exclusive` (default), or `shared` with others who say so'),
    pattern: '^(exclusive|shared)$',
  },
  ifAvailable: flag('does not wait while others hold the lock'),
  waitedMs: {
    type: 'integer',
    minimum: 0,
    maximum: LONGEST_TTL_MS,
    description:
      'how long earlier requests for the lock have waited, in milliseconds. The longest waiter is next. The leader cannot verify this claim, so the order is fair only among honest clients',
  },
  acceptDataLoss: flag('the voters that are away will never come back, and what only they had may be lost'),
};

/** What a schema wants, in words. */
export function expectedBy(schema: Schema): string {
  const { type = '', minimum, maximum, maxLength, pattern, items, maxItems } = schema;
  if (typeof type === 'object') return type.map((one) => expectedBy({ ...schema, type: one })).join(' or ');
  if (type === 'integer') return `a whole number from ${minimum} to ${maximum}`;
  if (type === 'array') return `a list of at most ${maxItems}, each ${expectedBy(items ?? {})}`;
  if (type !== 'string') return type === 'boolean' ? 'true or false' : type;
  if (pattern !== undefined) return pattern.slice(2, -2).replaceAll('|', ' or ');
  return maxLength === undefined ? 'a string' : `a string of 1 to ${maxLength} characters`;
}

function accepts(schema: Schema, value: unknown): boolean {
  const { type = '', minimum = -Infinity, maximum = Infinity, items = {}, maxItems = Infinity } = schema;
  if (typeof type === 'object') return type.some((one) => accepts({ ...schema, type: one }, value));
  if (type === 'null') return value === null;
  if (type === 'integer')
    return Number.isInteger(value) && (value as number) >= minimum && (value as number) <= maximum;
  if (type === 'array')
    return Array.isArray(value) && value.length <= maxItems && value.every((item) => accepts(items, item));
  return typeof value === type && (type !== 'string' || isFit(schema, value as string));
}

const isFit = ({ minLength = 0, maxLength = Infinity, pattern }: Schema, text: string): boolean =>
  text.length >= minLength && text.length <= maxLength && (!pattern || new RegExp(pattern).test(text));

/**
 * @param known the options that the operation has
 * @param misused makes the error of what is wrong and what helps
 * @throws what `misused` makes
 */
export function checkOption(
  known: readonly OptionName[],
  name: string,
  value: unknown,
  misused: (what: string, hint?: string) => RumeurError,
): void {
  const option = known.find((one) => one === name);
  if (option === undefined) {
    const names = known.length === 0 ? 'it takes none' : `it takes ${known.join(', ')}`;
    throw misused(`there is no option ${quote(name)}`, didYouMean(name, known, names));
  }
  const schema = OPTIONS[option];
  if (!accepts(schema, value))
    throw misused(`option ${name} is ${shown(schema, value)}, not ${expectedBy(schema)}`);
}

/** Of the wrong kind the kind is told; of the right one what it says, where that is short. */
function shown({ type = '' }: Schema, value: unknown): string {
  if (typeof value === 'number') return String(value);
  // A list of anything but texts may be too deep to be written.
  const isTexts = type === 'array' && Array.isArray(value) && value.every((item) => typeof item === 'string');
  const text = isTexts || (typeof value === 'string' && type.includes('string')) ? JSON.stringify(value) : '';
  return text !== '' && text.length <= 50 ? text : describe(value);
}
