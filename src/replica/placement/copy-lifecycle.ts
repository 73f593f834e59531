import { LogThrottle } from '../../model/base/log-throttle.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { BucketDefinition } from '../../model/placement/statements.ts';
import { CONFIG_ID, listStoredNames, parseStoredName } from '../../model/placement/stored-names.ts';
import { MAX_BUCKETS } from '../../protocol/limits.ts';
import { type BucketState, hasUncoveredDeletes } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { CopyQueries, CopySource } from './copy-queries.ts';
import type { Handover } from './handover.ts';
import type { LocalCopies } from './local-copies.ts';

/** A joining copy waits this long for the first report of each neighbour, if another one has reported. */
const REPORT_TIMEOUT_MS = 2_000;
/** The interval between the steps of a handover. It also limits how often a copy changes its state. */
const POLL_MS = 250;
/** The maximum number of shards that this peer fetches at a time. */
const MAX_JOINING_SHARDS = 4;
/**
 * A joining shard without a source counts towards that maximum for this long, while its holders are dialled.
 */
const SOURCE_WAIT_MS = 3_000;

/** Decides when this peer opens, serves and wipes its copies. See "Copies" in docs/internals/placement.md. */
export class CopyLifecycle {
  readonly #core: ReplicaCore;
  readonly #copies: LocalCopies;
  readonly #queries: CopyQueries;
  readonly #handover: Handover;
  readonly #logThrottle = new LogThrottle();
  /** The copies that were `joining` when the store was opened for recovery. */
  readonly #salvaged: BucketState[];
  #joining: BucketState[] = [];
  /** The complete copies that this peer should not have. */
  #unassigned: BucketState[] = [];
  /** The version of the placement at the last `#reconcile`. */
  #version = -1;
  #pollAt = 0;
  /** When each joining shard was opened, or last had a source. */
  readonly #activeAt = new WeakMap<BucketState, number>();
  /** The number of further shards that `#reconcile` may open. It is negative if shards are waiting. */
  #freeSlots = 0;

  constructor(core: ReplicaCore, copies: LocalCopies, queries: CopyQueries, handover: Handover) {
    this.#handover = handover;
    this.#core = core;
    this.#copies = copies;
    this.#queries = queries;
    this.#salvaged = core.isRecovered
      ? []
      : [...core.buckets.values()].filter(({ copy }) => copy === 'joining');
  }

  end(turn: Turn): void {
    const { version } = this.#core.placement;
    const hasWaitingShards = this.#freeSlots < 0;
    const isShardRetryDue = hasWaitingShards && turn.now >= this.#pollAt;
    if (version !== this.#version || isShardRetryDue) {
      this.#version = version;
      this.#reconcile(turn);
    }
    if (this.#joining.length + this.#unassigned.length === 0) return;
    for (const bucket of this.#joining) {
      if (this.#hasCaughtUp(turn, bucket)) this.#copies.update(turn, bucket, 'serving');
    }
    if (turn.now < this.#pollAt) return;
    this.#pollAt = turn.now + POLL_MS;
    for (const bucket of this.#unassigned) this.#handover.advance(turn, bucket);
  }

  /** Whether a copy is moving, or a shard waits for a slot. */
  get isBusy(): boolean {
    return this.#joining.length + this.#unassigned.length > 0 || this.#freeSlots < 0;
  }

  nextWakeAt(now: number): number {
    if (this.#core.placement.version !== this.#version) return now;
    const isMoving = this.#joining.length + this.#unassigned.length > 0;
    return isMoving ? this.#pollAt : Infinity;
  }

  /**
   * After corruption, the copies of a store are no longer complete. If no other member has a complete copy,
   * the recovered writes are the best copy that exists.
   */
  onRecovered(turn: Turn): void {
    for (const bucket of this.#salvaged.splice(0)) {
      const isStillOpen = this.#core.buckets.get(bucket.name) === bucket;
      if (isStillOpen && !this.#isCompleteAnywhere(bucket.name)) {
        this.#copies.update(turn, bucket, 'serving');
      }
    }
    // Makes `end` reconcile again.
    this.#version = -1;
  }

  #reconcile(turn: Turn): void {
    const { placement, buckets } = this.#core;
    const { catalog } = placement;
    if (catalog.version > 0) {
      for (const name of this.#copies.listStored()) {
        if (catalog.isDeleted(parseStoredName(name))) this.#copies.delete(turn, name);
      }
    }
    const fetching = [...buckets.values()].filter((bucket) => this.#occupiesSlot(turn, bucket));
    this.#freeSlots = Math.max(0, MAX_JOINING_SHARDS - fetching.length);
    for (const definition of catalog.list()) {
      for (const name of listStoredNames(definition)) this.#reconcileCopy(turn, definition, name);
    }
    const open = [...buckets.values()];
    this.#joining = open.filter(({ copy }) => copy === 'joining');
    this.#unassigned = open.filter(({ name, copy }) => copy !== 'joining' && !placement.wantsCopy(name));
  }

  /** Whether a copy counts towards `MAX_JOINING_SHARDS`. */
  #occupiesSlot({ now }: Turn, bucket: BucketState): boolean {
    if (bucket.copy !== 'joining') return false;
    const activeAt = this.#activeAt.get(bucket);
    return activeAt !== undefined && now < activeAt + SOURCE_WAIT_MS;
  }

  /** Returns whether a copy may start to join now. Only shards are limited. */
  #takeSlot({ shards }: BucketDefinition): boolean {
    if (shards === undefined) return true;
    this.#freeSlots--;
    return this.#freeSlots >= 0;
  }

  #reconcileCopy(turn: Turn, definition: BucketDefinition, name: BucketName): void {
    const { buckets, self, isRecovered, placement } = this.#core;
    const bucket = buckets.get(name);
    const lastEpoch = this.#copies.getEpoch(name);
    const isInitialHolder = definition.initialHolder === self.peer && lastEpoch < definition.epoch;
    // The initial holder decides once per epoch. While it recovers its store, it knows too little to decide.
    const isUndecided = isInitialHolder && !isRecovered;
    const epoch = isUndecided ? lastEpoch : Math.max(lastEpoch, definition.epoch);
    // Only the first copy may serve without catching up, because no complete copy exists to catch up with.
    const isFirst = isInitialHolder && isRecovered && !this.#isCompleteAnywhere(name);
    const isWanted = placement.wantsCopy(name);
    const { policy } = definition;
    if (!bucket) {
      let mayOpen = isFirst || isWanted;
      // Every copy but the first must fetch the data, and needs a slot for that.
      if (isWanted && !isFirst) mayOpen = this.#takeSlot(definition);
      // A marker records the initial holder's decision, and keeps a config bucket closed after a restart.
      const needsMarker = isInitialHolder || definition.id === CONFIG_ID;
      if (mayOpen && this.#hasRoom(turn, name)) {
        const initialState = isFirst ? 'serving' : 'joining';
        this.#copies.open(turn, name, policy, initialState, epoch);
      } else if (isRecovered && needsMarker) {
        this.#copies.putMarker(turn, name, policy, epoch);
      }
      return;
    }
    const isAssignedAgain = isWanted && bucket.copy === 'leaving';
    const state = isFirst || isAssignedAgain ? 'serving' : bucket.copy;
    this.#copies.update(turn, bucket, state, epoch);
    // `Handover` drops the complete copies.
    if (isWanted || bucket.copy !== 'joining') return;
    // A joining copy with writes may have acknowledged them. It finishes joining, and is then handed over.
    // So does a copy of a leader bucket: it may have served before a crash, and been proposed as a voter.
    const isEmpty = bucket.vector.size === 0 && !bucket.policy.usesConsensus;
    if (isRecovered && isEmpty) this.#copies.drop(turn, bucket);
  }

  #isCompleteAnywhere(name: BucketName): boolean {
    return this.#core.placement.listCopies(name).some(({ state }) => state !== 'joining');
  }

  /** Neighbours reject a handshake that lists more than `MAX_BUCKETS` buckets. */
  #hasRoom(turn: Turn, bucket: BucketName): boolean {
    if (this.#core.buckets.size < MAX_BUCKETS) return true;
    const message = `cannot open '${bucket}': a peer holds at most ${MAX_BUCKETS} buckets and shards; delete a bucket`;
    turn.log(this.#logThrottle.level('self', 'full', turn.now), 'too-many-buckets', message, { bucket });
    return false;
  }

  /** A joining copy catches up with all complete copies among its neighbours, because one may be outdated. */
  #hasCaughtUp(turn: Turn, bucket: BucketState): boolean {
    const sources = this.#queries.poll(turn, bucket);
    const isActive = sources.length > 0 || !this.#activeAt.has(bucket);
    if (isActive && parseStoredName(bucket.name).shard !== undefined) this.#activeAt.set(bucket, turn.now);
    // The leader may make a serving copy a voter. That change never commits if a crash loses the voter id.
    if (bucket.hasUnflushedVoterId) return false;
    const isDone = ({ link, common, firstAskedAt }: CopySource): boolean => {
      if (!common) return turn.now >= firstAskedAt + REPORT_TIMEOUT_MS;
      // No peer can apply a deferred write before its timestamp is reached.
      const deferred = bucket.deferred.get(link.id)?.dots;
      const required = deferred ? common.minus(deferred) : common;
      return required.within(bucket.vector);
    };
    // Timeouts alone do not show that this copy is complete.
    const hasReport = sources.some(({ common }) => common !== undefined);
    if (!hasReport) return false;
    return sources.every(isDone) && !hasUncoveredDeletes(bucket);
  }
}
