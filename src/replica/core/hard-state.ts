import type { BucketName } from '../../model/base/ids.js';
import type { Founding } from '../../protocol/bootstrap-config.js';

/** What a peer has promised in a bucket with a leader, and must still know after a crash. */
export interface Pledge {
  /** See `Voter`; `null`: it was lost with a damaged store. */
  readonly seat: string | null;
  readonly founding: Founding | null;
  /** The highest term seen, and the seat that has got its vote there. */
  readonly term: number;
  readonly votedFor: string | null;
  /** The term whose leader has sent the tail. */
  readonly tailTerm: number;
  /** Values were shed for deletes that are still to come: the store is not read before it has this write. */
  readonly wholeFrom?: number;
}

export const NO_PLEDGE: Pledge = { seat: null, founding: null, term: 0, votedFor: null, tailTerm: 0 };

/** Frames of writes that are not decided yet, in base64, each with its last seq. */
type StoredTail = readonly (readonly [last: number, frame: string])[];

export interface StoredLedger {
  readonly pledge: Pledge;
  readonly tail: StoredTail;
}

/** A change of that. */
export interface LedgerRow {
  readonly bucket: BucketName;
  /** Absent where it stays. */
  readonly pledge?: Pledge;
  /** Of the tail what ends beyond this seq stays; `null`: none of it. */
  readonly keepsAfter: number | null;
  readonly appended: StoredTail;
}

export function ledgerAfter(
  before: StoredLedger | undefined,
  { pledge, keepsAfter, appended }: LedgerRow,
): StoredLedger {
  const kept = before?.tail.filter(([last]) => last > (keepsAfter ?? Infinity)) ?? [];
  return { pledge: pledge ?? before?.pledge ?? NO_PLEDGE, tail: [...kept, ...appended] };
}
