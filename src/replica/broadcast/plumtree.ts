import QuickLRU from 'quick-lru';
import type { BucketName, LinkId, WriterId } from '../../model/base/ids.ts';
import { getOrCreate, incrementCount } from '../../model/base/collections.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';

export type TreeId = string;

/**
 * A writer has one tree for the buckets that every peer holds, and one for each placed bucket. A shared tree
 * could lead through a peer that does not hold the bucket.
 */
export const toTreeId = (placement: PlacementView, bucket: BucketName, writerId: WriterId): TreeId =>
  placement.isPlaced(bucket) ? `${writerId} ${bucket}` : writerId;

/**
 * Chooses the links on which new writes are pushed. A strategy has no timers and does no I/O, which makes it
 * easy to replace. Correctness does not depend on the strategy, because anti-entropy delivers any write that
 * the broadcast misses.
 */
export interface BroadcastStrategy {
  linkUp(link: LinkId): void;
  linkDown(link: LinkId): void;
  /**
   * Returns the links on which to push a new frame of a tree. The other links get only a `have`.
   * @param from the link that delivered the frame, or `undefined` for a local write
   * @param hops the number of links that the frame has crossed, or 0 if unknown
   */
  targets(id: TreeId, from: LinkId | undefined, hops: number): Iterable<LinkId>;
  /** Called when a link has delivered a frame with new writes. */
  delivered(id: TreeId, link: LinkId): void;
  /** Called when a link has delivered a duplicate frame. Returns whether to send a `prune` on it. */
  duplicate(id: TreeId, link: LinkId): boolean;
  /** Called when the remote peer asks the local peer to stop pushing one writer's writes on this link. */
  prune(id: TreeId, link: LinkId): void;
  /** Returns whether a link of the tree has been pruned since the last call. */
  consumePrune?(id: TreeId): boolean;
  /** Makes the link eager again for this writer id. Called when the peer at either end has missed a write. */
  graft(id: TreeId, link: LinkId): void;
  /** Makes the link eager again in every tree. Called when the peer at either end has lost another link. */
  graftAll?(link: LinkId): void;
}

/**
 * A link is pruned from a writer's tree once its count of duplicate frames exceeds its count of new frames by
 * this number. With a value of 1, random jitter would decide between paths of similar length.
 */
const PRUNE_AFTER = 2;
/**
 * A lazy link becomes eager again after this many new frames in a row have arrived on lazy links. New frames
 * keep arriving on a lazy link if the sender has missed the `prune` message, or if no other path exists.
 */
const REJOIN_AFTER = 8;
/** Trees are kept for at least this many writer ids. The least recently active writers are dropped first. */
const MIN_TRACKED_TREES = 4096;

/** The local part of one writer's broadcast tree. */
interface Tree {
  /** The links that get only announcements. All other links are eager. */
  readonly lazy: Set<LinkId>;
  /** For each link, the number of duplicate frames that it has delivered, minus the number of new frames. */
  readonly duplicates: Map<LinkId, number>;
  /**
   * The direct link to the writer, set only in a full mesh. If it is set, all other links start as lazy,
   * including links that open later.
   */
  readonly directLink: LinkId | undefined;
  /** The number of consecutive new frames that arrived on lazy links. */
  lazyDeliveries: number;
  /** Whether a link has been pruned since the last `consumePrune`. */
  wasPruned: boolean;
}

const createTree = (lazy: Iterable<LinkId>, directLink: LinkId | undefined): Tree => ({
  lazy: new Set(lazy),
  duplicates: new Map(),
  directLink,
  lazyDeliveries: 0,
  wasPruned: false,
});

/**
 * Plumtree (Leitão, Pereira and Rodrigues, "Epidemic Broadcast Trees", 2007), with one tree per `TreeId`.
 * Frames are pushed on eager links and announced on lazy links. Duplicates make a link lazy, and a graft
 * makes it eager again.
 *
 * A tree keeps the links that deliver first. It therefore follows the fastest paths from its writer, and
 * adapts when those paths change. In a full mesh, each tree starts as a star around the writer.
 */
export class Plumtree implements BroadcastStrategy {
  readonly #links = new Set<LinkId>();
  readonly #trees = new QuickLRU<TreeId, Tree>({ maxSize: MIN_TRACKED_TREES });
  readonly #isFullMesh: () => boolean;

  /**
   * @param isFullMesh whether all peers are connected to each other, or soon will be
   */
  constructor(isFullMesh: () => boolean) {
    this.#isFullMesh = isFullMesh;
  }

  linkUp(link: LinkId): void {
    // A link can become active a second time, after a newer link to the same peer has closed. In that case,
    // keep its existing state.
    if (this.#links.has(link)) return;
    this.#links.add(link);
    if (!this.#isFullMesh()) return;
    for (const { directLink, lazy } of this.#trees.values()) {
      if (directLink !== undefined) lazy.add(link);
    }
  }

  linkDown(link: LinkId): void {
    this.#links.delete(link);
    for (const { lazy, duplicates } of this.#trees.values()) {
      lazy.delete(link);
      duplicates.delete(link);
    }
  }

  *targets(id: TreeId, from: LinkId | undefined, hops: number): Iterable<LinkId> {
    let tree = this.#trees.get(id);
    const isStar = tree?.directLink !== undefined;
    const isFirstHop = from !== undefined && hops <= 1;
    if (isStar && from === undefined) {
      // A new leader or a borrower continues the id of another writer, whose star has no eager link here.
      tree = undefined;
      this.#trees.delete(id);
    } else if (!isStar && isFirstHop && this.#isFullMesh()) {
      // In a full mesh, the writer reaches every peer itself.
      tree = this.#createStar(from);
      this.#trees.set(id, tree);
    }
    for (const link of this.#links) {
      // The sender and the writer already have the frame.
      if (link === from || link === tree?.directLink) continue;
      if (tree?.lazy.has(link)) continue;
      yield link;
    }
  }

  #createStar(directLink: LinkId): Tree {
    const lazy = [...this.#links].filter((link) => link !== directLink);
    return createTree(lazy, directLink);
  }

  /** In a new tree, all links are eager. */
  #getTree(id: TreeId): Tree {
    return getOrCreate(this.#trees, id, () => createTree([], undefined));
  }

  delivered(id: TreeId, link: LinkId): void {
    const tree = this.#trees.get(id);
    if (!tree) return;
    const { lazy, duplicates } = tree;
    tree.lazyDeliveries = lazy.has(link) ? tree.lazyDeliveries + 1 : 0;
    if (tree.lazyDeliveries >= REJOIN_AFTER) lazy.delete(link);
    incrementCount(duplicates, link, -1);
  }

  duplicate(id: TreeId, link: LinkId): boolean {
    const { duplicates, lazyDeliveries } = this.#getTree(id);
    const count = (duplicates.get(link) ?? 0) + 1;
    // Do not prune `link` if the last new frame arrived on a lazy link. In that case, `link` may be the only
    // eager link left.
    if (count < PRUNE_AFTER || lazyDeliveries > 0) {
      duplicates.set(link, Math.min(count, PRUNE_AFTER));
      return false;
    }
    // Reset the count. If the `prune` message is lost, further duplicates will trigger another `prune`.
    duplicates.delete(link);
    this.prune(id, link);
    return true;
  }

  prune(id: TreeId, link: LinkId): void {
    if (!this.#links.has(link)) return;
    const tree = this.#getTree(id);
    tree.lazy.add(link);
    tree.wasPruned = true;
  }

  consumePrune(id: TreeId): boolean {
    const tree = this.#trees.get(id);
    if (!tree?.wasPruned) return false;
    tree.wasPruned = false;
    return true;
  }

  graft(id: TreeId, link: LinkId): void {
    const tree = this.#trees.get(id);
    tree?.lazy.delete(link);
    tree?.duplicates.delete(link);
  }

  graftAll(link: LinkId): void {
    for (const { lazy } of this.#trees.values()) lazy.delete(link);
  }
}
