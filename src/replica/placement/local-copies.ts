import type { BucketName } from '../../model/base/ids.ts';
import { type ConfigBucket, needsDefinition } from '../../model/placement/config-buckets.ts';
import type { CopyState } from '../../model/placement/copy-state.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { PolicyName } from '../../model/policies/policy.ts';
import { addBucket, removeBucket, setCopyState } from '../core/bucket-lifecycle.ts';
import { type BucketState, openBucket } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { StoredBucket, StoredCopy, StoredState } from '../state/store-interface.ts';
import type { PlacementState } from './placement-state.ts';

/** Opens, changes and wipes this peer's copies. It keeps the replica, the store and the services in step. */
export class LocalCopies {
  readonly #core: ReplicaCore;
  readonly #state: PlacementState;
  /** What the store records about each copy. A plain config bucket has no record. */
  readonly #records = new Map<BucketName, StoredCopy>();
  /** The stored buckets that are not open, such as a bucket that was removed from the config. */
  readonly #closed = new Map<BucketName, StoredBucket>();

  /** Adds the stored copies to `core.buckets`. Create it before the components that read that map. */
  constructor(core: ReplicaCore, state: PlacementState, { buckets, isPartial }: StoredState) {
    this.#core = core;
    this.#state = state;
    for (const [name, stored] of buckets) {
      const { copy } = stored;
      if (copy) this.#records.set(name, copy);
      if (copy?.state === 'dropped') {
        core.buckets.delete(name);
      } else if (copy) {
        // The catalog may lack the definition, for example while a corrupt store is being recovered.
        const bucket = core.buckets.get(name) ?? openBucket(name, copy.policy, stored);
        bucket.copy = copy.state === 'joining' ? 'joining' : 'serving';
        core.buckets.set(name, bucket);
      } else if (!core.buckets.has(name)) {
        this.#closed.set(name, stored);
      }
    }
    // An empty copy must not serve before the catalog says whether the bucket has data elsewhere.
    for (const [name, bucket] of state.configured as ReadonlyMap<BucketName, ConfigBucket>) {
      if (!needsDefinition(bucket) || this.#records.has(name)) continue;
      // A store that is being recovered looks empty. Its records show whether the bucket was defined.
      const mayHaveData = isPartial ? !this.#hasRecordOf(name) : hasData(buckets.get(name));
      if (!mayHaveData) core.buckets.delete(name);
    }
  }

  #hasRecordOf(userName: string): boolean {
    return [...this.#records.keys()].some((stored) => toUserName(stored) === userName);
  }

  /** Lists the buckets of which the store has data or a record. */
  listStored(): BucketName[] {
    return [...new Set([...this.#core.buckets.keys(), ...this.#records.keys(), ...this.#closed.keys()])];
  }

  /** Returns the last epoch of the definition in which this peer had a copy, or 0. */
  getEpoch(name: BucketName): number {
    return this.#records.get(name)?.epoch ?? 0;
  }

  open(turn: Turn, name: BucketName, policy: PolicyName, copy: CopyState, epoch: number): void {
    const bucket = openBucket(name, policy, this.#closed.get(name));
    this.#closed.delete(name);
    bucket.copy = copy;
    this.#record(turn, name, { policy, state: toStoredState(copy), epoch });
    addBucket(this.#core, turn, bucket);
    this.#report(turn, name, undefined, copy);
  }

  update(turn: Turn, bucket: BucketState, copy: CopyState, epoch = this.getEpoch(bucket.name)): void {
    const { name, policy, copy: before } = bucket;
    this.#record(turn, name, { policy: policy.name, state: toStoredState(copy), epoch });
    if (copy === before) return;
    setCopyState(turn, bucket, copy);
    this.#report(turn, name, before, copy);
  }

  /** Wipes a copy whose writes other peers have. */
  drop(turn: Turn, bucket: BucketState): void {
    this.#close(turn, bucket);
    this.putMarker(turn, bucket.name, bucket.policy.name, this.getEpoch(bucket.name));
    // The writer id continues after this number if the bucket returns.
    this.#core.writerHistory.recordAbsentCopy(bucket.name, bucket.ownSeq);
  }

  /** Records that this peer has no copy in an epoch. The marker also keeps a config bucket closed. */
  putMarker(turn: Turn, name: BucketName, policy: PolicyName, epoch: number): void {
    if (!this.#closed.has(name)) this.#record(turn, name, { policy, state: 'dropped', epoch });
  }

  /** Wipes a bucket whose definition was deleted. */
  delete(turn: Turn, name: BucketName): void {
    const bucket = this.#core.buckets.get(name);
    if (bucket) this.#close(turn, bucket);
    this.#records.delete(name);
    this.#core.writerHistory.forget(name);
    this.#closed.delete(name);
    turn.putCopy({ bucket: name, state: 'deleted' });
  }

  #close(turn: Turn, bucket: BucketState): void {
    removeBucket(this.#core, turn, bucket);
    this.#report(turn, bucket.name, bucket.copy, undefined);
  }

  #record(turn: Turn, name: BucketName, record: StoredCopy): void {
    const current = this.#records.get(name);
    if (current?.state === record.state && current.epoch === record.epoch) return;
    this.#records.set(name, record);
    turn.putCopy({ bucket: name, ...record });
  }

  #report(turn: Turn, bucket: BucketName, before: CopyState | undefined, after: CopyState | undefined): void {
    this.#state.copyChanges++;
    turn.copyChanges ??= [];
    turn.copyChanges.push({ bucket, before, after });
    const state = after ?? 'wiped';
    turn.log('info', 'copy-changed', `the local copy of '${bucket}' is now ${state}`, { bucket, state });
  }
}

function hasData(stored: StoredBucket | undefined): boolean {
  if (!stored) return false;
  return stored.vector.size > 0 || stored.raftLog !== undefined;
}

const toStoredState = (copy: CopyState): StoredCopy['state'] => (copy === 'joining' ? copy : 'complete');
