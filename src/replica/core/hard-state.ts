import type { BucketName } from '../../model/base/ids.js';
import type { BootstrapConfig } from '../../protocol/bootstrap-config.js';

/** What a peer has promised in a bucket with a leader, and must still know after a crash. */
export interface HardState {
  /** See `Voter`; `null`: it was lost with a damaged store. */
  readonly seat: string | null;
  readonly founding: BootstrapConfig | null;
  /** The highest term seen, and the seat that has got its vote there. */
  readonly term: number;
  readonly votedFor: string | null;
  /** The term whose leader has sent the tail. */
  readonly tailTerm: number;
  /** Values were shed for deletes that are still to come: the store is not read before it has this write. */
  readonly wholeFrom?: number;
}

export const EMPTY_HARD_STATE: HardState = {
  seat: null,
  founding: null,
  term: 0,
  votedFor: null,
  tailTerm: 0,
};

/** Frames of writes that are not decided yet, in base64, each with its last seq. */
type StoredFrames = readonly (readonly [last: number, frame: string])[];

export interface StoredRaftLog {
  readonly pledge: HardState;
  readonly tail: StoredFrames;
}

/** A change of that. */
export interface RaftLogChange {
  readonly bucket: BucketName;
  /** Absent where it stays. */
  readonly pledge?: HardState;
  /** Of the tail what ends beyond this seq stays; `null`: none of it. */
  readonly keepsAfter: number | null;
  readonly appended: StoredFrames;
}

export function applyRaftLogChange(
  before: StoredRaftLog | undefined,
  { pledge, keepsAfter, appended }: RaftLogChange,
): StoredRaftLog {
  const kept = before?.tail.filter(([last]) => last > (keepsAfter ?? Infinity)) ?? [];
  return { pledge: pledge ?? before?.pledge ?? EMPTY_HARD_STATE, tail: [...kept, ...appended] };
}
