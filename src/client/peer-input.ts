import { RumeurError } from '../model/base/errors.js';
import { DEFAULT_BUCKET } from '../model/base/ids.js';
import { describe } from '../contract/json.js';
import type { BucketOption, PeerChange } from '../contract/types/options.js';
import type { RowChange } from '../contract/types/events.js';
import type { OptionName } from '../contract/options.js';
import { checkOption, flagOption, type OptionSet } from '../contract/parameters.js';
import { OPERATIONS } from '../services/dispatcher.js';
import { decodeValue } from '../contract/values.js';

/** What a call without options has. */
export const NO_OPTIONS = Object.freeze({});

export const READ_OPTIONS: readonly OptionName[] = ['bucket', 'consistency'];
const COMMIT_OPTIONS = ['idempotencyKey', 'acks', 'timeoutMs'] as const;
export const COUNT_OPTIONS: readonly OptionName[] = ['bucket', 'ttlMs', 'expiresAt', ...COMMIT_OPTIONS];
export const DELETE_OPTIONS: readonly OptionName[] = ['bucket', ...COMMIT_OPTIONS, 'context', 'ifVersion'];
export const WRITE_OPTIONS: readonly OptionName[] = [...DELETE_OPTIONS, 'ttlMs', 'tags'];
/** Of a change of a set's members. */
export const IDEMPOTENCY_OPTIONS: readonly OptionName[] = ['bucket', 'idempotencyKey'];

/** The bucket that the options name. @throws `ARGUMENT_INVALID` as `checkOptions` */
export function bucketOf(options: BucketOption, known: readonly OptionName[] = ['bucket']): string {
  checkOptions(options, known);
  return options.bucket ?? DEFAULT_BUCKET;
}

/** @throws `ARGUMENT_INVALID` for options that do not exist, as a typo must not write elsewhere, and for wrong ones */
export function checkOptions(options: object, known: readonly string[]): void {
  if (options === NO_OPTIONS) return;
  const given: unknown = options;
  if (typeof given !== 'object' || given === null) {
    throw new RumeurError('ARGUMENT_INVALID', `the options are an object, not ${describe(given)}`);
  }
  for (const [name, value] of Object.entries(options))
    // Every call takes a signal, and looks at it before anything else.
    if (value !== undefined && name !== 'signal') checkOption(pick(known), name, value);
}

const ALL = Object.assign(
  { ifAvailable: flagOption('') },
  ...OPERATIONS.map((one) => one.options),
) as OptionSet;
const picked = new WeakMap<readonly string[], OptionSet>();

function pick(names: readonly string[]): OptionSet {
  const known =
    picked.get(names) ?? (Object.fromEntries(names.map((name) => [name, ALL[name]])) as OptionSet);
  picked.set(names, known);
  return known;
}

export function toChange<T>({
  bucket,
  key,
  value,
  version,
  timestamp,
  siblings,
  member,
  expiresAt,
  tags,
}: RowChange): PeerChange<T> {
  if (member) return { bucket, key, version, timestamp, member: member.name, added: member.added };
  if (value === null) return { bucket, key, version, timestamp, deleted: true };
  const shown = decodeValue(value) as T;
  if (tags)
    return {
      bucket,
      key,
      version,
      timestamp,
      value: shown,
      ...(expiresAt !== undefined && { expiresAt }),
      tags,
    };
  if (expiresAt !== undefined) return { bucket, key, version, timestamp, value: shown, expiresAt };
  if (siblings === undefined) return { bucket, key, version, timestamp, value: shown };
  return { bucket, key, version, timestamp, value: shown, siblings };
}
