import type { BucketName, LinkId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import { activeLinks } from '../../replica/core/replica-core.ts';
import type { Replica } from '../../replica/replica.ts';

/** Calls avoid a link that may be replaced only for this long, because the second link may never open. */
const MAX_DUPLICATE_WAIT_MS = 2_000;

/** Read-only facts about the links that can carry forwarded calls. */
export class RelayLinks {
  readonly #replica: Replica;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Lists the links to responsive, permanent neighbours that serve a stored bucket, nearest first. */
  listServing(stored: BucketName): LinkId[] {
    return activeLinks(this.#replica.core)
      .filter((link) => this.isServing(link.id, stored) && !this.#mayBeReplaced(link))
      .sort((a, b) => (a.rttMs ?? Number.MAX_VALUE) - (b.rttMs ?? Number.MAX_VALUE))
      .map(({ id }) => id);
  }

  /** Whether a second link to the same peer is opening. A call at that moment could make both links close. */
  #mayBeReplaced(link: Link): boolean {
    const { links, addresses } = this.#replica.core;
    const { hello } = link;
    if (!hello || performance.now() - link.openedAt > MAX_DUPLICATE_WAIT_MS) return false;
    if (hello.url !== null && addresses.get(hello.url)?.dialing) return true;
    return [...links.values()].some((second) => {
      if (second === link || second.closing) return false;
      // Until its handshake, only the URL shows where a link leads.
      return second.hello ? second.hello.peer === hello.peer : second.url === hello.url;
    });
  }

  /** Whether a responsive, permanent neighbour serves a stored bucket. */
  isServing(id: LinkId, stored: BucketName): boolean {
    const link = this.#replica.core.links.get(id);
    if (!link || link.hello?.temporary) return false;
    if (link.remoteBuckets.get(stored)?.copy !== 'serving') return false;
    return this.isResponsive(id);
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
    if (!link) return 0;
    const unsent = enqueued - this.#replica.relay.getSentBytes(link);
    const unacknowledged = link.flow.sent - link.flow.acknowledged;
    return unsent + unacknowledged;
  }
}
