import type { BucketName } from '../../model/base/ids.ts';
import type { BootstrapConfig, Voter } from '../../protocol/bootstrap-config.ts';

/**
 * The Raft state of a leader bucket that must survive a crash. It is stored as JSON, so the field names
 * are part of the log format (docs/internals/storage.md).
 */
export interface HardState {
  /**
   * The voter id of this peer (see `Voter.voterId`), or `null` if the id was lost when the store became
   * corrupt.
   */
  readonly voterId: string | null;
  /** The configuration with which the voter group was first formed, or `null` before that. */
  readonly bootstrapConfig: BootstrapConfig | null;
  /** The voters that this peer last proposed, if the config gives only their number. */
  readonly selectedVoters?: readonly Voter[];
  /** The highest term seen. */
  readonly term: number;
  /** The voter id that this peer voted for in `term`. */
  readonly votedFor: string | null;
  /** The term of the leader that sent the uncommitted entries. */
  readonly logTerm: number;
  /**
   * The log index that the store must reach before reads can resume. It is set when repair has removed
   * deleted values, but the writes that deleted them have not arrived yet.
   */
  readonly consistentFrom?: number;
}

export const EMPTY_HARD_STATE: HardState = {
  voterId: null,
  bootstrapConfig: null,
  term: 0,
  votedFor: null,
  logTerm: 0,
};

/** Frames of uncommitted writes, encoded in base64. Each frame is paired with its last sequence number. */
type StoredFrames = readonly (readonly [last: number, frame: string])[];

export interface StoredRaftLog {
  readonly hardState: HardState;
  readonly uncommitted: StoredFrames;
}

/** A change of a `StoredRaftLog`. The field names are part of the log format. */
export interface RaftLogChange {
  readonly bucket: BucketName;
  /** The new hard state. Absent if it is unchanged. */
  readonly hardState?: HardState;
  /**
   * Stored frames whose last sequence number is greater than this are kept, and the rest are discarded.
   * `null` discards all stored frames.
   */
  readonly keepAfterSeq: number | null;
  readonly appended: StoredFrames;
}

export function applyRaftLogChange(
  before: StoredRaftLog | undefined,
  { hardState, keepAfterSeq, appended }: RaftLogChange,
): StoredRaftLog {
  const stored = before?.uncommitted ?? [];
  const kept = keepAfterSeq === null ? [] : stored.filter(([last]) => last > keepAfterSeq);
  return {
    hardState: hardState ?? before?.hardState ?? EMPTY_HARD_STATE,
    uncommitted: [...kept, ...appended],
  };
}
