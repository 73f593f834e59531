import type { BucketName, LinkId } from '../../model/base/ids.js';
import type { Link } from '../../protocol/link-state.js';
import { activeLinks } from '../../replica/core/replica-core.js';
import type { Replica } from '../../replica/replica.js';
import { isRestricted } from '../../replica/core/restricted-links.js';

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

  /** Lists the links to responsive neighbours that are not restricted by a role. */
  listAdmins(): LinkId[] {
    const ids = activeLinks(this.#replica.core).map(({ id }) => id);
    return ids.filter((id) => this.isAdmin(id) && this.isResponsive(id));
  }

  /** Whether a second link to the same peer is opening. One of the two will close, and lose its replies. */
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

  /**
   * Whether a responsive, permanent neighbour serves a stored bucket. The neighbour must also be allowed to
   * hold the bucket. Otherwise a false announcement would let it receive forwarded writes.
   */
  isServing(id: LinkId, stored: BucketName): boolean {
    const link = this.#replica.core.links.get(id);
    if (!link || link.hello?.temporary) return false;
    if (link.remoteBuckets.get(stored)?.copy !== 'serving') return false;
    return this.isResponsive(id) && this.mayUse(id, stored);
  }

  /** Whether the neighbour on an open link may read and write a stored bucket. */
  mayUse(id: LinkId, stored: BucketName): boolean {
    const { links, placement } = this.#replica.core;
    const link = links.get(id);
    return link !== undefined && placement.mayHold(link.identity, stored);
  }

  /** Whether this peer may read and write a stored bucket. Only the role `member` restricts that. */
  maySelfUse(stored: BucketName): boolean {
    const { options, placement } = this.#replica.core;
    if (!options.trustStore?.state.isRestricted) return true;
    return placement.mayHold({ key: options.trustStore.self }, stored);
  }

  /** Whether the neighbour on an open link is not restricted by a role. */
  isAdmin(id: LinkId): boolean {
    const { core } = this.#replica;
    const link = core.links.get(id);
    return link !== undefined && !isRestricted(core, link);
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
    const unsent = enqueued - link.relayedBytes;
    const unacknowledged = link.flow.sent - link.flow.acknowledged;
    return unsent + unacknowledged;
  }
}
