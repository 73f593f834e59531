/*
 * A client takes a lease before it loads a missing value, and passes the lease to `set`. A delete or an
 * invalidation in between ends the lease (Nishtala et al., "Scaling Memcache at Facebook", 2013). The peer
 * keeps no table of leases. See "Load leases" in docs/internals/decisions.md.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { nanoid } from 'nanoid';
import type { WriteResult } from '../../../contract/types/rows.ts';
import { invalidArgument, RumeurError } from '../../../model/base/errors.ts';
import { PLACEHOLDER_TAG } from '../../../model/consensus/load-placeholder.ts';
import { parseStoredName } from '../../../model/placement/stored-names.ts';
import { stampFromText, stampToText } from '../../../model/timestamp.ts';
import { createLeaseError, type PutOp } from '../../../model/write-op.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { Engine } from '../../../runtime/engine.ts';
import type { ReaderProvider } from '../reads/reader-provider.ts';
import type { Invalidations } from '../tags/invalidations.ts';

/**
 * The time, the timestamp, the number of forgotten removals and the bucket's id at the start of a load. The
 * revision of the invalidations follows only if the clock does not advance.
 */
const GOSSIP_LEASE = new RegExp(
  [
    String.raw`^(?<time>\d{1,14})`,
    String.raw`\.(?<stampText>[\da-f]{16})`,
    String.raw`\.(?<forgotten>\d{1,16})`,
    String.raw`\.(?<bucketId>\w+)`,
    String.raw`(?:\.(?<revision>[\w-]+))?$`,
  ].join(''),
);
/** A placeholder expires this long before it is written, so that a peer with a slower clock hides it too. */
const PLACEHOLDER_AGE_MS = 15_000;
/** A timer of this length ends in a later millisecond. */
const CLOCK_TICK_MS = 2;

type WriteOps = (ops: readonly PutOp[]) => Promise<WriteResult[]>;

export class LoadLeases {
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #invalidations: Invalidations;

  constructor(engine: Engine, reads: ReaderProvider, invalidations: Invalidations) {
    this.#engine = engine;
    this.#reads = reads;
    this.#invalidations = invalidations;
  }

  /** Returns a lease for a value that will have these tags. @param write writes to the bucket as the caller */
  async grant(name: string, key: string, tags: readonly string[], write: WriteOps): Promise<string> {
    const bucket = this.#engine.bucket(name);
    if (bucket.policy.usesConsensus) return this.#writePlaceholder(bucket, key, tags, write);
    if (bucket.policy.keepsSiblings || bucket.policy.mergesFields) {
      throw new RumeurError(
        'UNSUPPORTED_BY_POLICY',
        `getOrSet and leases do not work under the policy "${bucket.policy.name}"`,
        {
          hint: 'a stale load would survive a concurrent delete: cache in a bucket with the policy "lww" or "leader"',
        },
      );
    }
    await this.#engine.whenApplied();
    // An earlier invalidation in the same millisecond would end the lease.
    const isInvalidated = this.#isInvalidatedSince(bucket, key, tags, this.#readClock());
    let isClockFrozen = false;
    if (isInvalidated) {
      const hasTicked = await this.#waitForTick();
      isClockFrozen = !hasTicked;
    }
    const stamp = stampToText(this.#engine.peekStamp());
    const forgotten = bucket.removals.forgotten.dots.count();
    const lease = `${this.#readClock()}.${stamp}.${forgotten}.${parseStoredName(bucket.name).id}`;
    return isClockFrozen ? `${lease}.${this.#invalidations.readRevision(bucket)}` : lease;
  }

  /** Returns whether the clock has moved. The fake clock of an application's test does not. */
  async #waitForTick(): Promise<boolean> {
    const before = this.#readClock();
    await sleep(CLOCK_TICK_MS);
    return this.#readClock() !== before;
  }

  /**
   * Returns an op that writes only if the key is absent and the lease holds. Submit it at once, and alone.
   * @throws RumeurError `ARGUMENT_INVALID`, `PRECONDITION_FAILED`
   */
  attach(name: string, op: PutOp, lease: string): PutOp {
    const bucket = this.#engine.bucket(name);
    const ifAbsent = { ...op, ifVersion: null };
    if (bucket.policy.usesConsensus) return { ...ifAbsent, ifTag: lease };
    const { time, stampText = '', forgotten, bucketId, revision } = GOSSIP_LEASE.exec(lease)?.groups ?? {};
    const stamp = stampFromText(stampText);
    if (stamp === undefined) {
      throw invalidArgument(
        'the lease was not issued for this bucket',
        'pass the result of the operation "lease" unchanged',
      );
    }
    // The bucket was deleted during the load, and with it the history that the lease is compared with.
    if (bucketId !== parseStoredName(bucket.name).id) throw createLeaseError(op.key);
    // Under `fww`, nothing removes a value.
    if (!bucket.policy.hasAmendments) return ifAbsent;
    // With an unchanged revision, every known invalidation preceded the load.
    const isUnchanged = revision !== undefined && revision === this.#invalidations.readRevision(bucket);
    const { key, tags = [] } = op;
    if (!isUnchanged && this.#isInvalidatedSince(bucket, key, tags, Number(time))) {
      throw createLeaseError(op.key);
    }
    return { ...ifAbsent, load: { stamp, forgottenRemovals: Number(forgotten) } };
  }

  #readClock(): number {
    return this.#invalidations.readClock();
  }

  #isInvalidatedSince(bucket: BucketState, key: string, tags: readonly string[], time: number): boolean {
    return this.#invalidations.mayBeInvalidatedSince(bucket, key, tags, time);
  }

  /** A placeholder is an expired value. No read shows it, but every kind of delete removes it. */
  async #writePlaceholder(
    bucket: BucketState,
    key: string,
    tags: readonly string[],
    write: WriteOps,
  ): Promise<string> {
    const placeholder = {
      key,
      value: 'null',
      ifVersion: null,
      expiresAt: this.#engine.now() - PLACEHOLDER_AGE_MS,
    };
    const [current] = this.#reads.reader.cell(bucket, key);
    // The first tag of a placeholder is the lease of the running load.
    const [runningLease = '', ...runningTags] = current?.meta?.tags ?? [];
    const lease = PLACEHOLDER_TAG + nanoid();
    try {
      // Overlapping loads share a lease. Otherwise each would end the previous one, and none might be stored.
      const isLoadRunning = runningLease.startsWith(PLACEHOLDER_TAG);
      if (isLoadRunning && isDeepStrictEqual(runningTags, [...tags])) {
        const [renewed] = await write([
          { ...placeholder, tags: [runningLease, ...tags], ifTag: runningLease },
        ]);
        // The write has no version if the leader skipped it because the placeholder is gone.
        if (renewed?.version !== undefined) return runningLease;
      }
      await write([{ ...placeholder, tags: [lease, ...tags] }]);
    } catch (error) {
      // If the key has a value by now, the caller learns it when `set` rejects the lease.
      if (!(error instanceof RumeurError) || error.code !== 'PRECONDITION_FAILED') throw error;
    }
    return lease;
  }
}
