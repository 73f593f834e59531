import type { PeerId } from '../../model/base/ids.ts';
import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import type {
  AckRequest,
  AckResponse,
  Hello,
  IdleWriter,
  RepairStart,
  Vectors,
} from '../../protocol/messages.ts';
import type { BucketState } from './bucket-state.ts';
import type { RepairReport } from './repair-result.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import type { Frame } from '../../protocol/frame/frame.ts';

import type { LocalWrite } from './inputs-and-effects.ts';

/**
 * Receives the vectors of a neighbour that differ from those in the digest, or `undefined` if either peer has
 * skipped the comparison.
 */
export type DigestCallback = (differing: Vectors['buckets'] | undefined) => void;

/**
 * An event that one component emits. The other components handle it synchronously, in the same
 * `Replica.handle` call.
 */
export type ReplicaEvent =
  /**
   * `linked` means that the link has become the active link to its peer, replacing any older link. `unlinked`
   * means that the link is no longer active.
   */
  | { readonly kind: 'linked'; readonly link: Link; readonly hello: Hello }
  | { readonly kind: 'unlinked'; readonly link: Link }
  /**
   * Another link to the same peer has closed, and `link` is now the active link. If `link` is the older of
   * the two, messages sent on the closed link may have been lost. An on-demand link that joins the partial
   * view has missed messages too, and causes the same event.
   */
  | { readonly kind: 'resumed'; readonly link: Link; readonly isOlder: boolean }
  /** A part of a slow message has arrived. The further messages of the link wait behind it. */
  | { readonly kind: 'receiving'; readonly link: Link }
  /** The remote peer has sent a malformed message, so the link must be closed. */
  | { readonly kind: 'malformed'; readonly link: Link; readonly reason: string }
  /**
   * This peer has started or stopped holding a bucket, and `ReplicaCore.buckets` already reflects the change.
   * The buckets that exist at the start have no `bucketOpened` event.
   */
  | { readonly kind: 'bucketOpened'; readonly bucket: BucketState }
  | { readonly kind: 'bucketClosed'; readonly bucket: BucketState }
  /** A component has a write that can wait. It should postpone the write if `awaitsWriterId` is then set. */
  | { readonly kind: 'writerIdNeeded' }
  /** This peer has taken a new writer id, because it lacks earlier writes of `writer`. */
  | { readonly kind: 'writerIdAbandoned'; readonly writer: IdleWriter }
  /** `bucket.copy` has changed. */
  | { readonly kind: 'copyChanged'; readonly bucket: BucketState }
  /**
   * An active link has started or stopped replicating a bucket, because one end has opened or closed it. The
   * buckets that a link shares from its handshake on have no `shared` event.
   */
  | { readonly kind: 'shared'; readonly link: Link; readonly bucket: BucketState }
  | { readonly kind: 'unshared'; readonly link: Link; readonly bucket: BucketState }
  /** This peer has made local writes. The entries are sorted by sequence number. */
  | {
      readonly kind: 'wrote';
      readonly bucket: BucketState;
      readonly entries: readonly Entry[];
      /**
       * Set if the entries were held back until a flush. A neighbour may already have fetched them in a
       * delta.
       */
      readonly wasDelayed?: true;
    }
  /** The same as `wrote`, for writes that are already encoded. */
  | { readonly kind: 'wroteFrame'; readonly bucket: BucketState; readonly frame: Frame }
  /** The entries of a record have changed, and it has or had several. */
  | {
      readonly kind: 'recordConflict';
      readonly bucket: BucketState;
      readonly key: string;
      readonly cell: Cell;
    }
  /** A write has made erasure rules pending. */
  | { readonly kind: 'rulesPending'; readonly bucket: BucketState }
  /** An idempotency record or the entry of erasure rules was stored, or deleted if `cell` is empty. */
  | { readonly kind: 'recorded'; readonly bucket: BucketState; readonly key: string; readonly cell: Cell }
  /**
   * A quorum has stored these writes. All of the writes are new to this peer. `from` is the link to the
   * leader, or `undefined` if this peer is the leader.
   */
  | {
      readonly kind: 'committed';
      readonly bucket: BucketState;
      readonly frame: Frame;
      readonly from: Link | undefined;
    }
  /** This peer must stay connected to these voters of the bucket, even in a partial view. */
  | {
      readonly kind: 'linksPinned';
      readonly bucket: BucketState;
      readonly peers: readonly Pick<Voter, 'peer' | 'name' | 'url'>[];
    }
  /** This peer is about to report that it is no longer new. */
  | { readonly kind: 'caughtUp' }
  /** A link has had no room for a write or an announcement, so the remote peer misses it. */
  | { readonly kind: 'congested'; readonly link: Link }
  /** The disk of this peer counts towards its own quorums, so it requests an ack from itself too. */
  | { readonly kind: 'ownAckWanted'; readonly request: AckRequest }
  | { readonly kind: 'ownAck'; readonly response: AckResponse }
  /** The wall clock has jumped since the last turn. `byMs` is negative if it was set back. */
  | { readonly kind: 'clockJumped'; readonly byMs: number }
  /** A component needs a ping on the link, for a current round-trip time or progress report, or to report `newHops`. */
  | { readonly kind: 'rttWanted'; readonly link: Link }
  /** A link has become near or far. */
  | { readonly kind: 'distanceChanged' }
  /** A caller is waiting for missing writes, which the remote peer may have. */
  | { readonly kind: 'behind'; readonly link: Link }
  /** A component needs the current vectors of a neighbour. `onAnswer` is not called if the link closes. */
  | { readonly kind: 'vectorsWanted'; readonly link: Link; readonly onAnswer: DigestCallback }
  /** The remote peer needs the local version vector of a bucket. */
  | { readonly kind: 'vectorNeeded'; readonly link: Link; readonly bucket: BucketState }
  /** The remote peer has sent its complete version vector of a bucket. */
  | {
      readonly kind: 'remoteVector';
      readonly link: Link;
      readonly bucket: BucketState;
      readonly covered: VersionVector;
    }
  /**
   * Both peers have the same version vector for a bucket. The event's kind is `same` if their data is also
   * equal, and `diverged` if it is not.
   */
  | { readonly kind: 'same'; readonly bucket: BucketState }
  | {
      readonly kind: 'diverged';
      readonly link: Link;
      readonly bucket: BucketState;
      readonly hasTtlDifference: boolean;
    }
  /** The version vectors are equal, but one of the peers has purged values whose deletes neither has received. */
  | {
      readonly kind: 'purgedAhead';
      readonly link: Link;
      readonly bucket: BucketState;
      readonly hasTtlDifference: boolean;
    }
  /**
   * The remote peer has garbage-collected tombstones that this peer never received. A repair must remove the
   * deleted values before this peer can request a delta (rule "watermark check" in
   * docs/internals/replication.md).
   */
  | { readonly kind: 'repairRequired'; readonly link: Link; readonly bucket: BucketState }
  /**
   * Repair has removed values that the remote peer had deleted. The version vector in `remote` includes those
   * deletes.
   */
  | { readonly kind: 'valuesRemoved'; readonly bucket: BucketState; readonly remote: RepairStart }
  /**
   * It may now be worth requesting a delta, because more writes are missing or a source has become available.
   */
  | { readonly kind: 'mayFetch' }
  /** A repair session has ended, with any outcome. */
  | {
      readonly kind: 'repairEnded';
      readonly link: Link;
      readonly bucket: BucketState;
      readonly report: RepairReport;
    }
  /** The member records of the remote peer differ from the local ones. */
  | { readonly kind: 'membersDiffer'; readonly link: Link }
  /** An operator has evicted `peer` (`banned`), or has added it back (`readmitted`). */
  | { readonly kind: 'banned' | 'readmitted'; readonly peer: PeerId }
  /** This peer has refused a link to the banned `peer`. */
  | { readonly kind: 'banEnforced'; readonly peer: PeerId }
  /** The member record of the departed `peer` has expired. Components drop what they keep about it. */
  | { readonly kind: 'forgotten'; readonly peer: PeerId }
  /** The trust store of a secure cluster has new records. */
  | { readonly kind: 'trustChanged' }
  /** A component requests a local write on its own behalf. No caller waits for the result. */
  | { readonly kind: 'internalWrite'; readonly write: LocalWrite }
  /** The failure detector has confirmed that `peer` is down. */
  | { readonly kind: 'down'; readonly peer: PeerId }
  /** The member table now shows `peer` as down, on the report of this peer or of another. */
  | { readonly kind: 'memberDown'; readonly peer: PeerId };

export type ReplicaEventOf<K extends ReplicaEvent['kind']> = Extract<ReplicaEvent, { kind: K }>;
