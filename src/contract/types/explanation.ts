import type { PeerId } from '../../model/base/ids.js';
import type { BucketPolicy } from './bucket-policy.js';

/** A peer, where it is known. */
export interface PeerRef {
  readonly id: PeerId;
  /** What people call it; `null` when it was not heard. */
  readonly name: string | null;
}

/** A write as `explain` tells of it. */
export interface ExplainedWrite {
  /** Of sets: the member that it added or removed. */
  readonly member?: string;
  readonly version: string;
  readonly timestamp: string;
  /** When the value ends, milliseconds since 1970; only where it does. */
  readonly expiresAt?: number;
  /** Of one that stands and ends: how long it is still there, milliseconds; 0 once it has ended. */
  readonly ttlMs?: number;
  /** Of one that stands: how many tags it has, if any. Their names are kept nowhere. */
  readonly tags?: number;
  /** The time in the timestamp, milliseconds since 1970; `null` in a bucket with a leader, whose timestamps are numbers. */
  readonly time: number | null;
  readonly writerId: string;
  /** Which peer writes, or wrote, under that writer id; `null` when nobody has told. */
  readonly peer: PeerRef | null;
  /** How it came here; `null` when that was before this peer's start, or too long ago. */
  readonly received: ExplainedArrival | null;
}

/** When and how a write came to this peer. */
export interface ExplainedArrival {
  /** Milliseconds since 1970. */
  readonly at: number;
  /** `written` here, `committed` by the voters of its bucket, or sent by `peer`: at once (`push`), in catching up (`delta`) or when differences were repaired (`repair`). */
  readonly via: 'written' | 'committed' | 'push' | 'delta' | 'repair';
  readonly peer?: PeerRef;
}

/** A write that stands. */
export interface CurrentWrite extends ExplainedWrite {
  /** JSON text; `null` for a delete or an expired value. For a counter, the total of its origin. */
  readonly value: string | null;
  /** The bytes of a value beyond `maxValueBytes`, which is empty then. */
  readonly omitted?: number;
}

/** A write that stood here and was replaced. */
export interface ReplacedWrite extends ExplainedWrite {
  /**
   * The first 200 bytes of the JSON text; `null` for a delete. Empty when the peer no longer has the text.
   * The peer erases the previews of a key when the key is deleted or gets a TTL.
   */
  readonly preview: string | null;
  /** Bytes of the whole text; 0 without a preview. */
  readonly bytes: number;
  /** Milliseconds since 1970. */
  readonly replacedAt: number;
}

/** What stands under a key, what it replaced, and where all of it came from. */
export interface Explanation {
  readonly bucket: string;
  readonly key: string;
  readonly policy: BucketPolicy;
  /** Ascending by timestamp, deletes too; of a set by member, 100 members at most. Empty when nothing is known of the key. */
  readonly writes: readonly CurrentWrite[];
  /** The last few since this peer's start, the last first; not of sets as a whole. */
  readonly replaced: readonly ReplacedWrite[];
  /** Under `siblings`: what a write names that replaces just these. */
  readonly context?: string;
  /** Whether a set has more members. */
  readonly more: boolean;
}
