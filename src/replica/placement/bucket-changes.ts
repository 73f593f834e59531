/** Validates the requests to create, update and delete buckets, and converts them to catalog statements. */
import { RumeurError } from '../../model/base/errors.js';
import type { BucketName, PeerId } from '../../model/base/ids.js';
import type { ConfigBucket } from '../../model/placement/config-buckets.js';
import type { BucketChange } from '../../model/placement/placement-view.js';
import { matchesSelectors, MAX_SELECTORS, selectsMember } from '../../model/placement/selectors.js';
import {
  type BucketDefinition,
  type CatalogStatement,
  catalogStatement,
  createBucketId,
  DEFAULT_REPLICAS,
} from '../../model/placement/statements.js';
import { type BucketRef, CONFIG_ID, listStoredNames } from '../../model/placement/stored-names.js';
import { getPolicy } from '../../model/policies/registry.js';
import { MAX_BUCKETS } from '../../protocol/limits.js';
import { actsAsMember, findLink, type ReplicaCore } from '../core/replica-core.js';

/**
 * The maximum number of unsharded buckets and shards in the catalog. The rest of `MAX_BUCKETS` is left for
 * config buckets, and for definitions that other peers create at the same time.
 */
export const MAX_DEFINED_BUCKETS = (MAX_BUCKETS * 3) / 4;
const ID_PREFIX_LENGTH = 6;

type Change<K extends BucketChange['do']> = Extract<BucketChange, { do: K }>;

export interface PlannedChange {
  readonly statement: CatalogStatement;
  /** The new definition, or the last definition of a deleted bucket. */
  readonly definition: BucketDefinition;
}

/**
 * @throws RumeurError `FORBIDDEN`, `READ_ONLY`, `BUCKET_EXISTS`, `BUCKET_UNKNOWN`, `ARGUMENT_INVALID`,
 *   `INVALID_STATE`
 */
export function planChange(core: ReplicaCore, wall: number, change: BucketChange): PlannedChange {
  const { trustStore, temporary } = core.options;
  trustStore?.checkAdmin();
  if (trustStore && temporary) {
    throw new RumeurError('FORBIDDEN', 'a temporary peer cannot sign a change of the buckets', {
      hint: 'repeat the call at a permanent peer with the role "admin"',
    });
  }
  if (core.isRetiring) {
    throw new RumeurError('READ_ONLY', 'this peer is being decommissioned, so the change could be lost', {
      hint: 'repeat the call at another peer',
    });
  }
  if (change.do === 'delete') {
    const { name, id } = change;
    return { statement: { kind: 'delete', name, id }, definition: getDefinition(core, change) };
  }
  const definition = change.do === 'create' ? planCreate(core, wall, change) : planUpdate(core, wall, change);
  validate(definition);
  return { statement: definition, definition };
}

function planCreate(core: ReplicaCore, wall: number, change: Change<'create'>): BucketDefinition {
  const { name, policy, shards } = change;
  const { placement, random } = core;
  if (placement.findBuckets(name).length > 0) {
    throw new RumeurError('BUCKET_EXISTS', `bucket '${name}' already exists`, {
      hint: `choose another name, or change the bucket with \`bucket update ${name}\``,
    });
  }
  const count = placement.catalog.list().reduce((sum, other) => sum + (other.shards ?? 1), shards ?? 1);
  if (count > MAX_DEFINED_BUCKETS) {
    throw new RumeurError(
      'INVALID_STATE',
      `a cluster can have at most ${MAX_DEFINED_BUCKETS} buckets and shards, but it would have ${count}`,
      { hint: 'delete a bucket, or use fewer shards' },
    );
  }
  const prefix = Array.from({ length: ID_PREFIX_LENGTH }, () => random.integer(0, 35).toString(36)).join('');
  return createDefinition(core, wall, { ...change, id: createBucketId(prefix, policy, shards) });
}

/** Returns the first revision of a definition. */
export function createDefinition(
  core: ReplicaCore,
  wall: number,
  {
    name,
    id,
    policy,
    voters,
    forward,
    on = [],
    shards,
    replicas,
  }: BucketRef & ConfigBucket & { readonly voters?: number | undefined },
): BucketDefinition {
  return {
    kind: 'define',
    ...{ name, id, revision: 1, createdAt: wall, policy, voters, forward, on: [...on], shards },
    replicas: replicas ?? (shards && DEFAULT_REPLICAS),
    initialHolder: pickInitialHolder(core, name, on),
    epoch: 1,
  };
}

function planUpdate(core: ReplicaCore, wall: number, change: Change<'update'>): BucketDefinition {
  const current = defineConfigBucket(core, wall, change) ?? getDefinition(core, change);
  const { on = current.on, replicas = current.replicas } = change;
  // No peer with the role `member` holds a plain config bucket, so it has no former holders.
  const formerOn =
    core.options.trustStore && core.placement.catalog.get(change) ? listFormer(current, on) : undefined;
  const policy = choosePolicy(core, current);
  const next = {
    ...current,
    revision: current.revision + 1,
    policy,
    on,
    replicas,
    ...(formerOn && { formerOn }),
  };
  if (!change.recover) return next;
  const isLost = listStoredNames(current).some((stored) =>
    core.placement.listCopies(stored).every(({ state }) => state === 'joining'),
  );
  if (!isLost) {
    throw new RumeurError('INVALID_STATE', `members still announce a complete copy of '${current.name}'`, {
      hint: 'start these members again, or evict them if their data is lost; `bucket show` lists them',
    });
  }
  // The revision exceeds every epoch that an earlier statement can have used.
  return {
    ...next,
    initialHolder: pickInitialHolder(core, next.name, on),
    epoch: next.revision,
    initialVoters: undefined,
  };
}

/**
 * A partitioned peer may have defined a config bucket with a wrong policy. An update at a peer that has the
 * data corrects that, because `default` cannot be deleted.
 */
function choosePolicy({ buckets }: ReplicaCore, current: BucketDefinition): BucketDefinition['policy'] {
  const copy = current.id === CONFIG_ID ? buckets.get(current.name as BucketName) : undefined;
  return copy && copy.vector.size > 0 ? copy.policy.name : current.policy;
}

/** Returns the selectors of all peers that may still have a copy. An empty list selects every peer. */
function listFormer(current: BucketDefinition, on: readonly string[]): string[] | undefined {
  if (on.length === 0) return undefined;
  if (current.on.length === 0 || current.formerOn?.length === 0) return [];
  const former = [...new Set([...current.on, ...(current.formerOn ?? [])])].filter(
    (one) => !on.includes(one),
  );
  return former.length > 0 ? former.slice(0, MAX_SELECTORS) : undefined;
}

/** An update of a plain config bucket defines it under its stored name, so that it keeps its data. */
function defineConfigBucket(
  core: ReplicaCore,
  wall: number,
  { name, id }: BucketRef,
): BucketDefinition | undefined {
  const isPlain = id === CONFIG_ID && !core.placement.catalog.get({ name, id });
  const policy = isPlain ? core.buckets.get(name as BucketName)?.policy.name : undefined;
  return policy && createDefinition(core, wall, { name, id, policy });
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
function pickInitialHolder(core: ReplicaCore, name: string, on: readonly string[]): PeerId {
  const { self, members, options, placement } = core;
  const others = members
    .listActive()
    .flatMap(({ peer }) => (peer === self.peer || members.isDown(peer) ? [] : peer));
  const up = [
    ...(actsAsMember(core) ? [self.peer] : []),
    ...others.filter((peer) => findLink(core, peer)),
    ...others,
  ];
  const isSelected = (peer: PeerId): boolean => {
    const labels = placement.getLabels(peer);
    return placement.getRole(peer) === 'member'
      ? selectsMember(name, on, labels)
      : matchesSelectors(on, labels);
  };
  const member = up.find(isSelected) ?? up.find((peer) => placement.getRole(peer) !== 'member');
  if (member) return member;
  if (!options.temporary) return self.peer;
  throw new RumeurError('INVALID_STATE', 'no running member can hold the first copy of the bucket', {
    hint: 'repeat the call at a peer that has a data directory, and is not temporary',
  });
}

function validate(definition: BucketDefinition): void {
  const { error } = catalogStatement.safeParse(definition);
  const { policy, shards, replicas } = definition;
  const fail = (message: string, hint: string): never => {
    throw new RumeurError('ARGUMENT_INVALID', message, { hint });
  };
  for (const { path, message } of error?.issues ?? []) {
    fail(`invalid bucket definition: "${String(path[0])}": ${message}`, 'see `bucket --help`');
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
