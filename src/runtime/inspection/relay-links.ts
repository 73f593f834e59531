import type { BucketName, LinkId } from '../../model/base/ids.js';
import { getAccess } from '../../protocol/authenticated-peer-identity.js';
import type { Link } from '../../protocol/link-state.js';
import { activeLinks } from '../../replica/core/replica-core.js';
import type { Replica } from '../../replica/replica.js';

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
    const isRival = (other: Link): boolean =>
      other !== link &&
      !other.closing &&
      (other.hello ? other.hello.peer === hello.peer : other.url === hello.url);
    return [...links.values()].some(isRival) || addresses.get(hello.url ?? '')?.dialing === true;
  }

  /**
   * A neighbour's claim counts only if it may hold the bucket. Otherwise it could attract the values of
   * writes.
   */
  isServing(id: LinkId, stored: BucketName): boolean {
    const link = this.#replica.core.links.get(id);
    if (link?.remoteBuckets.get(stored)?.copy !== 'serving' || link.hello?.temporary) return false;
    return this.isResponsive(id) && this.mayUse(id, stored);
  }

  /** Whether the neighbour on an open link may read and write a stored bucket. */
  mayUse(id: LinkId, stored: BucketName): boolean {
    const { links, placement } = this.#replica.core;
    const link = links.get(id);
    return link !== undefined && placement.mayHold(link.identity, stored);
  }

  /** Whether this peer may read and write a stored bucket. Only a peer with the role `member` may not. */
  maySelfUse(stored: BucketName): boolean {
    const {
      options: { trustStore },
      placement,
    } = this.#replica.core;
    return !trustStore?.state.isRestricted || placement.mayHold({ key: trustStore.self }, stored);
  }

  /** Whether the neighbour on an open link is not restricted by a role. */
  isAdmin(id: LinkId): boolean {
    const {
      links,
      options: { trustStore },
    } = this.#replica.core;
    const link = links.get(id);
    if (!link?.identity || !trustStore) return link !== undefined;
    return getAccess(trustStore.state, link.identity)?.role === 'admin';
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
