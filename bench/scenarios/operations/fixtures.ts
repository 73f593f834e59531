/** The values and the stored data that several operations share. */
import type { Database } from '../../../src/index.ts';
import { buildValue } from '../../harness/test-data.ts';
import { check, type Fixture, type Input } from './operation.ts';

/** Longer than a run, so that no key expires. */
export const TTL_MS = 3_600_000;
export const TTL_SECONDS = TTL_MS / 1000;
const ROW_BYTES = 100;
const BATCH_SIZE = 1000;
const STORED_VALUES = 100;

export const VALUE_BYTES: Input = { unit: 'bytes', small: 100, large: 50_000 };
export const BATCH_KEYS: Input = { unit: 'keys', small: 10, large: 1000 };
export const RANGE_KEYS: Input = { unit: 'keys', small: 100, large: 10_000 };
export const SET_MEMBERS: Input = { unit: 'members', small: 100, large: 20_000 };
export const RECORD_FIELDS: Input = { unit: 'fields', small: 10, large: 200 };

export const times = <T>(length: number, build: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => build(index));

export const listKeys = (prefix: string, count: number): string[] =>
  times(count, (index) => `${prefix}${String(index).padStart(7, '0')}`);

const toBatches = <T>(items: readonly T[]): T[][] =>
  times(Math.ceil(items.length / BATCH_SIZE), (i) => items.slice(i * BATCH_SIZE, (i + 1) * BATCH_SIZE));

const countRows = (bytes: number): number => Math.ceil(bytes / ROW_BYTES);

/** Returns a value whose JSON has about this many bytes. */
export const buildDocument = (bytes: number) => ({ rows: times(countRows(bytes), (i) => buildValue(i)) });

export function checkDocument(value: unknown, bytes: number): void {
  const document = value as ReturnType<typeof buildDocument> | null | undefined;
  check(document?.rows.length, countRows(bytes));
}

export const SMALL_DOCUMENT = buildDocument(ROW_BYTES);

export function checkSmallDocument(value: unknown): void {
  checkDocument(value, ROW_BYTES);
}

/** Parses a reply of Redis, as its users must. */
export const parseJson = (text: string | null | undefined): unknown => JSON.parse(text ?? 'null');

export const buildFields = (count: number): Record<string, number> =>
  Object.fromEntries(times(count, (index) => [`field${index}`, index]));

export async function setAll(db: Database, keys: readonly string[], tags?: string[]): Promise<void> {
  for (const batch of toBatches(keys)) {
    await db.batch(batch.map((key) => ({ key, value: SMALL_DOCUMENT, tags })));
  }
}

/** Returns the arguments of `MSET` or `HSET`. */
export const toRedisPairs = (keys: readonly string[]): string[] =>
  keys.flatMap((key) => [key, JSON.stringify(SMALL_DOCUMENT)]);

export const toValueKey = (bytes: number, index: number): string => `value${bytes}:${index % STORED_VALUES}`;

/** Documents of the given size, under `toValueKey`. */
export const VALUES: Fixture = {
  rumeur(db, bytes) {
    const document = buildDocument(bytes);
    return Promise.all(times(STORED_VALUES, (i) => db.set(toValueKey(bytes, i), document)));
  },
  redis(redis, bytes) {
    const text = JSON.stringify(buildDocument(bytes));
    return Promise.all(times(STORED_VALUES, (i) => redis.set(toValueKey(bytes, i), text)));
  },
};

export const toRangePrefix = (count: number): string => `range${count}:`;
export const toRangeTag = (count: number): string => `tag${count}`;

/**
 * Small documents with a common prefix and tag. Redis cannot list a prefix without a scan of all keys, so it also
 * has them in a hash that is named as the prefix, and their names in a set that is named as the tag.
 */
export const RANGE: Fixture = {
  rumeur: (db, count) => setAll(db, listKeys(toRangePrefix(count), count), [toRangeTag(count)]),
  async redis(redis, count) {
    for (const keys of toBatches(listKeys(toRangePrefix(count), count))) {
      await redis.mset(toRedisPairs(keys));
      await redis.hset(toRangePrefix(count), toRedisPairs(keys));
      await redis.sadd(toRangeTag(count), keys);
    }
  },
};

export const toSetKey = (count: number): string => `set${count}`;
export const toMember = (index: number): string => `member${index}`;

/** A set under `toSetKey`, in the bucket `sets`. */
export const MEMBERS: Fixture = {
  async rumeur(db, count) {
    for (const members of toBatches(times(count, toMember))) {
      await db.sadd(toSetKey(count), members, { bucket: 'sets' });
    }
  },
  async redis(redis, count) {
    for (const members of toBatches(times(count, toMember))) await redis.sadd(toSetKey(count), members);
  },
};
