import type { Config } from '../../../config/config.ts';
import type { CommitOptions, IncrementResult } from '../../../contract/types/options.ts';
import type { WriteResult } from '../../../contract/types/rows.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import type { TableRegistry } from '../../../model/base/table-registry.ts';
import type { SetMembersOp } from '../../../model/consensus/leader-command-types.ts';
import type { PolicyFeature, PolicyName } from '../../../model/policies/policy.ts';
import type { IncrementOp, WriteOp } from '../../../model/write-op.ts';
import type { LogEvent } from '../../../replica/core/inputs-and-effects.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { Engine } from '../../../runtime/engine.ts';
import type { ConsensusService } from '../../consensus/consensus-service.ts';
import type { Decider } from '../../decider/decider.ts';
import type { EphemeralService } from '../../ephemeral/ephemeral-service.ts';
import type { LagGuard } from '../../lag/lag-guard.ts';
import type { LatencyTracker } from '../../status/latency-tracker.ts';
import type { TtlTracker } from '../ttl-tracker.ts';
import type { ReaderProvider } from '../reads/reader-provider.ts';
import { explainNewBucket } from '../../../model/placement/bucket-hints.ts';
import { toUserName } from '../../../model/placement/stored-names.ts';

/**
 * The strategy that a bucket uses for writes: gossip or consensus. `KvService` chooses the engine
 * once for each bucket. Before it calls the engine, `KvService` checks that the bucket's policy supports the
 * operation, and converts TTLs to expiry times.
 */
export interface BucketEngine {
  /** Writes the ops as one atomic commit, and returns one result for each op. */
  write(ops: readonly WriteOp[], options?: CommitOptions): Promise<WriteResult[]>;
  /** Required for the feature `counters`. */
  increment?(op: IncrementOp, options?: CommitOptions): Promise<IncrementResult>;
  /** Required for the feature `sets`. Returns the number of members that were added or removed. */
  changeSetMembers?(op: SetMembersOp, idempotencyKey?: string): Promise<number>;
  /**
   * Runs a bulk delete. Calls `run`, which deletes the keys, once the data is up to date. Resolves when the
   * deletes are durable. Required if the policy has the `metadata` feature.
   */
  runBulkDelete?(run: () => Promise<number>): Promise<number>;
}

/** The dependencies of `KvService` and its bucket engines. */
export interface KvDependencies {
  readonly engine: Engine;
  readonly lagGuard: LagGuard;
  /** The decider exists only after `KvService` does. */
  readonly getDecider: () => Decider;
  readonly reads: ReaderProvider;
  readonly ttl: TtlTracker;
  readonly ephemeral: EphemeralService;
  readonly latency: LatencyTracker;
  readonly consensus: ConsensusService;
  readonly limits: Config['limits'];
  readonly tables: TableRegistry;
  readonly onLog: (event: LogEvent) => void;
}

/** The policy that error messages recommend for each feature. */
const RECOMMENDED_POLICY: Readonly<Record<PolicyFeature, PolicyName>> = {
  metadata: 'lww',
  ephemeral: 'lww',
  patches: 'lww',
  counters: 'counter',
  sets: 'set',
  siblings: 'siblings',
};

/**
 * Returns the bucket if its policy has the feature.
 * @param alternative a second remedy for the hint, which keeps this bucket
 * @throws RumeurError `BUCKET_UNKNOWN`, `UNSUPPORTED_BY_POLICY`
 */
export function requireFeature(
  engine: Engine,
  name: string,
  feature: PolicyFeature,
  alternative?: string,
): BucketState {
  const bucket = engine.bucket(name);
  if (bucket.policy.features.has(feature)) return bucket;
  const suitable = engine
    .buckets()
    .filter(({ policy }) => policy.features.has(feature) && !policy.usesConsensus);
  const userNames = new Set(suitable.map((candidate) => toUserName(candidate.name)));
  const remedy = explainSuitableBucket(feature, [...userNames]);
  const hint = alternative === undefined ? remedy : `${remedy}. Alternatively, ${alternative}`;
  throw new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    `the bucket '${toUserName(name)}' has the policy "${bucket.policy.name}", which does not support this request`,
    { hint },
  );
}

/** @param names the existing buckets that have the feature */
function explainSuitableBucket(feature: PolicyFeature, names: readonly string[]): string {
  const policy = RECOMMENDED_POLICY[feature];
  // A new bucket is named after the feature.
  const name = names[0] ?? feature;
  const selection = `use db.bucket('${name}'), or the option --bucket ${name}`;
  if (names.length > 0) {
    return `it needs a bucket with the policy "${policy}" (${names.join(', ')}): ${selection}`;
  }
  return `it needs a bucket with the policy "${policy}": ${explainNewBucket(feature, policy)}. Then ${selection}`;
}
