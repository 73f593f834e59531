import { LogThrottle } from '../../model/base/log-throttle.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { isTrusted } from '../../protocol/authenticated-peer-identity.ts';
import { checkHello, type Link } from '../../protocol/link-state.ts';
import type { Hello } from '../../protocol/messages.ts';
import { activeLinks, gossipLinks, type ReplicaCore, buildDigest } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { describeCluster, findUnrelatedCluster } from './cluster-check.ts';
import type { RefusedPeers } from './refused-peers.ts';
import type { GenerationCheck } from './generation-check.ts';
import type { PartialView } from './partial-view.ts';
import { mayShare } from '../sync/bucket-sharing.ts';
import { PROTOCOL_MAX } from '../../protocol/limits.ts';
import { storesNewerData } from '../core/outdated-peers.ts';

/** The reason for rejecting a link. */
export interface LinkRejection {
  readonly code: string;
  readonly reason: string;
  /** The log level. Default: `warn`, throttled. */
  readonly level?: 'debug' | 'warn';
}

const rejectRemoved = (name: string, command = 'addPeer'): LinkRejection => ({
  code: 'PEER_REFUSED',
  reason: `this peer was removed at ${name}. To readmit it, call ${command} on ${name}`,
  level: 'debug',
});

const EVICTED: LinkRejection = {
  code: 'EVICTED',
  reason: 'the key of the refused peer, or the key that admitted it, was evicted from the cluster',
};
/** The rejection for a link that was opened before security was enabled. */
const UPGRADE_TO_TLS: LinkRejection = {
  code: 'RECONNECT',
  reason: 'replacing this link with an encrypted one',
  level: 'debug',
};

/** Sends this peer's `hello` message, and validates the remote peer's `hello`. */
export class HelloExchange {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #generations: GenerationCheck;
  readonly #refusedPeers: RefusedPeers;
  /** The `hello` that this peer has sent on each link, until the remote one arrives. */
  readonly #sent = new WeakMap<Link, Hello>();
  readonly #logThrottle = new LogThrottle();

  constructor(
    core: ReplicaCore,
    view: PartialView,
    generations: GenerationCheck,
    refusedPeers: RefusedPeers,
  ) {
    this.#core = core;
    this.#view = view;
    this.#generations = generations;
    this.#refusedPeers = refusedPeers;
  }

  /** Sends the `hello`, and records in the link what it has announced. */
  sendHello(turn: Turn, link: Link): void {
    const { self, options, generation } = this.#core;
    const buckets = [...this.#core.buckets.values()].filter((bucket) => mayShare(link, bucket));
    for (const { name, copy } of buckets) link.announced.set(name, copy);
    const copies = [...link.announced].filter(([, copy]) => copy !== 'serving');
    const large = buckets.filter(({ vector }) => vector.isLarge);
    for (const { name, vector } of large) {
      link.patches.pending.set(name, vector.clone());
    }
    const { zone } = this.#core.placement.getLabels(self.peer);
    link.zone = zone;
    const emptyAt = this.#generations.findEmptyAt();
    const hello: Hello = {
      type: 'hello',
      protocol: self.protocol,
      cluster: self.cluster,
      peer: self.peer,
      session: self.session,
      name: options.name,
      url: options.url,
      clock: turn.wall,
      version: options.version,
      buckets: buckets.map((bucket) => ({ ...buildDigest(bucket), policy: bucket.policy.name })),
      links: gossipLinks(this.#core).length,
      partialViewPeers: this.#view.advertisedPeerCount,
      ...(large.length > 0 && { large: large.map(({ name }) => name) }),
      ...(options.temporary && { temporary: true }),
      ...(generation && { generation }),
      ...(emptyAt !== undefined && { emptyAt }),
      ...(copies.length > 0 && { copies }),
      ...(zone !== undefined && { zone }),
      ...(link.isOnDemand && { onDemand: true }),
      ...describeCluster(this.#core, link),
    };
    this.#sent.set(link, hello);
    turn.send(link, hello);
  }

  /**
   * Returns the reason to reject the link, or `undefined` if the `hello` is acceptable.
   * @throws RumeurError `IN_USE` if the `hello` shows that another process uses this peer's id
   */
  checkHello(turn: Turn, link: Link, hello: Hello): LinkRejection | undefined {
    const { self, addresses, members } = this.#core;
    const check = checkHello(hello, self);
    if (!check.accept) {
      if (check.self && link.url !== undefined) addresses.markSelf(link.url);
      // When two processes share a peer id, only one of them gives it up: the process with the smaller
      // session id.
      if (hello.peer === self.peer && self.session < hello.session) throw createDuplicateIdError();
      return check.self ? { ...check, level: 'debug' } : check;
    }
    if (hello.protocol[1] < PROTOCOL_MAX && storesNewerData(this.#core)) {
      const reason = `'${this.#core.options.name}' stores data that needs Rumeur 0.2: upgrade '${hello.name}'`;
      return { code: 'PROTOCOL_MISMATCH', reason };
    }
    // Otherwise a member without an admission record could vote, and could be neither listed nor evicted.
    if (link.identity?.isGuest && !hello.temporary) {
      return { code: 'PEER_REFUSED', reason: 'the peer was admitted as a temporary peer' };
    }
    this.#refusedPeers.forget(link, hello);
    const unrelated = this.#checkCluster(turn, link, hello);
    if (unrelated) return unrelated;
    if (link.url !== undefined) {
      const isReadmitted = addresses.identify(link.url, hello.peer, hello.name);
      if (isReadmitted) turn.emit({ kind: 'readmitted', peer: hello.peer });
    }
    if (members.isBanned(hello.peer)) {
      turn.emit({ kind: 'banEnforced', peer: hello.peer });
      return { ...rejectRemoved(this.#core.options.name), code: 'EVICTED' };
    }
    const { name } = this.#core.options;
    if (addresses.isRemoved(null, hello.peer)) return rejectRemoved(name, `\`addPeer -- ${hello.peer}\``);
    if (addresses.isRemoved(link.advertisedUrl, hello.peer, hello.name)) return rejectRemoved(name);
    const reason = this.#generations.check(turn, link, hello);
    if (reason === undefined) return undefined;
    const mismatch = { code: 'GENERATION_MISMATCH', reason } as const;
    this.#refusedPeers.add(turn.now, link, hello, mismatch);
    return mismatch;
  }

  #checkCluster(turn: Turn, link: Link, hello: Hello): LinkRejection | undefined {
    const own = this.#sent.get(link);
    if (!own) return undefined;
    this.#sent.delete(link);
    const reason =
      link.direction === 'out' ? findUnrelatedCluster(own, hello) : findUnrelatedCluster(hello, own);
    if (reason === undefined) return undefined;
    this.#refusedPeers.add(turn.now, link, hello, { code: 'CLUSTER_MISMATCH', reason });
    return { code: 'UNRELATED_CLUSTER', reason };
  }

  /**
   * Checks a link against the current membership of a secure cluster. Returns the reason to reject the link,
   * or `undefined` if it is allowed.
   */
  checkTrust({ identity, hello }: Link): LinkRejection | undefined {
    const trust = this.#core.options.trustStore?.state;
    if (!trust) return undefined;
    if (identity) return isTrusted(trust, identity) ? undefined : EVICTED;
    if (!hello) return undefined;
    // The link is not authenticated, so use the remote peer's name to guess whether that peer is now a member
    // of the secure cluster. A wrong guess only costs a redial.
    const admittedNames = [...trust.trustedKeys.values()];
    return admittedNames.includes(hello.name) ? UPGRADE_TO_TLS : undefined;
  }

  /** Warns if two peers advertise the same URL, which an operator must fix. */
  reportDuplicateUrl(turn: Turn, { advertisedUrl: url }: Link, { peer, name }: Hello): void {
    if (url === null) return;
    const isOwnUrl = url === this.#core.options.url;
    const linkWithSameUrl = activeLinks(this.#core).find(
      ({ advertisedUrl, hello }) => advertisedUrl === url && hello?.peer !== peer,
    );
    const duplicate = isOwnUrl ? 'this peer' : linkWithSameUrl?.hello?.name;
    if (duplicate === undefined) return;
    const message = `${name} and ${duplicate} both advertise ${url}; give each peer its own advertise setting, so that other peers can reach both`;
    turn.log(this.#logThrottle.level(peer, url, turn.now), 'duplicate-advertised-url', message, {
      peer,
      url,
    });
  }
}

export const createDuplicateIdError = (): RumeurError =>
  new RumeurError(
    'IN_USE',
    'another process uses the id of this peer, because it runs from a copy of this data directory',
    {
      hint: 'this process continues as a new peer; give each machine its own data directory',
    },
  );
