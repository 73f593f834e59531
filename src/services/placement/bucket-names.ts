/**
 * Maps the bucket name that a user gives, `orders` or `orders@<id>`, to a definition and its stored names.
 * The stored name of a shard and the name of a system bucket select nothing.
 */
import type { Config } from '../../config/config.ts';
import { explainNewBucket } from '../../model/placement/bucket-hints.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { type BucketName, isBucketName } from '../../model/base/ids.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';
import { createConflictError } from '../../model/placement/conflict-error.ts';
import type { BucketDefinition } from '../../model/placement/statements.ts';
import {
  type BucketRef,
  listStoredNames,
  toQualifiedName,
  toUserName,
} from '../../model/placement/stored-names.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { CatchUpState } from '../status/catch-up-state.ts';

const MAX_NAMES_IN_HINT = 20;
const MAX_QUOTED_LENGTH = 100;

export interface ResolvedBucket extends BucketRef {
  /** The shortest name that selects only this bucket: `name`, or `name@id` during a conflict. */
  readonly uniqueName: string;
  readonly policy: Policy;
  /** Absent for a bucket that only config files declare. */
  readonly definition: BucketDefinition | undefined;
  /** The stored name of each shard in order, or the one stored name of an unsharded bucket. */
  readonly storedNames: readonly BucketName[];
}

/** A bucket that only config files declare counts as the oldest. */
const getCreationTime = ({ definition }: ResolvedBucket): number => definition?.createdAt ?? 0;

export class BucketNames {
  readonly #engine: Engine;
  readonly #catchUp: CatchUpState;
  readonly #configured: Config['buckets'];
  /** The results of `resolve`, at most two for each bucket. They are valid for one version of one view. */
  readonly #resolved = new Map<string, ResolvedBucket>();
  #view: PlacementView | undefined;
  #version = 0;

  constructor(engine: Engine, config: Config, catchUp: CatchUpState) {
    this.#catchUp = catchUp;
    this.#engine = engine;
    this.#configured = config.buckets;
  }

  /** Whether a name selects a plain config bucket of this peer, which is stored under that name. */
  isPlain(name: string): boolean {
    return this.#engine.placement.isPlain(name);
  }

  /**
   * Whether the config gives a bucket shards, whose stored names are unknown until its definition exists.
   * @throws `BUCKET_UNKNOWN`, `BUCKET_CONFLICT`
   */
  awaitsShards(userName: string): boolean {
    if (this.#configured[userName]?.shards === undefined) return false;
    if (this.resolve(userName).definition) return false;
    // If peers hold an unsharded bucket of this name, the config is ignored.
    return this.#engine.placement.listCopies(userName as BucketName).length === 0;
  }

  /** Whether a name selects a leader bucket. */
  hasLeader(userName: string): boolean {
    if (this.isPlain(userName)) return this.#engine.bucket(userName).policy.usesConsensus;
    return this.find(userName).some(({ policy }) => policy.usesConsensus);
  }

  /**
   * Whether this peer runs the reads and writes of a key in the order of their arrival. In other buckets, a call
   * may wait for a holder, a leader or a causal context, or take several turns.
   */
  #keepsCallOrder(name: string): boolean {
    if (!this.isPlain(name)) return false;
    const { policy } = this.#engine.bucket(name);
    return !policy.usesConsensus && !policy.storesSetMembers && !policy.keepsSiblings;
  }

  listOrderedBuckets(): string[] {
    return Object.keys(this.#configured).filter((name) => this.#keepsCallOrder(name));
  }

  /** Lists all buckets: those of the config first, and then the others by name. */
  list(): ResolvedBucket[] {
    const defined = this.#engine.placement.catalog.list().map(({ name }) => name);
    const names = new Set([...Object.keys(this.#configured), ...defined.sort()]);
    return [...names].flatMap((name) => this.find(name));
  }

  /** Lists the buckets that a name selects, oldest first. Several results are a conflict. */
  find(userName: string): ResolvedBucket[] {
    const { placement } = this.#engine;
    const named = placement.findBuckets(toUserName(userName));
    const selected = named.filter(
      (bucket) => userName === bucket.name || userName === toQualifiedName(bucket),
    );
    const buckets = selected.map(({ name, id }) => {
      const ref = { name, id };
      const definition = placement.catalog.get(ref);
      const uniqueName = named.length > 1 ? toQualifiedName(ref) : name;
      const settings = definition ?? this.#configured[name];
      const policy = getPolicy(settings?.policy ?? 'lww');
      const storedNames = listStoredNames(definition ?? ref);
      return { name, id, uniqueName, policy, definition, storedNames };
    });
    return buckets.sort((a, b) => getCreationTime(a) - getCreationTime(b));
  }

  /** @throws `BUCKET_UNKNOWN`, `BUCKET_CONFLICT` */
  resolve(userName: string): ResolvedBucket {
    const { placement } = this.#engine;
    if (placement !== this.#view || placement.version !== this.#version) {
      this.#resolved.clear();
      this.#view = placement;
      this.#version = placement.version;
    }
    const cached = this.#resolved.get(userName);
    if (cached) return cached;
    const [bucket, ...others] = this.find(userName);
    if (!bucket) throw this.createUnknownError(userName);
    if (others.length > 0) throw createConflictError(bucket.name, [bucket, ...others]);
    this.#resolved.set(userName, bucket);
    return bucket;
  }

  /**
   * Returns the stored name of an unsharded bucket. This peer need not hold it.
   * @throws `BUCKET_UNKNOWN`, `BUCKET_CONFLICT`; `CROSS_SHARD` if the bucket has several shards
   */
  resolveOne(userName: string): BucketName {
    const { storedNames } = this.resolve(userName);
    if (storedNames.length === 1) return storedNames[0] as BucketName;
    throw new RumeurError('CROSS_SHARD', `this operation does not support the sharded bucket '${userName}'`, {
      hint: 'docs/guides/placement.md lists what works on a sharded bucket',
    });
  }

  /** For a qualified name, `details.reason` is `deleted` if the bucket will never become known. */
  createUnknownError(userName: string): RumeurError {
    const [name = '', id] = userName.split('@');
    const isDeleted = id !== undefined && this.#engine.placement.catalog.isDeleted({ name, id });
    const names = this.list().map(({ uniqueName }) => uniqueName);
    const more = names.length > MAX_NAMES_IN_HINT ? ', ...' : '';
    const listed = names.slice(0, MAX_NAMES_IN_HINT).join(', ');
    const shownName = userName.slice(0, MAX_QUOTED_LENGTH);
    const mayArrive = isBucketName(name) && !isDeleted;
    const startingError = mayArrive
      ? this.#catchUp.findError(`the bucket '${shownName}' is unknown`)
      : undefined;
    if (startingError) return startingError;
    const policies =
      'The policy is permanent: choose counter for counters, set for sets, or leader for locks';
    const creation = isBucketName(userName)
      ? `. To add this one, ${explainNewBucket(userName, 'lww')}. ${policies}`
      : '';
    return new RumeurError('BUCKET_UNKNOWN', `unknown bucket '${shownName}'`, {
      hint: `the buckets are: ${listed}${more}${creation}`,
      ...(isDeleted && { details: { reason: 'deleted' } }),
    });
  }
}
