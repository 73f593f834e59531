import type { LinkId } from '../../src/model/base/ids.ts';
import type { BroadcastStrategy, TreeId } from '../../src/replica/broadcast/plumtree.ts';

/**
 * Flooding, the baseline that broadcast trees are compared with. Forwards each frame to every neighbour
 * except its sender.
 */
export class FloodingStrategy implements BroadcastStrategy {
  readonly #links = new Set<LinkId>();

  linkUp(link: LinkId): void {
    this.#links.add(link);
  }

  linkDown(link: LinkId): void {
    this.#links.delete(link);
  }

  *targets(_: TreeId, from: LinkId | undefined): Iterable<LinkId> {
    for (const link of this.#links) {
      if (link !== from) yield link;
    }
  }

  duplicate(): boolean {
    return false;
  }

  delivered(): void {
    // Flooding ignores deliveries, because they do not change which neighbours it forwards to.
  }

  prune(): void {
    // Flooding ignores prunes.
  }

  graft(): void {
    // Flooding ignores grafts, because every neighbour already receives every frame.
  }
}
