/** Validates the requests to create, update and delete buckets, and converts them to catalog statements. */
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { BucketIds } from '../../model/placement/bucket-ids.ts';
import { createTtlStatement } from '../../model/placement/bucket-ttl.ts';
import type { ConfigBucket } from '../../model/placement/config-buckets.ts';
import type { BucketChange } from '../../model/placement/placement-view.ts';
import { matchesSelectors } from '../../model/placement/selectors.ts';
import {
  type BucketDefinition,
  type CatalogStatement,
  catalogStatement,
  DEFAULT_REPLICAS,
} from '../../model/placement/statements.ts';
import { type BucketRef, CONFIG_ID, listStoredNames } from '../../model/placement/stored-names.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import { MAX_DEFINED_BUCKETS } from '../../protocol/bucket-limits.ts';
import { actsAsMember, findLink, type ReplicaCore } from '../core/replica-core.ts';

/** Counts the unsharded buckets and the shards in the catalog. */
export function countDefinedBuckets({ placement }: ReplicaCore): number {
  let count = 0;
  for (const { shards } of placement.catalog.list()) count += shards ?? 1;
  return count;
}

type Change<K extends BucketChange['do']> = Extract<BucketChange, { do: K }>;

export interface PlannedChange {
  readonly statements: readonly CatalogStatement[];
  /** The new definition, or the last definition of a deleted bucket. */
  readonly definition: BucketDefinition;
}

/**
 * @throws RumeurError `READ_ONLY`, `EXISTS`, `BUCKET_UNKNOWN`, `ARGUMENT_INVALID`,
 *   `INVALID_STATE`, `LIMIT_REACHED`
 */
export function planChange(
  core: ReplicaCore,
  wall: number,
  change: BucketChange,
  ids: BucketIds,
): PlannedChange {
  if (core.isRetiring) {
    throw new RumeurError('READ_ONLY', 'this peer is being decommissioned, so the change could be lost', {
      hint: 'repeat the call at another peer',
    });
  }
  if (change.do === 'delete') {
    const { name, id } = change;
    return { statements: [{ kind: 'delete', name, id }], definition: getDefinition(core, change) };
  }
  const definition =
    change.do === 'create' ? planCreate(core, wall, change, ids) : planUpdate(core, wall, change);
  validate(definition);
  if (change.ttlMs === undefined) return { statements: [definition], definition };
  const ttl = createTtlStatement(core.placement.catalog, definition, change.ttlMs);
  // A definition would spread a plain bucket to the peers that do not declare it.
  const keepsPlacement = change.do === 'update' && !changesPlacement(change);
  return { statements: keepsPlacement ? [ttl] : [definition, ttl], definition };
}

const changesPlacement = ({ on, replicas, recover = false }: Change<'update'>): boolean =>
  on !== undefined || replicas !== undefined || recover;

function planCreate(
  core: ReplicaCore,
  wall: number,
  change: Change<'create'>,
  ids: BucketIds,
): BucketDefinition {
  const { name, policy, shards } = change;
  const { placement } = core;
  if (placement.findBuckets(name).length > 0) {
    throw new RumeurError('EXISTS', `bucket '${name}' already exists`, {
      hint: `choose another name, or change the bucket with \`bucket update ${name}\``,
    });
  }
  const count = countDefinedBuckets(core) + (shards ?? 1);
  if (count > MAX_DEFINED_BUCKETS) {
    throw new RumeurError(
      'LIMIT_REACHED',
      `a cluster can have at most ${MAX_DEFINED_BUCKETS} buckets and shards, but it would have ${count}`,
      { hint: 'delete a bucket, or use fewer shards' },
    );
  }
  return createDefinition(core, wall, { ...change, id: ids.peek(policy, shards) });
}

/** Returns the first revision of a definition. */
export function createDefinition(
  core: ReplicaCore,
  wall: number,
  bucket: BucketRef & Omit<ConfigBucket, 'ttlMs'> & { readonly voters?: number | undefined },
): BucketDefinition {
  const { name, id, policy, voters, forward, on = [], shards, replicas } = bucket;
  const defaultReplicas = shards === undefined ? undefined : DEFAULT_REPLICAS;
  return {
    kind: 'define',
    name,
    id,
    revision: 1,
    createdAt: wall,
    policy,
    voters,
    forward,
    on: [...on],
    shards,
    replicas: replicas ?? defaultReplicas,
    initialHolder: pickInitialHolder(core, on),
    epoch: 1,
  };
}

function planUpdate(core: ReplicaCore, wall: number, change: Change<'update'>): BucketDefinition {
  const current = defineConfigBucket(core, wall, change) ?? getDefinition(core, change);
  const { on = current.on, replicas = current.replicas } = change;
  const policy = choosePolicy(core, current);
  const next = { ...current, revision: current.revision + 1, policy, on, replicas };
  if (!change.recover) return next;
  const hasCompleteCopy = (stored: BucketName): boolean =>
    core.placement.listCopies(stored).some(({ state }) => state !== 'joining');
  const isIntact = listStoredNames(current).every(hasCompleteCopy);
  if (isIntact) {
    throw new RumeurError('INVALID_STATE', `members still announce a complete copy of '${current.name}'`, {
      hint: 'start these members again, or evict them if their data is lost; `bucket show` lists them',
    });
  }
  // The revision exceeds every epoch that an earlier statement can have used.
  return {
    ...next,
    initialHolder: pickInitialHolder(core, on),
    epoch: next.revision,
    initialVoters: undefined,
  };
}

/**
 * A partitioned peer may have defined a config bucket with a wrong policy. An update at a peer that has the
 * data corrects that, because `default` cannot be deleted.
 */
function choosePolicy({ buckets }: ReplicaCore, current: BucketDefinition): BucketDefinition['policy'] {
  if (current.id !== CONFIG_ID) return current.policy;
  const copy = buckets.get(current.name as BucketName);
  const hasData = copy !== undefined && copy.vector.size > 0;
  return hasData ? copy.policy.name : current.policy;
}

/** An update of a plain config bucket defines it under its stored name, so that it keeps its data. */
function defineConfigBucket(
  core: ReplicaCore,
  wall: number,
  { name, id }: BucketRef,
): BucketDefinition | undefined {
  const isPlain = id === CONFIG_ID && !core.placement.catalog.get({ name, id });
  if (!isPlain) return undefined;
  const copy = core.buckets.get(name as BucketName);
  if (!copy) return undefined;
  return createDefinition(core, wall, { name, id, policy: copy.policy.name });
}

function getDefinition({ placement }: ReplicaCore, bucket: BucketRef): BucketDefinition {
  const { name } = bucket;
  const definition = placement.catalog.get(bucket);
  if (definition) return definition;
  if (bucket.id === CONFIG_ID && placement.findBuckets(name).some(({ id }) => id === CONFIG_ID)) {
    throw new RumeurError('INVALID_STATE', `bucket '${name}' is declared in the config of this peer`, {
      hint: 'change the config of each peer, and restart the peer',
    });
  }
  throw new RumeurError('BUCKET_UNKNOWN', `unknown bucket '${name}'`, {
    hint: '`buckets` lists the buckets',
  });
}

/**
 * Prefers a running member that matches the selectors. Among equals, it prefers this peer, and then a
 * neighbour. A peer without a durable store is the last choice.
 */
function pickInitialHolder(core: ReplicaCore, on: readonly string[]): PeerId {
  const { self, members, options, placement } = core;
  const others = members
    .listActive()
    .map(({ peer }) => peer)
    .filter((peer) => peer !== self.peer && !members.isDown(peer));
  const neighbours = others.filter((peer) => findLink(core, peer));
  const candidates = [...neighbours, ...others];
  if (actsAsMember(core)) candidates.unshift(self.peer);
  const matching = candidates.find((peer) => matchesSelectors(on, placement.getLabels(peer)));
  const holder = matching ?? candidates[0];
  if (holder) return holder;
  if (!options.temporary) return self.peer;
  throw new RumeurError('INVALID_STATE', 'no running member can hold the first copy of the bucket', {
    hint: 'repeat the call at a peer that has a data directory, and is not temporary',
  });
}

function validate(definition: BucketDefinition): void {
  const { error } = catalogStatement.safeParse(definition);
  const { policy, shards, replicas } = definition;
  const fail = (message: string, hint: string): never => {
    throw invalidArgument(message, hint);
  };
  const issue = error?.issues[0];
  if (issue) {
    const { path, message } = issue;
    fail(`invalid bucket definition: "${String(path[0])}": ${message}`, 'see `rumeur help bucket`');
  }
  if (shards !== undefined && getPolicy(policy).usesConsensus) {
    fail('a leader bucket cannot be sharded', 'omit `shards`, or create several leader buckets');
  }
  if (shards === undefined && replicas !== undefined) {
    fail(
      '`replicas` applies only to a sharded bucket',
      'every peer that matches `on` holds an unsharded bucket',
    );
  }
}
