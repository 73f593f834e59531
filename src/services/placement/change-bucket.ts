/** Creates, updates and deletes buckets. This module is loaded on first use. */
import type { BucketDetails, BucketIdentity } from '../../contract/schemas/buckets.ts';
import type {
  CreateBucketOptions,
  DeleteBucketOptions,
  UpdateBucketOptions,
} from '../../contract/types/buckets.ts';
import { invalidArgument, RumeurError, toRumeurError } from '../../model/base/errors.ts';
import {
  type BucketName,
  CATALOG_BUCKET,
  DEFAULT_BUCKET,
  isBucketName,
  isSystemBucket,
} from '../../model/base/ids.ts';
import { BUCKET_TTL_FEATURE, checkCanHaveTtl } from '../../model/placement/bucket-ttl.ts';
import { DEFAULT_VOTERS } from '../../model/placement/statements.ts';
import { CONFIG_ID, toQualifiedName, toStoredName } from '../../model/placement/stored-names.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import type { PolicyName } from '../../model/policies/policy.ts';
import { checkCopiesAreLost, checkInMemoryVotersAreGone } from '../cluster/recovery-checks.ts';
import type { Caller } from '../define-operation.ts';
import { LIST_KEYS } from '../kv/operations.ts';
import type { Services } from '../services.ts';
import { checkSealable, sealBucket } from '../transactions/seal-bucket.ts';
import { type StepService, withoutConnection } from '../transactions/send-step.ts';
import { identifyBucket, isAvailable } from './describe-bucket.ts';
import { pollUntil } from '../../plumbing/async/poll-until.ts';

/** How long `createBucket` waits until the bucket is usable through this peer, in milliseconds. */
const MAX_USABLE_WAIT_MS = 30_000;
/** How long it also waits for the other reachable holders, so that a client can use any of them next. */
const MAX_HOLDER_WAIT_MS = 2_000;
const POLL_MS = 10;

export async function createBucket(
  caller: Caller<'engine' | 'placement' | 'catchUp'>,
  name: string,
  options: CreateBucketOptions,
): Promise<BucketDetails> {
  const { engine, placement, catchUp } = caller.services;
  const { policy = 'lww', on = [], shards, replicas, voters = DEFAULT_VOTERS, forward = true } = options;
  const { usesConsensus, mergesFields } = getPolicy(policy);
  checkCreateOptions(name, options);
  if (mergesFields) engine.inspector.requireUpgradedCluster(`the policy '${policy}'`);
  const ttlMs = options.ttlMs === 'never' ? undefined : options.ttlMs;
  if (ttlMs !== undefined) checkDefaultTtl(engine, name, policy);
  // The config of another member may declare the name. The new bucket would conflict with it there.
  const isDeclaredElsewhere = engine.placement.listCopies(name).length > 0;
  if (placement.find(name).length > 0 || isDeclaredElsewhere) {
    throw createExistsError(name);
  }
  // A second definition would make the name unusable at every peer.
  const startingError = catchUp.findError(`the bucket '${name}' may already exist`);
  if (startingError) throw startingError;
  const sharding = shards === undefined ? {} : { shards, replicas };
  const voting = usesConsensus ? { voters, forward } : {};
  const change = { do: 'create' as const, name, policy, on: [...on], ttlMs, ...sharding, ...voting };
  const { definition } = await engine.request({ kind: 'changeBucket', change });
  const qualified = toQualifiedName(definition);
  await waitUntilUsable(caller, qualified, usesConsensus);
  const isSettled = (): boolean => !hasJoiningHolder(placement.show(qualified));
  await pollUntil(isSettled, { intervalMs: POLL_MS, timeoutMs: MAX_HOLDER_WAIT_MS });
  return placement.show(qualified);
}

function checkCreateOptions(name: string, options: CreateBucketOptions): asserts name is BucketName {
  const { policy = 'lww', shards, replicas, voters, forward } = options;
  const { usesConsensus } = getPolicy(policy);
  const hint = 'use 1 to 64 characters from a-z, 0-9, _ and -, and start with a letter or a digit';
  if (!isBucketName(name)) throw invalidArgument('the bucket name is not valid', hint);
  if (isSystemBucket(name)) throw invalidArgument(`the bucket name '${name}' is reserved`, hint);
  if (usesConsensus && shards !== undefined) {
    throw invalidArgument('a leader bucket cannot be sharded', 'create several leader buckets instead');
  }
  const hasLeaderOptions = voters !== undefined || forward !== undefined;
  if (hasLeaderOptions && !usesConsensus) {
    throw invalidArgument('the options "voters" and "forward" require the policy `leader`');
  }
  if (shards === undefined && replicas !== undefined) throw createReplicasError();
}

function checkDefaultTtl({ inspector }: Services['engine'], name: string, policy: PolicyName): void {
  checkCanHaveTtl(name, policy);
  inspector.requireUpgradedCluster(BUCKET_TTL_FEATURE);
}

/** Waits until the peers that are in sync have this peer's catalog, so that their next writes follow it. */
async function waitUntilCatalogIsVisible(engine: Services['engine']): Promise<void> {
  const catalog = engine.inspector.listBuckets().find(({ name }) => name === CATALOG_BUCKET);
  if (!catalog) return;
  await engine.request({
    kind: 'awaitVisible',
    bucket: CATALOG_BUCKET,
    dots: catalog.vector.clone(),
    scope: 'cluster',
  });
}

function hasJoiningHolder({ placement }: BucketDetails): boolean {
  const holders = placement.flatMap((shard) => shard.holders);
  return holders.some(({ reachable, state }) => reachable && state !== 'serving');
}

/** Repeats a scan until it succeeds. A scan needs every shard, and a linearizable one needs a leader. */
async function waitUntilUsable(
  caller: Caller<'engine' | 'placement'>,
  bucket: string,
  hasLeader: boolean,
): Promise<void> {
  const { engine, placement } = caller.services;
  const options = { bucket, limit: 1, ...(hasLeader && { consistency: 'linearizable' as const }) };
  let lastError: RumeurError | undefined;
  const isUsable = async (): Promise<boolean> => {
    const shards = placement.show(bucket).placement;
    const isServed = shards.every(({ holders }) => holders.some(isAvailable));
    try {
      await LIST_KEYS.run(caller, [], options);
      return true;
    } catch (thrown) {
      const error = engine.closedError ?? toRumeurError(thrown);
      // The bucket is served, but with discovery off this peer may never get a link to a holder.
      if (isServed && error.code === 'BUCKET_UNAVAILABLE') return true;
      const isTransient = error.retryable || error.code === 'TIMEOUT';
      if (!isTransient) throw error;
      lastError = error;
      return false;
    }
  };
  if (await pollUntil(isUsable, { intervalMs: POLL_MS, timeoutMs: MAX_USABLE_WAIT_MS })) return;
  throw new RumeurError('TIMEOUT', `bucket '${bucket}' was created, but is not usable yet`, {
    hint: `${lastError?.message}; \`bucket show\` lists its holders`,
    cause: lastError,
  });
}

export async function updateBucket(
  { cluster, engine, placement }: Pick<Services, 'cluster' | 'engine' | 'placement'>,
  userName: string,
  options: UpdateBucketOptions & Pick<CreateBucketOptions, 'policy' | 'shards'>,
): Promise<BucketDetails> {
  const { name, id, policy, definition, storedNames } = placement.resolve(userName);
  const { everywhere = false, replicas, ttlMs, recover = false } = options;
  if (options.policy !== undefined && options.policy !== policy.name) {
    throw createImmutableError('policy', userName);
  }
  if (options.shards !== undefined && options.shards !== definition?.shards) {
    throw createImmutableError('number of shards', userName);
  }
  let on = options.on?.slice();
  if (everywhere) {
    const hasSelectors = on !== undefined && on.length > 0;
    if (hasSelectors) throw invalidArgument('pass either "on" or "everywhere", not both');
    on = [];
  }
  if (definition?.shards === undefined && replicas !== undefined) throw createReplicasError();
  const changesSomething = on !== undefined || replicas !== undefined || ttlMs !== undefined || recover;
  if (!changesSomething) {
    throw invalidArgument(
      'the update changes nothing',
      'pass "on", "everywhere", "replicas", "ttlMs" or "recover"',
    );
  }
  if (typeof ttlMs === 'number') checkDefaultTtl(engine, name, policy.name);
  if (recover) {
    const survey = await cluster.survey();
    checkCopiesAreLost(engine.placement, survey, storedNames);
    if (definition && policy.usesConsensus && !options.force) {
      checkInMemoryVotersAreGone(engine, survey, definition);
    }
  }
  const change = { do: 'update' as const, name, id, on, replicas, ttlMs, recover };
  await engine.request({ kind: 'changeBucket', change });
  if (ttlMs !== undefined) await waitUntilCatalogIsVisible(engine);
  return placement.show(toQualifiedName(change));
}

export async function deleteBucket(
  caller: Caller<StepService | 'kv' | 'placement'>,
  userName: string,
  { dryRun = false, force = false }: DeleteBucketOptions,
): Promise<BucketIdentity> {
  const { engine, placement } = caller.services;
  const bucket = placement.resolve(userName);
  const { name, id } = bucket;
  if (name === DEFAULT_BUCKET && id === CONFIG_ID) {
    throw new RumeurError('INVALID_STATE', 'the bucket `default` cannot be deleted');
  }
  const change = { do: 'delete', name, id } as const;
  const needsSeal = bucket.policy.usesConsensus && !force;
  // A seal is permanent, so every check precedes it.
  await engine.request({ kind: 'changeBucket', change: { ...change, dryRun: true } });
  if (needsSeal) await checkSealable(caller, toStoredName(bucket));
  if (dryRun) return identifyBucket(bucket);
  if (needsSeal) await sealBucket(withoutConnection(caller), toStoredName(bucket));
  await engine.request({ kind: 'changeBucket', change });
  return identifyBucket(bucket);
}

const createImmutableError = (setting: string, bucket: string): RumeurError =>
  new RumeurError('INVALID_STATE', `the ${setting} of bucket '${bucket}' cannot be changed`, {
    hint: 'create another bucket, and copy the data with `export` and `import`',
  });

const createExistsError = (name: string): RumeurError =>
  new RumeurError('EXISTS', `bucket '${name}' already exists in this cluster`, {
    hint: 'choose another name, or change its placement with `bucket update`',
  });

const createReplicasError = (): RumeurError =>
  invalidArgument(
    'option "replicas" requires a sharded bucket',
    'pass "shards" when you create the bucket; without shards, every matching peer holds a full copy',
  );
