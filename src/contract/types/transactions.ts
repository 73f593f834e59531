/* The request and the reply of the operation `txn`. */
import type { BoundOptions, SetResult } from './options.ts';

/** The expiry of a value that a transaction writes. */
export interface ItemExpiry {
  /** The TTL of the value in milliseconds, or `'never'`. Default: that of the bucket, else no expiry. */
  readonly ttlMs?: number | 'never' | undefined;
  /** When the value expires, in milliseconds since 1970. */
  readonly expiresAt?: number | undefined;
}

/** One check or write of a transaction. A check of the version `null` requires that the key is absent. */
export type TransactionItem = { readonly bucket?: string | undefined; readonly key: string } & (
  | { readonly version: string | null }
  | ({ readonly value: unknown; readonly tags?: readonly string[] | undefined } & ItemExpiry)
  | { readonly patch: unknown; readonly remove?: readonly string[] | undefined }
  | { readonly deleted: true }
  | ({ readonly incr: number } & ItemExpiry & BoundOptions)
);

/** The result of one write of a committed transaction. */
export interface TransactionWriteResult extends Pick<SetResult, 'ackedBy'> {
  /** Whether the key had a value before this write. */
  readonly found: boolean;
  /** The new value of a counter. */
  readonly value?: number;
  /** The version of the write. Like `timestamp`, it is absent if the transaction spans several leader buckets. */
  readonly version?: string;
  readonly timestamp?: string;
}

/** A key that did not have the expected version. */
export interface FailedCheck {
  readonly bucket: string;
  readonly key: string;
}

/** Either one result for each write, in order, or all failed checks. If a check fails, nothing is written. */
export type TransactionResult =
  | { readonly ok: true; readonly results: readonly TransactionWriteResult[] }
  | { readonly ok: false; readonly failed: readonly FailedCheck[] };
