/** Validates the arguments that the integrations share. */
import type { Bucket, Database } from '../contract/database.ts';
import { invalidArgument } from '../model/base/errors.ts';

/**
 * A database, embedded or remote, or one of its buckets, or the promise of either. The calls of an adapter wait
 * for a promise. If it rejects, they reject with the same error.
 */
export type BucketSource = Database | Bucket<unknown, never> | PromiseLike<Database | Bucket<unknown, never>>;

/** The options that all stores have. */
export interface StoreOptions {
  /** The name of the bucket, if the first argument is a database. Default `default`. */
  readonly bucket?: string | undefined;
}

export const isDatabase = (source: unknown): source is Database => hasMethod(source, 'bucket');

const hasMethod = (value: unknown, name: string): boolean =>
  typeof (value as Record<string, unknown> | null | undefined)?.[name] === 'function';

/** Calls `parse` with the first argument of an adapter: at once, or when its promise has resolved. */
export function resolveSource<T>(source: unknown, parse: (opened: unknown) => T): T | Promise<T> {
  return hasMethod(source, 'then') ? Promise.resolve(source).then(parse) : parse(source);
}

/** Returns `value`. @throws `ARGUMENT_INVALID` unless it is an integer from `min` to `max` */
export function checkInteger(
  name: string,
  value: number,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw invalidArgument(`"${name}" must be an integer from ${min} to ${max}`);
}
