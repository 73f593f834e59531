import { RumeurError } from '../../model/base/errors.js';
import { type BucketMismatch, findBucketMismatches, checkHello, type Link } from '../../protocol/link.js';
import type { Hello } from '../../protocol/messages.js';
import { LinkPatches } from '../../protocol/vector-patches.js';
import { LogThrottle } from '../core/rate-limits.js';
import { activeLinks, type ReplicaCore, buildDigest } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import type { BanList } from './ban-list.js';
import type { PartialView } from './view-sizing.js';
import { TRUST_BUCKET, WRITERS_BUCKET } from '../../model/base/ids.js';

/** Why a link ends before it carries anything. */
export interface LinkRejection {
  readonly code: string;
  readonly reason: string;
  /** Of the log; default: `warn` for the first time in a while. */
  readonly level?: 'debug' | 'warn';
}

const rejectRemoved = (name: string): LinkRejection => ({
  code: 'PEER_REFUSED',
  reason: `this peer was removed at ${name}; addPeer there lets it in again`,
  level: 'debug',
});

const EVICTED: LinkRejection = {
  code: 'PEER_REFUSED',
  reason: 'its key was evicted, or that which had admitted it',
};
/** Of a link from when security was off at both peers: with this code the other side dials again at once. */
const UPGRADE_TO_TLS: LinkRejection = {
  code: 'DUPLICATE',
  reason: 'an encrypted link is to take its place',
  level: 'debug',
};

/** Builds our `hello`, and validates that of the remote peer. */
export class HelloValidator {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #banList: BanList;
  readonly #logThrottle = new LogThrottle();

  constructor(core: ReplicaCore, view: PartialView, banList: BanList) {
    this.#core = core;
    this.#view = view;
    this.#banList = banList;
  }

  buildHello(link: Link, wall: number): Hello {
    const { self, options } = this.#core;
    if (options.trustStore && !link.identity) link.refused.set(TRUST_BUCKET, 'it has proven no key');
    const buckets = [...this.#core.buckets.values()].filter(({ name }) => !link.refused.has(name));
    const large = buckets.filter(({ vector }) => vector.isLarge);
    for (const { name, vector } of large)
      (link.patches ??= new LinkPatches()).pending.set(name, vector.clone());
    return {
      type: 'hello',
      protocol: self.protocol,
      cluster: self.cluster,
      peer: self.peer,
      session: self.session,
      name: options.name,
      url: options.url,
      clock: wall,
      version: options.version,
      buckets: buckets.map((bucket) => ({ ...buildDigest(bucket), policy: bucket.policy.name })),
      links: activeLinks(this.#core).length,
      partialViewPeers: this.#view.advertisedPeerCount,
      ...(large.length > 0 && { large: large.map(({ name }) => name) }),
    };
  }

  /** @throws RumeurError `IN_USE` where it proves that another process runs under our id */
  checkHello(turn: Turn, link: Link, hello: Hello): LinkRejection | undefined {
    const { self, addresses, members } = this.#core;
    const check = checkHello(hello, self);
    if (!check.accept) {
      if (check.self && link.url !== undefined) addresses.markSelf(link.url);
      // One of the two goes on as another peer.
      if (hello.peer === self.peer && self.session < hello.session) throw createDuplicateIdError();
      return check.self ? { ...check, level: 'debug' } : check;
    }
    if (link.url !== undefined && addresses.identify(link.url, hello.peer, hello.name))
      turn.emit({ kind: 'readmitted', peer: hello.peer });
    if (addresses.isRemoved(hello.url, hello.peer) || members.isBanned(hello.peer))
      return rejectRemoved(this.#core.options.name);
    const pause = this.#banList.getRemainingBanMs(link, hello.peer, addresses, turn.now);
    if (pause <= 0) return undefined;
    const reason = `links to it or others at its host ended for abuse: try again in ${Math.ceil(pause / 1000)} s`;
    return { code: 'PEER_REFUSED', reason };
  }

  /** Why a link of a secure cluster cannot be, as the members are now. */
  checkTrust({ identity, hello }: Link): LinkRejection | undefined {
    const trust = this.#core.options.trustStore?.state;
    if (!trust) return undefined;
    if (identity) return trust.isMember(identity.key) ? undefined : EVICTED;
    // A guess by the name: a wrong one costs a dial.
    return hello && [...trust.members.values()].includes(hello.name) ? UPGRADE_TO_TLS : undefined;
  }

  /** What people have to put right in one of the two configs. */
  reportMismatches(turn: Turn, link: Link, hello: Hello): void {
    this.#excludeMismatchedBuckets(turn, link, hello);
    const { url, peer, name } = hello;
    if (url === null) return;
    const isOurs = url === this.#core.options.url;
    const other = activeLinks(this.#core).find((one) => one.hello?.url === url && one.hello.peer !== peer);
    const duplicate = isOurs ? 'this peer' : other?.hello?.name;
    if (duplicate === undefined) return;
    const message = `${name} and ${duplicate} both say that they are reached at ${url}: set advertise of one of them right, or others will not find it`;
    turn.log(this.#logThrottle.level(peer, url, turn.now), 'duplicate-advertised-url', message, {
      peer,
      url,
    });
  }

  /** A bucket that only one side has, or that would end different under two policies, is not replicated over this link. */
  #excludeMismatchedBuckets(turn: Turn, link: Link, hello: Hello): void {
    for (const { bucket, ours, theirs } of findBucketMismatches(hello, this.#core.buckets)) {
      if (bucket === TRUST_BUCKET) continue;
      link.refused.set(bucket, describeMismatch({ ours, theirs }));
      if (bucket === WRITERS_BUCKET) continue;
      const level = this.#logThrottle.level(hello.peer, `policy of ${bucket}`, turn.now);
      const message = `bucket '${bucket}' is not replicated with ${hello.name}: ${describeMismatch({ ours, theirs })}`;
      turn.log(level, 'policy-mismatch', message, { peer: hello.peer, ours, theirs });
    }
  }
}

const describeMismatch = ({ ours, theirs }: Pick<BucketMismatch, 'ours' | 'theirs'>): string => {
  if (theirs === undefined) return 'its config does not have it';
  return ours === undefined
    ? 'the config here does not have it'
    : `its policy is ${theirs} there, and ${ours} here`;
};

/** What a peer hears that finds itself twice. */
export const createDuplicateIdError = (): RumeurError =>
  new RumeurError(
    'IN_USE',
    'another process runs under the id of this peer, from a copy of its data directory',
    {
      hint: 'this one goes on as a new peer; give each machine a data directory of its own',
    },
  );
