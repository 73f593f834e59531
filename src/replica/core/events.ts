import type { PeerId } from '../../model/base/ids.js';
import type { Cell } from '../../model/cell.js';
import type { Entry } from '../../model/entry.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Link } from '../../protocol/link.js';
import type { Hello, RepairStart } from '../../protocol/messages.js';
import type { BucketState } from './bucket-state.js';
import type { RepairReport } from './repair-result.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Frame } from '../../protocol/frame/frame.js';

import type { LocalWrite } from './inputs-and-effects.js';

/** An event that one component emits. The other components handle it synchronously, in the same turn. */
export type ReplicaEvent =
  /** A link carries gossip from now on, instead of any older one to the same peer; or it does no longer. */
  | { readonly kind: 'linked'; readonly link: Link; readonly hello: Hello }
  | { readonly kind: 'unlinked'; readonly link: Link }
  /** Another link to the same peer has ended, and this one carries gossip. What was sent over the other may be lost if this one is older. */
  | { readonly kind: 'resumed'; readonly link: Link; readonly isOlder: boolean }
  /** Something that may happen once, when messages cross: the other side is sent away when it weighs too much, all together. */
  | { readonly kind: 'violation'; readonly link: Link; readonly what: string; readonly weight: number }
  /** The other side has broken the protocol: its link ends. */
  | { readonly kind: 'malformed'; readonly link: Link; readonly why: string }
  /** We have written; the entries ascend by seq. */
  | {
      readonly kind: 'wrote';
      readonly bucket: BucketState;
      readonly entries: readonly Entry[];
      /** The entries have waited for a flush. A neighbour may have fetched them by a delta meanwhile. */
      readonly wasDelayed?: true;
    }
  /** An idempotency record was stored, or deleted if `cell` is empty. */
  | { readonly kind: 'recorded'; readonly bucket: BucketState; readonly key: string; readonly cell: Cell }
  /** A majority has these writes, which are all new here. `from`: the link to their leader, unless we are it. */
  | {
      readonly kind: 'committed';
      readonly bucket: BucketState;
      readonly frame: Frame;
      readonly from: Link | undefined;
    }
  /** For this bucket we must be linked to these peers, however many others there are. */
  | { readonly kind: 'linksPinned'; readonly bucket: BucketState; readonly peers: readonly Voter[] }
  /** Somebody waits for writes that are missing here: the other side may have them. */
  | { readonly kind: 'behind'; readonly link: Link }
  /** The other side has told all that it covers of a bucket. */
  | {
      readonly kind: 'remoteVector';
      readonly link: Link;
      readonly bucket: BucketState;
      readonly covered: VersionVector;
    }
  /** Both sides cover the same writes of a bucket, and hold the same, or other data. */
  | { readonly kind: 'same'; readonly bucket: BucketState }
  | {
      readonly kind: 'diverged';
      readonly link: Link;
      readonly bucket: BucketState;
      readonly hasTtlDifference: boolean;
    }
  /** The other side has dropped tombstones of which we may hold what they deleted (rule 6): no delta before we have shed that. */
  | { readonly kind: 'repairRequired'; readonly link: Link; readonly bucket: BucketState }
  /** Values were taken out here whose deletes are forgotten: those lie among what the other side shows. */
  | { readonly kind: 'purge'; readonly bucket: BucketState; readonly there: RepairStart }
  /** There may be something to fetch that was not there, or nobody could be asked for. */
  | { readonly kind: 'mayFetch' }
  /** A comparison entry by entry has ended, whatever came of it. */
  | {
      readonly kind: 'repairEnded';
      readonly link: Link;
      readonly bucket: BucketState;
      readonly report: RepairReport;
    }
  /** The other side has other records of members than we. */
  | { readonly kind: 'membersDiffer'; readonly link: Link }
  /** Somebody has evicted this peer, or added it again. */
  | { readonly kind: 'banned' | 'readmitted'; readonly peer: PeerId }
  /** The register of a secure cluster has grown. */
  | { readonly kind: 'trustChanged' }
  /** The peer itself has this to write: nobody waits for it. */
  | { readonly kind: 'internalWrite'; readonly write: LocalWrite }
  /** Several have not heard this peer for long, and it cannot be reached. */
  | { readonly kind: 'down'; readonly peer: PeerId };

export type ReplicaEventOf<K extends ReplicaEvent['kind']> = Extract<ReplicaEvent, { kind: K }>;
