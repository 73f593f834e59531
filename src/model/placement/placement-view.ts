import type { BucketName, PeerId } from '../base/ids.ts';
import type { ReadonlyCatalog } from './catalog.ts';
import type { CopyState } from './copy-state.ts';
import type { ShardCandidate } from './layout.ts';
import type { Labels } from './selectors.ts';
import type { BucketDefinition } from './statements.ts';
import type { BucketRef } from './stored-names.ts';

/** A member that announces a copy of a stored bucket. */
export interface AnnouncedCopy {
  readonly peer: PeerId;
  readonly name: string;
  readonly url: string | null;
  readonly state: CopyState;
  /** Whether the member was confirmed down, and has announced nothing since. */
  readonly isDown: boolean;
}

/**
 * What one peer knows about the buckets of the cluster and their holders. Other peers may know more or less.
 * See docs/internals/placement.md.
 */
export interface PlacementView {
  readonly catalog: ReadonlyCatalog;
  /** Increases whenever the catalog, a local copy, a member record or a signed label changes. */
  readonly version: number;
  /** Like `version`, but ignores the announcements that change only vectors. */
  readonly newsVersion: number;
  /**
   * Lists the buckets with the given user's name: the definitions, and the plain bucket of the local config.
   * Several results are a conflict.
   */
  findBuckets(name: string): readonly BucketRef[];
  /** Whether `name` is a bucket of the local config without a definition or a conflict. It is one lookup. */
  isPlain(name: string): boolean;
  /** Whether the local config gives shards or another policy to a plain bucket that some peer holds. */
  contradictsPlainBucket(name: string): boolean;
  /** Whether a stored bucket is sharded or has `on` selectors, so that some peers may not hold it. */
  isPlaced(stored: BucketName): boolean;
  /** Returns the TTL of the writes that name none, in milliseconds. It is cheap enough for the path of a write. */
  getDefaultTtl(stored: BucketName): number | undefined;
  /** Returns the state of this peer's copy, or `undefined` if it has none. */
  getCopyState(stored: BucketName): CopyState | undefined;
  /**
   * Lists the members that should hold a stored bucket, sorted by id. For a plain config bucket, these are
   * the members that announce it. For a shard, they are the peers in the layout, or none before the first
   * layout.
   */
  listAssigned(stored: BucketName): readonly PeerId[];
  /**
   * Lists the copies that members announce, sorted by peer id. If this peer is a member, the list has the
   * current state of its copy.
   */
  listCopies(stored: BucketName): readonly AnnouncedCopy[];
  /**
   * Whether this peer should have a copy of a stored bucket. A peer that is not a member may have one without
   * being assigned.
   */
  wantsCopy(stored: BucketName): boolean;
  /** Lists the members among which the next layout of a bucket divides the shards, sorted by id. */
  listShardCandidates(definition: BucketDefinition): readonly ShardCandidate[];
  /** Returns the labels that count for the placement of a peer. An unknown peer has none. */
  getLabels(peer: PeerId): Labels;
}

/**
 * This peer has opened a copy (`before` is undefined), wiped it (`after` is undefined) or changed its state.
 */
export interface CopyChange {
  readonly bucket: BucketName;
  readonly before: CopyState | undefined;
  readonly after: CopyState | undefined;
}

/** The settings of a bucket that an update can change. */
interface MutableSettings {
  readonly on?: BucketDefinition['on'] | undefined;
  readonly replicas?: number | undefined;
  /** The default TTL in milliseconds. `never` removes it. */
  readonly ttlMs?: number | 'never' | undefined;
}

type FixedSettings = Pick<BucketDefinition, 'name' | 'policy' | 'voters' | 'forward' | 'shards'>;

interface BucketCreation extends FixedSettings, MutableSettings {
  readonly do: 'create';
}

interface BucketUpdate extends BucketRef, MutableSettings {
  readonly do: 'update';
  /** Makes a new initial holder start an empty copy of each shard that has no complete copy. */
  readonly recover?: boolean | undefined;
}

interface BucketDeletion extends BucketRef {
  readonly do: 'delete';
  /** Makes the checks, and changes nothing. */
  readonly dryRun?: true;
}

/** A change of the catalog. The replica chooses the id, the revision and the initial holder. */
export type BucketChange = BucketCreation | BucketUpdate | BucketDeletion;
