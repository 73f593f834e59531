import type { PolicyName } from '../../../src/model/policies/policy.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import type { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { decodeMessage, encodeMessage } from '../../../src/protocol/codec.ts';
import type { Chunk, PeerMessage } from '../../../src/protocol/messages.ts';
import type { BucketState } from '../../../src/replica/core/bucket-state.ts';
import type { Replica } from '../../../src/replica/replica.ts';
import type { ReplicaInput, Now, Effects } from '../../../src/replica/core/inputs-and-effects.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { InjectedBugs } from '../../../simulator/sim-peer-options.ts';
import type { World } from '../../../simulator/world.ts';
import { type SeedFailure, tryPlan, trySeed } from '../try-seed.ts';
import type { DrawOptions } from '../plan/draw.ts';
import type { PlanAction, Plan, PlannedPeer, Setup } from '../plan/plan.ts';

/** A bug injected from outside the production code. The simulator must detect it. */
export interface Mutant {
  readonly name: string;
  /** The faults that the random plans may use. */
  readonly faults?: readonly string[];
  /** The policy of the plan's only bucket. Default `lww`. */
  readonly policy?: PolicyName;
  /** Plan parameters that expose the bug sooner. */
  readonly draw?: Pick<DrawOptions, 'keys' | 'actions' | 'setup' | 'batches' | 'retries'>;
  /** A scripted plan, for a bug that only a specific sequence of events exposes. */
  readonly plan?: (seed: number) => Plan;
  readonly inject: (world: World) => void;
  /** The expected violation, matched against `kind: message`. */
  readonly expected: RegExp;
}

export const LINK_FAULTS = ['breakLink', 'cut', 'heal', 'crash', 'start', 'join'];
/**
 * Matches the violations in which a peer's version vector includes a write, but the write is missing from the
 * peer's store or has the wrong content.
 */
export const LOST_WRITE = /^(coverage|superseded|unequal|lost|model|state|store|logged divergence):/;

/**
 * Runs seeds until one fails with the expected violation. Returns that violation and the number of seeds that
 * were run. Other violations do not count, because they do not show that the intended check works.
 */
export function runMutant(mutant: Mutant, maxSeeds: number): { seeds: number; finding?: SeedFailure } {
  const { faults = [], policy = 'lww', draw, plan, inject } = mutant;
  for (let seed = 1; seed <= maxSeeds; seed++) {
    const result = plan
      ? tryPlan(plan(seed), 0, { inject })
      : trySeed(seed, 0, { batches: 0, retries: 0, ...draw, faults, policies: [policy], inject });
    if (result.ok) continue;
    const { kind, message } = result.finding;
    if (mutant.expected.test(`${kind}: ${message}`)) return { seeds: seed, finding: result.finding };
  }
  return { seeds: maxSeeds };
}

/** Returns the peer's bucket. Mutant plans have only one bucket. */
export function getOnlyBucket(peer: SimPeer): BucketState {
  const [bucket] = peer.replica.core.buckets.values();
  if (!bucket) throw new Error(`${peer.url} has no bucket`);
  return bucket;
}

/** Rewrites messages in flight. Return `undefined` to drop a message. */
export function rewriteMessages(
  change: (message: PeerMessage, from: SimPeer, to: SimPeer) => PeerMessage | undefined,
): (world: World) => void {
  return (world) => {
    world.network.allowsMalformed = true;
    world.network.tamper = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      const changed = change(message, from, to);
      if (changed === message) return bytes;
      return changed && encodeMessage(changed);
    };
  };
}

/** Rewrites chunks in flight. */
export function rewriteChunks(
  change: (chunk: Chunk, from: SimPeer, to: SimPeer) => Chunk,
): (world: World) => void {
  return rewriteMessages((message, from, to) =>
    message.type === 'chunk' ? change(message, from, to) : message,
  );
}

/** Replaces the `claims` vector of every chunk, except chunks with the `last` or `exact` flag. */
export function rewriteClaims(make: (chunk: Chunk, from: SimPeer) => VersionVector): (world: World) => void {
  return rewriteChunks((chunk, from) =>
    chunk.last || chunk.exact ? chunk : { ...chunk, claims: make(chunk, from) },
  );
}

/** Injects bugs into every peer. */
export function injectBugs(make: (world: World) => InjectedBugs): (world: World) => void {
  return (world) => {
    world.injectedBugs = make(world);
  };
}

/** Patches each bucket of every new replica. */
export const patchBuckets = (
  change: (bucket: BucketState, replica: Replica) => void,
): ((world: World) => void) =>
  injectBugs(() => ({
    replica: (replica) => {
      for (const bucket of replica.core.buckets.values()) change(bucket, replica);
    },
  }));

/**
 * Replaces properties and methods of a production object, including read-only properties and getters.
 * @throws Error if a property does not exist, so that a rename cannot silently disable a mutant
 */
export function override<T extends object>(target: T, properties: NoInfer<Partial<T>>): void {
  for (const [name, value] of Object.entries(properties)) {
    if (!(name in target)) throw new Error(`mutant cannot replace '${name}': the member does not exist`);
    Object.defineProperty(target, name, { value, configurable: true, writable: true });
  }
}

/** Intercepts the events that a replica handles and the effects that it returns. */
export function intercept(
  replica: Replica,
  {
    input: changeInput,
    step: changeStep,
  }: {
    input?: (input: ReplicaInput) => ReplicaInput;
    step?: (step: Effects, input: ReplicaInput) => Effects;
  },
): void {
  const handle = replica.handle.bind(replica);
  override(replica, {
    handle: (input: ReplicaInput, now: Now): Effects => {
      const changedInput = changeInput?.(input) ?? input;
      const step = handle(changedInput, now);
      return changeStep?.(step, changedInput) ?? step;
    },
  });
}

/** Returns, for each writer, the lowest sequence number in a chunk. */
export function findLowestSeqs({ frames }: Chunk): Map<WriterId, number> {
  const lowest = new Map<WriterId, number>();
  for (const { writerId, first } of frames) {
    lowest.set(writerId, Math.min(first, lowest.get(writerId) ?? first));
  }
  return lowest;
}

/** Plans `count` peers that all use peer 0 as their seed peer. */
export const planPeers = (count: number): PlannedPeer[] =>
  Array.from({ length: count }, (_, i) => ({
    seeds: i === 0 ? [] : [0],
    discovery: true,
    durable: true,
    flushMs: [0, 20] as const,
    busyMs: 0.01,
    policies: {},
  }));

/** Partitions peer `n` from the other two peers of a three-peer cluster. */
export const isolate = (at: number, n: number): PlanAction => ({
  at,
  do: 'cut',
  how: 'drop',
  directions: [0, 1, 2]
    .filter((other) => other !== n)
    .flatMap((other) => [[n, other] as const, [other, n] as const]),
});

/** Builds a plan with fixed actions and one bucket, `a`. The RNG seed determines only delays and ids. */
export const scriptPlan =
  (actions: readonly PlanAction[], setup: Partial<Setup> = {}) =>
  (seed: number): Plan => ({
    seed,
    actions,
    setup: {
      delayMs: [1, 40],
      duplicates: 0,
      lostPushes: 0,
      policies: { a: 'lww' },
      durableWatermarkIntervalMs: 100,
      evictAfterMs: 7 * 86_400_000,
      deltaChunkBytes: 40,
      peers: planPeers(3),
      membersOnly: false,
      ...setup,
    },
  });
