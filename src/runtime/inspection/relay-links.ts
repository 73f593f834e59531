import type { BucketName, LinkId, PeerId } from '../../model/base/ids.ts';
import type { VotingLink } from '../../model/decider/votes.ts';
import type { Link } from '../../protocol/link-state.ts';
import { activeLinks, findLink } from '../../replica/core/replica-core.ts';
import type { Replica } from '../../replica/replica.ts';

/** Calls avoid a link that may be replaced only for this long, because the second link may never open. */
const MAX_DUPLICATE_WAIT_MS = 2_000;

/** From this protocol on, a holder decides conditions for others, and votes. */
const DECIDER_PROTOCOL = 19;
/** More than twice the longest supported round trip. For conditions, a slower link counts as a partition. */
const MAX_PROMPT_RTT_MS = 2_500;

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

  /** Lists the links to the permanent neighbours that take part in the conditions of a stored bucket. */
  listVoting(stored: BucketName): VotingLink[] {
    return activeLinks(this.#replica.core).flatMap((link) => {
      const { hello, shared } = link;
      if (!hello || hello.temporary || hello.protocol[1] < DECIDER_PROTOCOL || !shared.has(stored)) return [];
      const isServing = shared.get(stored) === 'serving';
      return { peer: hello.peer, link: link.id, isServing, isPrompt: this.#isPrompt(link) };
    });
  }

  /** Returns the link to a peer, if it is prompt in the sense of `VotingLink`. */
  findPrompt(peer: PeerId): LinkId | undefined {
    const link = findLink(this.#replica.core, peer);
    return link && this.#isPrompt(link) ? link.id : undefined;
  }

  #isPrompt({ id, ping, rttMs }: Link): boolean {
    const pendingMs = ping ? this.#replica.core.pauses.toAwakeTime(performance.now()) - ping.awakeAt : 0;
    return Math.max(pendingMs, rttMs ?? 0) <= MAX_PROMPT_RTT_MS && this.isResponsive(id);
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
