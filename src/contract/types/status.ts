import type { ErrorCode } from '../../model/base/errors.js';
import type { PeerId } from '../../model/base/ids.js';
import type { Leadership } from '../../model/consensus/leadership.js';
import type { BucketPolicy } from './bucket-policy.js';
import type { ReplacedMember, WriteError } from './health.js';
import type { LatencyStats } from './latency.js';
import type { MemoryStatus } from '../../model/memory-state.js';

/**
 * `connecting`: never met yet; `suspect`: it does not answer, or there is no link any more; `down`: so for long, and its
 * neighbours have not heard it either, or, where we were never linked to it, three dials or more have failed; `alive`: in
 * a cluster too large to be linked to all, it has no link to us, and nobody says that it is down.
 */
export type PeerState = 'connected' | 'connecting' | 'suspect' | 'down' | 'alive';

/** One row of `getPeers`. */
export interface PeerInfo {
  /** Where the peer is reached; `null` for one that dialled us and advertises nothing. */
  url: string | null;
  id: PeerId | null;
  name: string | null;
  state: PeerState;
  /** Milliseconds, `null` before the first measurement. */
  rttMs: number | null;
  direction: 'in' | 'out' | null;
  /** How its address came to us; `inbound` when only by its own dial. */
  discoveredVia: 'config' | 'added' | 'gossip' | 'inbound';
  /** Of its key, where it is a member of a secure cluster. A link without one is not encrypted. */
  fingerprint?: string;
  /** At a secure peer, without a link: why the last dial was refused, as that a key is evicted or no member. */
  lastError?: string;
}

/** A bucket of this peer. */
export interface BucketInfo {
  policy: BucketPolicy;
  /** Live keys; of a bucket of sets, members. */
  keys: number;
  /** Keys under which several values stand side by side; absent when there are none. */
  conflicts?: number;
}

/** A member, perhaps this peer itself, that has not announced to have some of the tombstones that stand here. */
export interface GcBlocker {
  peer: PeerId;
  name: string;
  /** When it last announced what it has, milliseconds since 1970. */
  since: number;
}

/** One bucket, as this peer holds it. */
export interface BucketStatus extends BucketInfo {
  /** Standing tombstones. */
  tombstones: number;
  /** Who keeps tombstones from being dropped, the longest silent first, 8 at most. */
  gcBlockedBy: readonly GcBlocker[];
  /** For each origin the intervals up to which tombstones were dropped here; absent when none ever was. */
  gcWatermark?: Record<string, string>;
  /** The order-independent hash of the live entries, 32 hex digits. */
  hash: string;
  /** For each origin the covered intervals, `1-5,7-9`. */
  vector: Record<string, string>;
  /**
   * Only if more than 256 writers have ever written to the bucket: their number, and 32 hex digits over the
   * whole version vector. `vector` and `gcWatermark` then show only the 10 most recent writers.
   */
  writers?: { count: number; hash: string };
  /** Only with the policy `leader`. */
  leadership?: Leadership;
  /** Why a write to this bucket would fail at this peer now; absent while writes are accepted. */
  writeError?: WriteError;
  inSync: boolean;
}

/** Another peer, as `status` shows it. */
export interface PeerSync {
  id: PeerId;
  url: string | null;
  /** `null` as long as it has told none. */
  name: string | null;
  state: PeerState;
  /** Operations that it is known to have and we have not, and the other way round; without a link as of `asOf`. */
  behind: number;
  ahead: number;
  /** The same by bucket: those that differ. */
  buckets: Record<string, BucketLag>;
  /** Buckets that are not replicated with it, and what the two configs disagree about; absent when there are none. */
  refused?: Record<string, string>;
  /**
   * Operations at most that were sent, or that others may have sent, and that it may not have got all the same: it does not
   * answer, or did not when its link ended. They are not in `ahead`; absent when there are none.
   */
  unconfirmed?: number;
  /**
   * Without a link: when it was what `behind` and `ahead` say, milliseconds since 1970, and by what we know: by its last
   * link, when that ended, or by what it has announced since. Absent with a link, and when nothing is known.
   */
  asOf?: { at: number; by: 'link' | 'announcement' };
  /** Changes of what keys hold that came from it since this peer was started, by how they came; absent when there were none. */
  received?: { push: number; delta: number; repair: number };
  /** Operations that crossed the present link, pushes and deltas apart; absent without a link. */
  traffic?: {
    pushesSent: number;
    pushesReceived: number;
    deltasSent: number;
    deltasReceived: number;
    /** Comparisons that came to an answer on this link, whichever side began them; `counters.rounds` are those begun here. */
    rounds: number;
  };
}

/** How far a peer and we are from each other in one bucket. */
export interface BucketLag {
  behind: number;
  ahead: number;
  /**
   * Milliseconds since 1970: when the difference was first seen; of a peer without a link, when its link ended or it last
   * announced what it has (`asOf`). `null` when that is not known.
   */
  since: number | null;
}

/** What a comparison with all linked peers has come to. */
export interface SyncCheck {
  /** All of them have answered, and cover the same writes. */
  inSync: boolean;
  /** How many of them did not answer within 5 seconds; absent when all did. */
  timedOut?: number;
}

/** How the disk is, and what the store takes on it. */
export interface DiskStatus {
  /** `full` and `failed`: the peer can only be read, perhaps not even that, until it has got over it. */
  state: 'ok' | 'full' | 'failed';
  /** What is wrong, only where something is; `since` in milliseconds since 1970. */
  code?: ErrorCode;
  message?: string;
  since?: number;
  /** What the files with the data take, in bytes; what of that holds something, and what is free for later writes. */
  fileBytes: number;
  liveBytes: number;
  freeBytes: number;
  /**
   * What has come of a store that was found damaged since the start, when that is done: how many writes that nobody else had
   * are back, and how many pieces could not be read.
   */
  salvaged?: { restored: number; unreadable: number };
}

/** A peer and, as far as it knows, its cluster. */
export interface Status {
  id: PeerId;
  name: string;
  url: string;
  version: string;
  cluster: string;
  /** Of a secure peer: that of its key, and when its certificate ends, in milliseconds since 1970. */
  fingerprint?: string;
  certificateExpiresAt?: number;
  /** Present where the config lets in whoever reaches the port. */
  insecure?: true;
  uptimeMs: number;
  storage: string;
  durability: string;
  /** Nothing can be written at present: see `failure`. */
  readOnly: boolean;
  /** Why, since when in milliseconds since 1970; absent when all is well. `INTERNAL` is a mistake in Rumeur: the peer begins anew. */
  failure?: { code: ErrorCode; message: string; since: number };
  /** Absent for a store in memory. */
  disk?: DiskStatus;
  /** How full the JavaScript heap is. Absent while the store is read-only. */
  memory?: MemoryStatus;
  buckets: Record<string, BucketStatus>;
  peers: PeerSync[];
  /** Former identities of peers that should be evicted; absent when there are none. */
  replacedMembers?: readonly ReplacedMember[];
  /** Addresses at which no peer was met yet; absent when there are none. */
  unreachedSeeds?: { url: string; state: PeerState }[];
  /** In a cluster too large for links to all: below `min` more are dialled, beyond `max` some end. Absent in others. */
  activeView?: { min: number; max: number };
  inSync: boolean;
  /** Until when writes from the future are held back (milliseconds since 1970), by bucket; only where some are. */
  deferredUntil?: Record<string, number>;
  latency: LatencyStats;
  /** Counters since the start. */
  counters: Record<string, number>;
}
