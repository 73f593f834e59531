import type { BucketName, LinkId } from '../../model/base/ids.js';
import { activeLinks } from '../../replica/core/shared-state.js';
import type { Replica } from '../../replica/replica.js';

/** Read-only facts about the links that can carry forwarded calls. */
export class RelayLinks {
  readonly #replica: Replica;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Lists the links to responsive, permanent neighbours that serve a stored bucket, nearest first. */
  listServing(stored: BucketName): LinkId[] {
    return activeLinks(this.#replica.core)
      .filter(({ id }) => this.isServing(id, stored))
      .sort((a, b) => (a.rttMs ?? Number.MAX_VALUE) - (b.rttMs ?? Number.MAX_VALUE))
      .map(({ id }) => id);
  }

  isServing(id: LinkId, stored: BucketName): boolean {
    const link = this.#replica.core.links.get(id);
    return link?.remoteBuckets.get(stored)?.copy === 'serving' && !link.hello?.temporary && this.isResponsive(id);
  }

  isResponsive(id: LinkId): boolean {
    const link = this.#replica.core.links.get(id);
    return link?.hello !== undefined && !link.closing && !this.#replica.liveness.isSuspect(link.hello.peer);
  }

  /**
   * Returns the bytes that wait for a link, or that its remote peer has not acknowledged.
   * @param enqueued the total size of the `relay` inputs for this link so far
   */
  measureBacklog(id: LinkId, enqueued: number): number {
    const link = this.#replica.core.links.get(id);
    return link ? enqueued - link.relayedBytes + link.flow.sent - link.flow.acknowledged : 0;
  }
}
