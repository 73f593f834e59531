/**
 * The stage that delays the reply to a write until other holders can read it. Every operation that changes keys
 * passes through it. `Visibility` selects the holders, and limits the wait. See "Visible writes" in
 * docs/internals/gossip.md.
 *
 * The write has succeeded by then, so nothing here fails a call.
 */
import type { Reply } from '../../../contract/operation.ts';
import type { OperationTraits, SpecWithTraits } from '../../../contract/operations/operation-table.ts';
import { getBucket, type Options } from '../../../contract/shared-options.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import { MAX_VISIBLE_WAIT_MS } from '../../../model/base/supported-links.ts';
import { VersionVector } from '../../../model/vector/version-vector.ts';
import { waitAtMost } from '../../../plumbing/async/abort.ts';
import { andThen, type MaybePromise } from '../../../plumbing/async/maybe-promise.ts';
import { pollUntil } from '../../../plumbing/async/poll-until.ts';
import type { HolderScope } from '../../../replica/core/inputs-and-effects.ts';
import type { Engine } from '../../../runtime/engine.ts';
import { getRemainingMs, type WaitingCaller } from '../../call-waits.ts';
import type { LagGuard } from '../../lag/lag-guard.ts';
import type { KvService } from '../kv-service.ts';
import { addCallDots, type StartedWrite } from './call-dots.ts';

const POLL_MS = 5;
/** With this much time left, a call needs no timer, because the wait ends by itself. */
const AMPLE_TIME_MS = 2 * MAX_VISIBLE_WAIT_MS;

interface WriteCall {
  readonly operation: SpecWithTraits;
  readonly caller: WaitingCaller;
  readonly args: readonly unknown[];
  readonly options: Options;
}

interface WaitingWrite extends StartedWrite {
  readonly scope: HolderScope;
  /** When the caller needs its reply. A value of `performance.now()`. */
  readonly endsAt: number;
}

/** The calls that one flush has completed. They share one request to the replica. */
interface Batch {
  readonly dots: VersionVector;
  readonly visible: Promise<void>;
}

interface VisibleWritesDependencies {
  readonly engine: Engine;
  readonly kv: Pick<KvService, 'whenReadable'>;
  readonly lagGuard: Pick<LagGuard, 'isRecovering' | 'whenRelinked'>;
  readonly catchUp: { readonly isPending: boolean };
}

export class VisibleWrites {
  readonly #peer: VisibleWritesDependencies;
  readonly #batches: Record<HolderScope, Map<BucketName, Batch>> = {
    near: new Map(),
    zone: new Map(),
    cluster: new Map(),
  };
  /** Resolves when the first dials of this peer have ended, or have had their time. */
  #firstLinks: Promise<unknown> | undefined;

  constructor(dependencies: VisibleWritesDependencies) {
    this.#peer = dependencies;
  }

  /** Runs `next`, and then waits for the holders if the call must. A call that need not wait allocates nothing. */
  run<C extends WriteCall, R extends Reply>(call: C, next: (call: C) => MaybePromise<R>): MaybePromise<R> {
    const { operation, options } = call;
    if (options.acks === 1 || !changesKeys(operation.traits) || options.dryRun) return next(call);
    const { engine, catchUp, lagGuard } = this.#peer;
    // A write with a quorum waits for other peers too.
    if (options.acks !== undefined) engine.sendAtOnce();
    const scope = options.acks === 'visible' ? 'zone' : 'near';
    // No reader depends on a cache fill, because a miss only loads the value again.
    if (scope === 'near' && options.lease !== undefined) return next(call);
    const mayHaveHolders = engine.inspector.hasLinkIn(scope) || catchUp.isPending || lagGuard.isRecovering;
    return mayHaveHolders ? this.#runAndWait(call, next, scope) : next(call);
  }

  #runAndWait<C extends WriteCall, R extends Reply>(
    call: C,
    next: (call: C) => MaybePromise<R>,
    scope: HolderScope,
  ): MaybePromise<R> {
    const { caller, args, options } = call;
    const { engine } = this.#peer;
    const bucket = engine.bucket(getBucket(options));
    // The reads of a leader bucket wait instead.
    if (bucket.policy.usesConsensus && scope === 'near') return next(call);
    const { writerId } = engine.inspector;
    const endsAt = performance.now() + getRemainingMs(options, caller.replyWithinMs);
    const write = { bucket, args, options, writerId, seq: bucket.ownSeq, scope, endsAt };
    engine.sendAtOnce();
    return andThen(next(call), (reply) => this.#awaitHolders(write, reply).then(() => reply));
  }

  #awaitHolders(write: WaitingWrite, reply: Reply): Promise<unknown> {
    const { catchUp, lagGuard } = this.#peer;
    const leftMs = write.endsAt - performance.now();
    if (catchUp.isPending || lagGuard.isRecovering || write.bucket.policy.usesConsensus) {
      return waitAtMost(this.#awaitWhenPrepared(write, reply).catch(ignorePeerFailure), leftMs);
    }
    this.#firstLinks = undefined;
    const visible = this.#joinBatch(write, reply);
    return leftMs < AMPLE_TIME_MS ? waitAtMost(visible, leftMs) : visible;
  }

  async #awaitWhenPrepared(write: WaitingWrite, reply: Reply): Promise<void> {
    const { engine, catchUp } = this.#peer;
    // A follower learns the log position of the call only when it has caught up with its own writes.
    if (write.bucket.policy.usesConsensus) await this.#awaitOwnWrites(write);
    if (catchUp.isPending) {
      const isLinked = (): boolean => !engine.inspector.measureCatchUp().isLinking;
      this.#firstLinks ??= pollUntil(isLinked, { intervalMs: POLL_MS, timeoutMs: MAX_VISIBLE_WAIT_MS });
      await this.#firstLinks;
    }
    await this.#joinBatch(write, reply);
  }

  /** A copy that has stopped serving cannot be read. The position that it has reached must then do. */
  async #awaitOwnWrites({ bucket }: WaitingWrite): Promise<void> {
    const { kv } = this.#peer;
    await Promise.try(() => kv.whenReadable(bucket, () => undefined)).catch(ignorePeerFailure);
  }

  #joinBatch(write: WaitingWrite, reply: Reply): Promise<void> {
    const { name } = write.bucket;
    const batch = this.#batches[write.scope].get(name) ?? this.#openBatch(name, write.scope);
    addCallDots(batch.dots, this.#peer.engine, write, reply);
    return batch.visible;
  }

  /** The calls of one flush resume in consecutive microtasks, so the batch stays open until a later one. */
  #openBatch(bucket: BucketName, scope: HolderScope): Batch {
    const dots = new VersionVector();
    const visible = Promise.resolve().then(() => {
      this.#batches[scope].delete(bucket);
      return this.awaitDots(bucket, dots, scope);
    });
    const batch = { dots, visible };
    this.#batches[scope].set(bucket, batch);
    return batch;
  }

  /** Waits until the in-sync holders in a scope can read these writes of a stored bucket. */
  async awaitDots(bucket: BucketName, dots: VersionVector, scope: HolderScope): Promise<void> {
    if (dots.size === 0) return;
    await this.#awaitLinkedHolders(bucket, dots, scope);
    // A long stall of this peer has closed its links, so the wait has missed holders that are healthy.
    const relinked = this.#peer.lagGuard.whenRelinked();
    if (!relinked) return;
    await relinked;
    await this.#awaitLinkedHolders(bucket, dots, scope);
  }

  async #awaitLinkedHolders(bucket: BucketName, dots: VersionVector, scope: HolderScope): Promise<void> {
    const { engine } = this.#peer;
    if (!engine.inspector.hasLinkIn(scope)) return;
    // A call with several commits may have left a push behind.
    engine.sendAtOnce();
    try {
      await engine.request({ kind: 'awaitVisible', bucket, dots, scope });
    } catch (thrown) {
      ignorePeerFailure(thrown);
    }
  }
}

/** A peer that stops, fails or drops its copy only ends the wait. */
function ignorePeerFailure(thrown: unknown): void {
  if (!(thrown instanceof RumeurError)) throw thrown;
}

function changesKeys(traits: OperationTraits | undefined): boolean {
  if (!traits?.isWrite) return false;
  const { effect, subject, changes } = traits;
  if (effect !== undefined) return effect !== 'lease';
  return subject === 'prefix' || changes === 'range' || changes === 'entries';
}
