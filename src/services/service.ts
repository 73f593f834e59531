import type { ErrorCode, RumeurError } from '../model/base/errors.js';
import type { OriginId, PeerId } from '../model/base/ids.js';
import type { Leadership } from '../model/consensus/leadership.js';
import type { LocalOp } from '../model/write-op.js';
import type { Quorum } from '../model/quorum.js';
import type { AddressSource } from '../protocol/address-book.js';
import type { Direction } from '../net/transport.js';
import type { BucketPolicy } from '../contract/types/bucket-policy.js';
import type { BucketComparison, VerifyOptions } from '../contract/types/comparison.js';
import type { Explanation } from '../contract/types/explanation.js';
import type { Health, ReplacedMember, WriteError } from '../contract/types/health.js';
import type { Led } from './consensus/led.js';
import type { IncrementOptions, CommitOptions } from '../contract/types/options.js';
import type { Confirmation, QuorumTarget } from './kv/writes/quorum.js';
import type { InvalidateFilter } from '../contract/pattern.js';
import type { Held, Reads, Siblings, Soon } from './kv/reads.js';
import type { LatencyStats } from '../contract/types/latency.js';
import type { Overview } from './diagnostics/overview.js';
import type { RowChange, Told, TopicMessage } from '../contract/types/events.js';
import type { InviteResult, InviteOptions, JoinResult } from '../contract/types/admission.js';
import type { TokenService } from '../contract/types/tokens.js';
import type { MemoryStatus } from '../model/memory-state.js';

export type * from './kv/reads.js';

/**
 * One key to write: a value (JSON text, already validated) or `null` to delete, perhaps with the context of what
 * its writer had seen; or an increment. Members of sets go through `addMembers` and `removeMembers`.
 */
export type WriteOp = LocalOp & {
  /** How long the value is there, milliseconds; without it, until it is replaced. @throws `UNSUPPORTED_BY_POLICY` where another policy than lww or leader rules */
  readonly ttlMs?: number;
  /** An absolute alternative to `ttlMs`, in milliseconds since 1970. */
  readonly expiresAt?: number;
};

/** `found`: whether a live value stood under the key before. A delete that found nothing writes nothing. */
export interface WriteResult {
  readonly found: boolean;
  /** `origin.seq`, absent when nothing was written. */
  readonly version?: string;
  /** 16 hex digits, absent when nothing was written. */
  readonly timestamp?: string;
}

/** What an increment has led to, as this peer sees it. */
export interface IncrementResult {
  readonly value: number;
  readonly version: string;
  readonly timestamp: string;
}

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
  direction: Direction | null;
  /** How its address came to us; `inbound` when only by its own dial. */
  discoveredVia: AddressSource | 'inbound';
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

/**
 * What a peer holds. Keys and values are validated by the caller with `contract/values.ts`. Reads see what was written before,
 * whether or not that has been acknowledged; in a bucket with a leader, once it is decided.
 *
 * Whatever names a bucket may fail with `BUCKET_UNKNOWN`, whatever its policy does not allow with `UNSUPPORTED_BY_POLICY`, whatever reads
 * or writes the store with `DISK_FAILED`.
 */
export interface DataService extends Reads {
  /** @throws `UNSUPPORTED_BY_POLICY` where values do not stand side by side */
  siblings(bucket: string, key: string): Soon<Siblings>;
  /**
   * One commit; resolves when it is as durable as configured. One result for each op, in order.
   *
   * In a bucket of sets only deletes are taken. One removes the members that its set has here, in a commit for each 1,000 of
   * them, one after the other: after an error or a crash in between some are gone and some are left.
   * @param safety how long a leader is waited for, and whether its disk alone will do
   */
  write(bucket: string, ops: readonly WriteOp[], safety?: CommitOptions): Promise<WriteResult[]>;
  /** @param by a safe integer, negative to decrement. @throws `VALUE_INVALID` when the sum would not be one */
  increment(bucket: string, key: string, by: number, options?: IncrementOptions): Promise<IncrementResult>;
  /** One commit; resolves with how many of them were no members before. */
  addMembers(
    bucket: string,
    key: string,
    members: readonly string[],
    idempotencyKey?: string,
  ): Promise<number>;
  /** One commit; resolves with how many of them were members. */
  removeMembers(
    bucket: string,
    key: string,
    members: readonly string[],
    idempotencyKey?: string,
  ): Promise<number>;
  /**
   * Calls `listener` after each change of a key that starts with `prefix`; returns the way to stop it. When the disk fails
   * it ends by itself, with `DISK_FULL` or `DISK_FAILED`: changes that were told of may be undone.
   */
  watch(
    bucket: string,
    prefix: string,
    listener: (change: RowChange) => void,
    ended: (error: RumeurError) => void,
  ): () => void;
  /**
   * The changes of a bucket since a cursor, one for each key that has changed, and those that follow, until `signal` ends it.
   * @throws `ARGUMENT_INVALID`; in the feed `CURSOR_EXPIRED`
   */
  changes(bucket: string, prefix: string, since: string, signal: AbortSignal): AsyncIterable<Told>;
  /** The cursor in these changes that covers all that is here now. */
  cursor(bucket: string, prefix: string): string;
  /** Where what stands under a key came from. */
  explain(bucket: string, key: string, maxValueBytes?: number): Soon<Explanation>;
  /** The name of the peer that writes, or wrote, under an origin; `undefined` when nobody has told. */
  writerOf(origin: OriginId): string | undefined;
  /** A bucket with a leader; without a name `locks`, else `default`, else the only one. @throws `UNSUPPORTED_BY_POLICY` */
  led(bucket?: string): Led;
  policyOf(bucket: string): BucketPolicy;
  buckets(): Record<string, BucketInfo>;
}

/**
 * What a running peer offers to its own process; the library, the Socket.IO events and later surfaces stand on it.
 * Every failure is a RumeurError.
 */
export interface PeerService extends DataService {
  readonly overview: Overview;
  /** @throws `ARGUMENT_INVALID` for what is no peer's url */
  addPeer(url: string): Promise<void>;
  /** @throws `SECURITY_DISABLED` at a peer with security off, `ARGUMENT_INVALID` */
  invite(options: InviteOptions): InviteResult;
  /** Spends an invitation, and links to who has made it. @throws `SECURITY_DISABLED`, `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `PEER_REFUSED`, `CLOCK_DRIFT`, `CLUSTER_MISMATCH` */
  join(invitation: string): Promise<JoinResult>;
  /** @throws `SECURITY_DISABLED` at a peer with security off */
  tokens(): TokenService;
  /**
   * Keeps a peer out, here or, where it is evicted, everywhere. @param peer its id, name or url
   * @throws `NOT_FOUND` for a peer that is not known, `ARGUMENT_INVALID` for a name that several have
   */
  removePeer(peer: string, isEvicted: boolean): Promise<void>;
  /** Compares with every neighbour; resolves when all have answered or are late, so that `status` tells how things stand. */
  checkSync(): Promise<SyncCheck>;
  /**
   * Compares data with linked peers entry by entry, bucket by bucket and one after the other, and changes nothing.
   * @throws `NOT_FOUND` for a peer that is not known, `PEER_UNREACHABLE` for one without a link, `OVERLOADED`
   */
  verify(options?: VerifyOptions): Promise<BucketComparison[]>;
  /**
   * Deletes values of a bucket with the policy lww: what is here at once, and what others wrote before when it comes.
   * @param caller the client's `callerId`, for its share of the invalidation rules
   * @returns how many were here. @throws `RATE_LIMITED` when the caller has used up that share
   */
  invalidate(bucket: string, invalid: InvalidateFilter, caller?: string): Promise<number>;
  /** Returns the number of values that `invalidate` would delete at this peer. */
  countMatches(bucket: string, filter: InvalidateFilter): Promise<number>;
  /** Everything as it is now, for as long as it is read. */
  snapshot(): Promise<Held>;
  /** Waits until `wanted` peers, this one included, have all of `target` on disk, or for `withinMs`. */
  confirm(bucket: string, target: QuorumTarget, wanted: Quorum, withinMs: number): Promise<Confirmation>;
  /** Tells whoever listens now, at any peer: at most once, and nothing is kept. @param message as a value is stored */
  publish(topic: string, message: string): void;
  /** @param pattern `*` stands for any characters. @returns the way to stop it */
  subscribe(pattern: string, listener: (message: TopicMessage) => void): () => void;
  getPeers(): PeerInfo[];
  status(): Status;
  health(): Health;
}
