import type { BucketName } from '../../model/base/ids.js';
import type { BootstrapConfig } from '../../protocol/raft-bootstrap-config.js';

/**
 * The Raft state of a consensus bucket that must survive a crash. It is stored as JSON, so the field names
 * are part of the log format (docs/internals/log-format.md).
 */
export interface HardState {
  /** The voter id of this peer; see `Voter.seat`. `null` if it was lost with a damaged store. */
  readonly seat: string | null;
  /** The bootstrap config; `null` until the group is bootstrapped. */
  readonly founding: BootstrapConfig | null;
  /** The highest term seen, and the seat that has got its vote there. */
  readonly term: number;
  readonly votedFor: string | null;
  /** The term of the leader that sent the uncommitted entries. */
  readonly tailTerm: number;
  /** Repair purged values whose deletes have not arrived. Reads wait until the store has this index. */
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

/** A change of a `StoredRaftLog`. The field names are part of the log format. */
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
