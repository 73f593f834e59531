import type { RumeurError } from '../../model/base/errors.js';
import type { BucketName, LinkId, PeerId, SessionId } from '../../model/base/ids.js';
import type { Cell } from '../../model/cell.js';
import type { Entry } from '../../model/entry.js';
import type { LocalOp } from '../../model/write-op.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Quorum } from '../../model/quorum.js';
import type { StoreBatch } from '../state/store-interface.js';
import type { VerifyResult } from './repair-result.js';
import type { LeaderCommand, CommandResult } from '../../model/consensus/proposal.js';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.js';
import type { TracedWrite, StatusResponse, StatusRequest } from '../../protocol/messages.js';
import type { PeerIdentity } from '../../protocol/peer-identity.js';
import type { MemoryState } from '../../model/memory-state.js';

/** One local write, or several in one commit: all of `ops` or, with an error, none. */
export interface LocalWrite {
  readonly bucket: BucketName;
  readonly ops: readonly LocalOp[];
}

/** Everything that can happen to a replica. Inputs of the same kind that arrived together come together. */
export type ReplicaInput =
  | { readonly kind: 'writes'; readonly writes: readonly LocalWrite[] }
  | { readonly kind: 'received'; readonly messages: readonly ReceivedMessage[] }
  | {
      readonly kind: 'linkOpened';
      readonly link: LinkId;
      readonly direction: 'in' | 'out';
      readonly remote: string;
      readonly url?: string | undefined;
      readonly identity?: PeerIdentity | undefined;
    }
  | { readonly kind: 'linkClosed'; readonly link: LinkId; readonly reason: string }
  | { readonly kind: 'dialFailed'; readonly url: string; readonly reason: string }
  | { readonly kind: 'addPeer'; readonly request: number; readonly url: string }
  | { readonly kind: 'removePeer'; readonly request: number; readonly target: string }
  /** A peer will not come back: it holds back no tombstones any more. */
  | { readonly kind: 'evict'; readonly request: number; readonly target: string }
  /** Compares with every neighbour now; the reply comes when all have answered or time is up. */
  | { readonly kind: 'compare'; readonly request: number }
  /** Compares one bucket, or each, with one linked peer, or with each, entry by entry; nothing is changed. */
  | {
      readonly kind: 'verify';
      readonly request: number;
      /** A peer id, or a canonical url. */
      readonly target?: string;
      readonly bucket?: BucketName;
    }
  /**
   * Of a former life of the store, which had ended by damage: what nobody else has is put back. The reply comes when that is done, which waits for
   * the neighbours; the next part may come then.
   */
  | {
      readonly kind: 'restore';
      readonly request: number;
      readonly bucket: BucketName;
      readonly entries: readonly Entry[];
    }
  /** That was all. */
  | { readonly kind: 'restored' }
  /**
   * Waits until `wanted` peers, this one included, have all of `dots` on disk, or until the timeout.
   * With no dots, it waits until that many peers respond.
   */
  | {
      readonly kind: 'confirm';
      readonly request: number;
      readonly bucket: BucketName;
      readonly dots: VersionVector;
      readonly wanted: Quorum;
      readonly withinMs: number;
    }
  /** Tells whoever listens, at any peer, and leaves no trace. */
  | { readonly kind: 'publish'; readonly topic: string; readonly message: string }
  /** Asks all peers how they are, and how these writes came to them; and answers who has asked so. */
  | { readonly kind: 'statusRequest'; readonly round: number; readonly traced: readonly TracedWrite[] }
  | { readonly kind: 'statusResponse'; readonly to: SessionId; readonly round: number; readonly text: string }
  /** For the leaders of buckets. */
  | { readonly kind: 'commands'; readonly commands: readonly SubmittedCommand[] }
  /** Waits until a bucket with a leader may be read here. */
  | {
      readonly kind: 'catchUp';
      readonly request: number;
      readonly bucket: BucketName;
      readonly withinMs: number;
    }
  /** Founds a bucket with a leader anew, from what is here. */
  | { readonly kind: 'recoverQuorum'; readonly request: number; readonly bucket: BucketName }
  /** Everything persisted up to the step with this mark is on the disk. */
  | { readonly kind: 'flushed'; readonly mark: number }
  /** The memory state of the process has changed. A replica starts with `ok`. */
  | { readonly kind: 'memory'; readonly state: MemoryState }
  /** The time that the last step asked for has come. */
  | { readonly kind: 'wake' }
  /** The process is about to leave. */
  | { readonly kind: 'leave' };

export interface SubmittedCommand {
  readonly request: number;
  readonly bucket: BucketName;
  readonly command: LeaderCommand;
  readonly withinMs: number;
}

export interface ReceivedMessage {
  readonly link: LinkId;
  readonly bytes: Uint8Array;
}

export type { Quorum };

/** What a request has come to. */
export interface ReplicaReply {
  readonly request: number;
  readonly outcome: RequestOutcome | RumeurError;
}

/** What a request was for, or nothing but that it is done. */
export type RequestOutcome =
  | { readonly kind: 'restored'; readonly count: number }
  | { readonly kind: 'verified'; readonly comparisons: readonly VerifyResult[] }
  | { readonly kind: 'commandResult'; readonly result: CommandResult }
  | { readonly kind: 'quorumRecovered'; readonly result: QuorumRecoveryResult }
  /** `members`: of how many peers. */
  | {
      readonly kind: 'confirmed';
      readonly isReached: boolean;
      readonly holders: readonly PeerId[];
      readonly members: number;
    }
  /**
   * `timedOut`, of a comparison: how many neighbours did not answer in time; absent when all did.
   * `isUnconfirmed`: all answered, but one had other writes, or a link came up after the round began.
   */
  | { readonly kind: 'done'; readonly timedOut?: number; readonly isUnconfirmed?: true };

/** What a write has come to: one result for each op, or the reason why none of them was done. */
export type WriteOutcome = readonly OpResult[] | RumeurError;

/** `found`: a live value stood there before. `entry` is absent when nothing was written. */
export interface OpResult {
  readonly found: boolean;
  readonly entry?: Entry;
  /** What stands under the key now. */
  readonly cell: Cell;
  /** The value of the counter after an increment. */
  readonly sum?: number;
}

/** Who a write came from, and how. */
export interface ChangeSource {
  readonly peer: PeerId;
  readonly via: 'push' | 'delta' | 'repair';
}

/** A key whose live content has changed. */
export interface CellUpdate {
  readonly bucket: BucketName;
  /** The write that came; where one was taken out without another in its place, that one. */
  readonly entry: Entry;
  /** What stood under the key until then. */
  readonly before: Cell;
  /** What stands under the key now. */
  readonly cell: Cell;
  /** Absent for what was written here. */
  readonly from: ChangeSource | undefined;
}

/** A message to whoever listens to its topic now. */
export interface PublishedMessage {
  readonly topic: string;
  /** As a value is stored. */
  readonly message: string;
  readonly from: PeerId;
}

/** What the replica only carries. */
export type Delivery = PublishedMessage | StatusRequest | StatusResponse;

/** The two times of an input. Deadlines live on the monotonic one, so that a wall clock that jumps stops nothing. */
export interface Now {
  /** Milliseconds since some moment; never goes back. */
  readonly mono: number;
  /** Milliseconds since 1970 by this machine's wall clock, right or wrong. */
  readonly wall: number;
}

/** Something that people should read in the log. */
export interface LogEvent {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  /** A stable name for machines. */
  readonly event: string;
  readonly message: string;
  readonly fields?: Readonly<Record<string, unknown>>;
}

/**
 * What is to be done, in this order: persist (what follows may rely on it), send, close, dial, answer writes (as durable as
 * configured), reply, tell watchers, log, and come back with `wake` at `wakeAt`.
 */
export interface Step {
  readonly persist: StoreBatch | undefined;
  readonly sends: readonly { readonly link: LinkId; readonly bytes: Uint8Array }[];
  readonly closes: readonly { readonly link: LinkId; readonly reason: string }[];
  readonly dials: readonly string[];
  readonly replies: readonly ReplicaReply[];
  /** Of an input of writes, what each of them has come to. */
  readonly writeOutcomes: readonly WriteOutcome[] | undefined;
  readonly changes: readonly CellUpdate[];
  readonly deliveries: readonly Delivery[] | undefined;
  readonly logEvents: readonly LogEvent[];
  /** When given, `flushed` with this mark is to follow once all that was persisted up to this step is on the disk. */
  readonly flushMark: number | undefined;
  /** On the monotonic clock; in the past means at once, infinite never. */
  readonly wakeAt: number;
}
