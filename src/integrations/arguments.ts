/** Validates the arguments that the integrations share. */
import type { Bucket, Database } from '../contract/database.js';
import { invalidArgument } from '../model/base/errors.js';

/** A database, embedded or remote, or one of its buckets. A database selects its bucket `default`. */
export type BucketSource = Database | Bucket<unknown, never>;

/**
 * Returns the bucket that an integration uses.
 * @throws `ARGUMENT_INVALID`
 */
export function toBucket<T>(source: BucketSource): Bucket<T> {
  // `Object` turns `null` and `undefined` into an empty object, so that they also get the error below.
  const candidate = Object(source) as Partial<Database>;
  if (typeof candidate.bucket === 'function') return candidate.bucket<T>('default');
  if (typeof candidate.getMany === 'function') return source as Bucket<T>;
  throw invalidArgument(
    'expected a Rumeur database or one of its buckets',
    'pass the result of `await Peer.open(...)`, `await connect(...)` or `db.bucket(name)`',
  );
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
