/**
 * Makes a condition hold for the whole cluster: one holder of each stored bucket executes the conditional writes of
 * all peers. See "Conditions" in docs/internals/gossip.md.
 *
 * A conditional call runs at the peer that receives it, like any other. Only its write goes to the decider.
 * 1. `ConditionalCalls` marks the call, and keeps the later calls of its keys behind it.
 * 2. `KvService` passes the marked write to `submit`.
 * 3. `DecisionQueue` sends it to the holder that `DeciderRoutes` chooses, where `decide` runs.
 * 4. That holder first acquires the `DeciderRole`, which excludes every other decider in its reach.
 */
import { waitAtMost } from '../../plumbing/async/abort.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { CopyChange } from '../../model/placement/placement-view.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { estimateOpSize } from '../../model/write-op.ts';
import type { EngineListener } from '../../runtime/engine.ts';
import type { Caller } from '../define-operation.ts';
import type { LagGuard } from '../lag/lag-guard.ts';
import { ConditionalCalls } from './conditional-calls.ts';
import { type CopyDependencies, DecidedCopy, describeWrite } from './decided-copy.ts';
import type { DecidedWrite, Decider, DecisionRequest, Decisions } from './decider.ts';
import { DeciderTransport } from './decider-operations.ts';
import { DeciderRole } from './decider-role.ts';
import { DeciderRoutes, type RouteDependencies } from './decider-routes.ts';
import { DecisionQueue } from './decision-queue.ts';
import { runWithRoles } from './run-with-roles.ts';

/** The total size of the conditional writes that wait for their decider. */
const MAX_UNDECIDED_BYTES = 32 * 2 ** 20;
/** Added to the size of each write, which limits their number too. */
const DECISION_OVERHEAD_BYTES = 2 ** 10;
/** A decider that needs longer after a lag lets another holder decide. */
const MAX_CATCH_UP_WAIT_MS = 1_000;
/** How long a stopping decider waits for its successor. */
const MAX_HANDOVER_MS = 3_000;

interface DeciderDependencies extends CopyDependencies, RouteDependencies {
  readonly lagGuard: LagGuard;
  /** Returns the caller of the peer itself. */
  readonly getCaller: () => Caller;
}

interface DecidedBucket {
  readonly copy: DecidedCopy;
  readonly routes: DeciderRoutes;
  readonly role: DeciderRole;
  readonly queue: DecisionQueue;
}

export class DeciderService implements Decider, EngineListener {
  readonly calls = new ConditionalCalls();
  readonly #dependencies: DeciderDependencies;
  readonly #buckets = new Map<BucketName, DecidedBucket>();
  #undecidedBytes = 0;
  #isStopping = false;

  constructor(dependencies: DeciderDependencies) {
    this.#dependencies = dependencies;
  }

  get load(): number {
    return this.#undecidedBytes / MAX_UNDECIDED_BYTES;
  }

  async submit<R>(name: string, write: DecidedWrite, deadline: number): Promise<R> {
    const { queue } = this.#getBucket(name);
    const bytes = measureWrite(write);
    if (this.#undecidedBytes + bytes > MAX_UNDECIDED_BYTES) {
      throw new RumeurError(
        'OVERLOADED',
        'this peer has too many conditional writes that wait for a decision',
        {
          hint: 'wait for some replies before sending more',
        },
      );
    }
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    this.#undecidedBytes += bytes;
    queue.add({ write, bytes, deadline, resolve, reject });
    try {
      return (await promise) as R;
    } finally {
      this.#undecidedBytes -= bytes;
    }
  }

  async decide(name: BucketName, { writes, inputs, causes }: DecisionRequest): Promise<Decisions> {
    const { copy, routes, role } = this.#getBucket(name);
    if (!routes.isFit || !(await this.#awaitCatchUp())) throw createRefusal();
    const needed = inputs.clone();
    for (const [writerId, lo, hi] of causes) needed.add(writerId, lo, hi);
    if (!(await copy.awaitWrites(needed))) throw createRefusal();
    const start = (write: DecidedWrite): Promise<unknown> =>
      role.track(copy.execute(write)).catch(toRumeurError);
    routes.refresh();
    const outcomes = await role.run(() => {
      if (!routes.isFit) throw createRefusal();
      // The forwarding peer waits for the pushes of these writes.
      this.#dependencies.engine.sendAtOnce();
      return copy.withCauses(causes, () => Promise.all(writes.map(start)));
    });
    // The writes have run, so a copy that has failed or moved since must not turn them into a refusal.
    const outputs = await copy.listInputs(writes).catch(() => new VersionVector());
    return { outcomes, outputs };
  }

  decideHere<R>(names: readonly BucketName[], deadline: number, write: () => Promise<R>): Promise<R> {
    const buckets = names.toSorted().map((name) => this.#getBucket(name));
    for (const { routes } of buckets) routes.refresh();
    const roles = buckets.map(({ role }) => role);
    return runWithRoles(roles, deadline, write);
  }

  /** After a lag, this peer may lack writes that third peers have acknowledged. Returns whether it has them. */
  async #awaitCatchUp(): Promise<boolean> {
    const caughtUp = this.#dependencies.lagGuard.whenCaughtUp();
    if (!caughtUp) return true;
    const outcomes = await waitAtMost(Promise.allSettled([caughtUp]), MAX_CATCH_UP_WAIT_MS);
    return outcomes?.[0].status === 'fulfilled';
  }

  getRole(name: string): DeciderRole {
    return this.#getBucket(name).role;
  }

  findDecider(name: BucketName): PeerId | undefined {
    const { engine } = this.#dependencies;
    const { copy, policy } = engine.bucket(name);
    if (copy !== 'serving' || policy.usesConsensus || engine.inspector.linkCount === 0) return undefined;
    const route = this.#getBucket(name).routes.choose();
    return 'awaited' in route ? route.awaited[0] : route.peer;
  }

  async handOver(): Promise<void> {
    this.#isStopping = true;
    const deadline = performance.now() + MAX_HANDOVER_MS;
    const hasLinks = this.#dependencies.engine.inspector.linkCount > 0;
    const handovers: Promise<unknown>[] = [];
    for (const [name, { routes, role }] of this.#buckets) {
      routes.isStopping = true;
      // For an empty write, the successor claims the votes, and so fetches the writes.
      if (role.hasOwnVote && hasLinks) handovers.push(this.submit(name, { ops: [] }, deadline));
    }
    if (handovers.length > 0) await waitAtMost(Promise.allSettled(handovers), MAX_HANDOVER_MS);
  }

  onStall(): void {
    for (const { role } of this.#buckets.values()) role.forgetVotes();
  }

  onFailure(): void {
    this.onStall();
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    if (after === undefined) this.#buckets.delete(bucket);
  }

  #getBucket(name: string): DecidedBucket {
    const { engine, getCaller } = this.#dependencies;
    return this.#buckets.getOrInsertComputed(engine.bucket(name).name, (stored) => {
      const copy = new DecidedCopy(this.#dependencies, stored);
      const routes = new DeciderRoutes(this.#dependencies, stored);
      routes.isStopping = this.#isStopping;
      const transport = new DeciderTransport(getCaller, stored);
      const role = new DeciderRole(routes, copy, transport);
      return { copy, routes, role, queue: new DecisionQueue(routes, role, copy, transport) };
    });
  }
}

function measureWrite(write: DecidedWrite): number {
  const sizes =
    'ops' in write ? write.ops.map(estimateOpSize) : describeWrite(write).keys.map(({ length }) => length);
  return sizes.reduce((total, size) => total + size, DECISION_OVERHEAD_BYTES);
}

const createRefusal = (): RumeurError =>
  new RumeurError('BUCKET_UNAVAILABLE', 'this holder cannot decide the conditions of the bucket now');
