import { RumeurError } from '../../model/base/errors.js';
import { type BucketGap, bucketGaps, judgeHello, type Link } from '../../protocol/link.js';
import type { Hello } from '../../protocol/messages.js';
import { LinkPatches } from '../../protocol/vector-patches.js';
import { Complaints } from '../core/log-throttle.js';
import { activeLinks, type Core, digestOf } from '../core/core.js';
import type { Turn } from '../core/turn.js';
import type { Offenders } from './ban-list.js';
import type { Views } from './views.js';
import { WRITERS_BUCKET } from '../../model/system-buckets.js';
import { TRUST_BUCKET } from '../../model/security/names.js';

/** Why a link ends before it carries anything. */
export interface Refusal {
  readonly code: string;
  readonly reason: string;
  /** Of the log; default: `warn` for the first time in a while. */
  readonly level?: 'debug' | 'warn';
}

const keptOut = (name: string): Refusal => ({
  code: 'PEER_REFUSED',
  reason: `this peer was removed at ${name}; addPeer there lets it in again`,
  level: 'debug',
});

const EVICTED: Refusal = {
  code: 'PEER_REFUSED',
  reason: 'its key was evicted, or that which had admitted it',
};
/** Of a link from when security was off at both peers: with this code the other side dials again at once. */
const TO_BE_PROVEN: Refusal = {
  code: 'DUPLICATE',
  reason: 'an encrypted link is to take its place',
  level: 'debug',
};

/** What peers say of themselves when a link begins, and who gets in. */
export class Door {
  readonly #core: Core;
  readonly #views: Views;
  readonly #offenders: Offenders;
  readonly #complaints = new Complaints();

  constructor(core: Core, views: Views, offenders: Offenders) {
    this.#core = core;
    this.#views = views;
    this.#offenders = offenders;
  }

  introduction(link: Link, wall: number): Hello {
    const { self, options } = this.#core;
    if (options.register && !link.proven) link.refused.set(TRUST_BUCKET, 'it has proven no key');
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
      buckets: buckets.map((bucket) => ({ ...digestOf(bucket), policy: bucket.policy.name })),
      links: activeLinks(this.#core).length,
      crowd: this.#views.crowd,
      ...(large.length > 0 && { large: large.map(({ name }) => name) }),
    };
  }

  /** @throws RumeurError `IN_USE` where it proves that another process runs under our id */
  refusalOf(turn: Turn, link: Link, hello: Hello): Refusal | undefined {
    const { self, addresses, members } = this.#core;
    const verdict = judgeHello(hello, self);
    if (!verdict.accept) {
      if (verdict.self && link.url !== undefined) addresses.isSelf(link.url);
      // One of the two goes on as another peer.
      if (hello.peer === self.peer && self.session < hello.session) throw twinError();
      return verdict.self ? { ...verdict, level: 'debug' } : verdict;
    }
    if (link.url !== undefined && addresses.met(link.url, hello.peer, hello.name))
      turn.tell({ kind: 'readmitted', peer: hello.peer });
    if (addresses.isRemoved(hello.url, hello.peer) || members.isBarred(hello.peer))
      return keptOut(this.#core.options.name);
    const pause = this.#offenders.pauseOf(link, hello.peer, addresses, turn.now);
    if (pause <= 0) return undefined;
    const reason = `links to it or others at its host ended for abuse: try again in ${Math.ceil(pause / 1000)} s`;
    return { code: 'PEER_REFUSED', reason };
  }

  /** Why a link of a secure cluster cannot be, as the members are now. */
  objectionTo({ proven, hello }: Link): Refusal | undefined {
    const standing = this.#core.options.register?.standing;
    if (!standing) return undefined;
    if (proven) return standing.isMember(proven.key) ? undefined : EVICTED;
    // A guess by the name: a wrong one costs a dial.
    return hello && [...standing.members.values()].includes(hello.name) ? TO_BE_PROVEN : undefined;
  }

  /** What people have to put right in one of the two configs. */
  complain(turn: Turn, link: Link, hello: Hello): void {
    this.#keepBack(turn, link, hello);
    const { url, peer, name } = hello;
    if (url === null) return;
    const isOurs = url === this.#core.options.url;
    const other = activeLinks(this.#core).find((one) => one.hello?.url === url && one.hello.peer !== peer);
    const twin = isOurs ? 'this peer' : other?.hello?.name;
    if (twin === undefined) return;
    const message = `${name} and ${twin} both say that they are reached at ${url}: set advertise of one of them right, or others will not find it`;
    turn.note(this.#complaints.level(peer, url, turn.now), 'duplicate-advertised-url', message, {
      peer,
      url,
    });
  }

  /** A bucket that only one side has, or that would end different under two policies, is not replicated over this link. */
  #keepBack(turn: Turn, link: Link, hello: Hello): void {
    for (const { bucket, ours, theirs } of bucketGaps(hello, this.#core.buckets)) {
      if (bucket === TRUST_BUCKET) continue;
      link.refused.set(bucket, gapOf({ ours, theirs }));
      if (bucket === WRITERS_BUCKET) continue;
      const level = this.#complaints.level(hello.peer, `policy of ${bucket}`, turn.now);
      const message = `bucket '${bucket}' is not replicated with ${hello.name}: ${gapOf({ ours, theirs })}`;
      turn.note(level, 'policy-mismatch', message, { peer: hello.peer, ours, theirs });
    }
  }
}

const gapOf = ({ ours, theirs }: Pick<BucketGap, 'ours' | 'theirs'>): string => {
  if (theirs === undefined) return 'its config does not have it';
  return ours === undefined
    ? 'the config here does not have it'
    : `its policy is ${theirs} there, and ${ours} here`;
};

/** What a peer hears that finds itself twice. */
export const twinError = (): RumeurError =>
  new RumeurError(
    'IN_USE',
    'another process runs under the id of this peer, from a copy of its data directory',
    {
      hint: 'this one goes on as a new peer; give each machine a data directory of its own',
    },
  );
