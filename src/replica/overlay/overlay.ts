import { TokenBucket, type Rate } from '../../model/base/token-bucket.js';
import { type LinkId, type PeerId, isId, type BucketName } from '../../model/base/ids.js';
import { isCanonicalUrl } from '../../model/base/addresses.js';
import { LruMap } from '../../model/base/lru-map.js';
import { type Link, openLink, findDuplicateLinks } from '../../protocol/link.js';
import { MalformedMessage } from '../../protocol/codec/fields.js';
import type { Goodbye, Hello } from '../../protocol/messages.js';
import { LogThrottle, trySpend } from '../core/rate-limits.js';
import {
  type MessageHandlers,
  type InputHandlers,
  type EventListeners,
  type Component,
  withReply,
} from '../core/component.js';
import type { ReplicaInput } from '../core/inputs-and-effects.js';
import { activeLinks, type ReplicaCore, findLink, resolvePeerId } from '../core/shared-state.js';
import { Dialer } from './dialer.js';
import { Discovery, toAddresses } from './discovery.js';
import { HelloValidator, createDuplicateIdError } from './handshake-validator.js';
import { getRemoteHost, BanList } from './ban-list.js';
import { Shuffles } from './shuffles.js';
import { Heartbeat } from './heartbeat.js';
import { FailureDetector } from './failure-detector.js';
import { PartialView } from './view-sizing.js';
import type { Turn } from '../core/turn-context.js';
import { RumeurError } from '../../model/base/errors.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { isPresumedInSync, countUnconfirmed } from '../sync/remote-vectors.js';

/** A link must have finished its handshake this long after its opening, milliseconds. */
const HELLO_TIMEOUT_MS = 5_000;
/** After these the peer is dialled again soon. */
const USUAL_GOODBYES: ReadonlySet<string> = new Set(['LEAVING', 'DUPLICATE', 'REPLACED']);
/** These happen all the time in a crowd. */
const PARTIAL_VIEW_GOODBYES: ReadonlySet<string> = new Set(['OVERLOADED', 'SURPLUS']);
/** Who comes and goes is said of a mesh of 50 that goes and comes back at once; then of one in two seconds. */
const CONNECT_LOG_RATE: Rate = { burst: 128, perMs: 1 / 2_000 };
/** Enough to see that hearsay leads nowhere. */
const DIAL_FAILURE_LOG_RATE: Rate = { burst: 32, perMs: 1 / 10_000 };

type Table = Readonly<Record<string, unknown>>;

/**
 * The component that maintains the links: dials, handshakes, one link per peer, failure detection, goodbyes.
 */
export class Overlay implements Component {
  readonly name = 'links';
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;
  readonly on: EventListeners;
  readonly #core: ReplicaCore;
  readonly failureDetector: FailureDetector;
  readonly views: PartialView;
  /** Of the peers that we lately had a link to; of more than a mesh has, announcements tell enough. */
  readonly lastSeen = new LruMap<PeerId, LastSeenState>(32);
  readonly #heartbeat: Heartbeat;
  readonly #shuffles: Shuffles;
  readonly #discovery: Discovery;
  readonly #dialer: Dialer;
  readonly #logThrottle = new LogThrottle();
  readonly #banList = new BanList();
  readonly #validator: HelloValidator;
  readonly #connectLogBudget = new TokenBucket(0, CONNECT_LOG_RATE);
  readonly #failureLogBudget = new TokenBucket(0, DIAL_FAILURE_LOG_RATE);
  #leaving = false;
  /** To walk all links and addresses in each turn would cost more than the turn: known until something happens here. */
  #wakeAt: number | undefined;

  constructor(core: ReplicaCore) {
    const heartbeat = new Heartbeat(core, (turn, link) => failureDetector.suspect(turn, link));
    const failureDetector = new FailureDetector(core, heartbeat);
    const view = new PartialView(core, failureDetector);
    const discovery = new Discovery(core, view, failureDetector);
    const shuffles = new Shuffles(core, view, discovery);
    this.#core = core;
    this.failureDetector = failureDetector;
    this.views = view;
    this.#heartbeat = heartbeat;
    this.#discovery = discovery;
    this.#shuffles = shuffles;
    this.#dialer = new Dialer(core, view, failureDetector);
    this.#validator = new HelloValidator(core, view, this.#banList);
    this.handlers = {
      // They come by the thousand from who means no good, and nothing follows from them.
      ping: (turn, link, message) => heartbeat.onPing(turn, link, message),
      pong: (turn, link, message) => heartbeat.onPong(turn, link, message),
      ...this.#withReschedule({
        hello: (turn, link, message) => this.#hello(turn, link, message),
        goodbye: (turn, link, message) => this.#goodbye(turn, link, message),
        probe: (turn, link, message) => failureDetector.probe(turn, link, message),
        probed: (turn, link, message) => failureDetector.probed(turn, link, message),
        peers: (_, link, { addresses }) => discovery.learn(link, addresses),
        shuffle: (turn, link, message) => shuffles.shuffle(turn, link, message),
        shuffled: (turn, link, message) => shuffles.shuffled(turn, link, message),
      } satisfies MessageHandlers),
    };
    this.inputs = this.#withReschedule({
      linkOpened: (turn, input) => this.#opened(turn, input),
      linkClosed: (turn, { link, reason }) => this.#closed(turn, link, reason),
      dialFailed: (turn, { url, reason }) => this.#dialFailed(turn, url, reason),
      addPeer: withReply((turn, { url }) => addPeer(core, turn, url)),
      removePeer: withReply((turn, { target }) => {
        for (const link of removePeer(core, turn, target))
          this.#refuse(turn, link, 'PEER_REFUSED', 'this peer was removed here', 'debug');
      }),
      leave: (turn) => {
        this.#leaving = true;
        for (const link of core.links.values())
          this.#refuse(turn, link, 'LEAVING', 'this peer is leaving', 'debug');
      },
    } satisfies InputHandlers);
    this.on = this.#withReschedule({
      // Something that may happen once, when messages cross: too much of it ends the link, with the reason.
      violation: (turn, { link, what, weight }) => {
        if (!link.violationBudget.spend(turn.now, weight) && !link.closing)
          this.#ban(turn, link, `repeated abuse: ${what}`);
      },
      malformed: (turn, { link, why }) => this.#ban(turn, link, `malformed message: ${why}`),
      linksPinned: (_turn, { bucket, peers }) =>
        core.addresses.pin(
          bucket.name,
          peers.filter(({ peer }) => peer !== core.self.peer),
        ),
      trustChanged: (turn) => core.links.forEach((link) => this.#recheckTrust(turn, link)),
      banned: (turn, { peer }) => {
        for (const link of core.links.values())
          if (link.hello?.peer === peer && !link.closing)
            this.#refuse(
              turn,
              link,
              'PEER_REFUSED',
              'this peer was evicted; addPeer lets it in again',
              'debug',
            );
      },
    } satisfies EventListeners);
    core.tables.register('links', core.options.links, () => activeLinks(core).length);
  }

  #withReschedule<T extends Table>(table: T): T {
    const noticed = Object.entries(table).map(([kind, handle]) => [
      kind,
      (...about: unknown[]): unknown => {
        this.#wakeAt = undefined;
        return (handle as (...args: unknown[]) => unknown)(...about);
      },
    ]);
    return Object.fromEntries(noticed) as T;
  }

  #opened(
    turn: Turn,
    { link: id, direction, remote, url, identity }: Extract<ReplicaInput, { kind: 'linkOpened' }>,
  ): void {
    const link = openLink(id, direction, remote, url, turn.now, this.#core.pauses.toAwakeTime(turn.now));
    link.identity = identity;
    this.#core.links.set(id, link);
    this.#recheckTrust(turn, link);
    turn.send(link, this.#validator.buildHello(link, turn.wall));
    if (this.#leaving) this.#refuse(turn, link, 'LEAVING', 'this peer is leaving');
    else if (direction === 'in' && this.#core.links.size > 2 * this.#core.options.links) {
      this.#refuse(turn, link, 'OVERLOADED', 'this peer has no room for more links');
    }
  }

  #recheckTrust(turn: Turn, link: Link): void {
    const rejection = link.closing ? undefined : this.#validator.checkTrust(link);
    if (rejection) this.#refuse(turn, link, rejection.code, rejection.reason, rejection.level);
  }

  #hello(turn: Turn, link: Link, received: Hello): void {
    if (link.hello) throw new MalformedMessage('a second hello');
    // An address that is none is as good as none.
    const url = received.url ?? link.identity?.url ?? null;
    const hello = { ...received, url: url !== null && isCanonicalUrl(url) ? url : null };
    const rejection = this.#validator.checkHello(turn, link, hello);
    if (rejection) {
      const level = rejection.level ?? this.#logThrottle.level(hello.peer, rejection.code, turn.now);
      return this.#refuse(turn, link, rejection.code, rejection.reason, level);
    }
    if (hello.url !== null) this.#core.addresses.onClaimed(hello.url, hello.peer);
    this.#discovery.learn(link, toAddresses(hello.url, hello.peer, hello.name));
    const others = [...this.#core.links.values()].filter((l) => l.hello?.peer === hello.peer && !l.closing);
    if (others.length === 0 && !this.#ensureSlot(turn, link, hello)) return;
    link.hello = hello;
    link.partialViewPeers = hello.partialViewPeers;
    this.#validator.reportMismatches(turn, link, hello);
    link.clock = { lead: hello.clock - turn.now, gap: turn.wall - turn.now };
    if (link.url !== undefined) this.#core.addresses.dialSucceeded(link.url, hello.peer, hello.name);
    this.#discovery.onConnected(turn.now, link, hello);
    for (const duplicate of findDuplicateLinks(link, others, this.#core.self.peer)) {
      const isFormer = duplicate.hello?.session !== hello.session;
      if (isFormer)
        this.#refuse(turn, duplicate, 'REPLACED', 'another process runs under the same id', 'debug');
      else this.#refuse(turn, duplicate, 'DUPLICATE', 'another link to the same peer stays', 'debug');
      if (duplicate !== link) turn.emit({ kind: 'unlinked', link: duplicate });
    }
    if (!link.closing) this.#activate(turn, link, hello, others);
  }

  /** @returns whether there is room for this link; else it is refused */
  #ensureSlot(turn: Turn, link: Link, hello: Hello): boolean {
    const slot = this.views.findSlot(link, hello, turn.now);
    if (slot === false) {
      // Who finds no room here hears where there may be some.
      this.#discovery.share(turn, link, hello);
      const level = this.#core.isPartialView ? 'debug' : undefined;
      this.#refuse(turn, link, 'OVERLOADED', 'this peer has no room for more links', level);
    } else if (slot !== true) this.#evictLink(turn, slot);
    return slot !== false;
  }

  #evictLink(turn: Turn, link: Link): void {
    this.#refuse(turn, link, 'SURPLUS', 'room is made for others', 'debug');
  }

  /** The link carries gossip from now on, instead of any older one to the same peer. */
  #activate(turn: Turn, link: Link, hello: Hello, others: readonly Link[]): void {
    if (others.length === 0) {
      turn.log(this.#pickLogLevel(this.#connectLogBudget, turn), 'connected', `connected to ${hello.name}`, {
        peer: hello.peer,
        url: hello.url ?? link.remote,
        direction: link.direction,
      });
    }
    if (link.direction === 'out') this.#dialer.succeeded();
    this.#heartbeat.ping(turn, link);
    turn.emit({ kind: 'linked', link, hello });
    this.#discovery.share(turn, link, hello);
  }

  /** @param level default: `warn` for the first time in a while with this code and this peer or host */
  #refuse(turn: Turn, link: Link, code: string, reason: string, level?: 'debug' | 'warn'): void {
    turn.send(link, { type: 'goodbye', code, reason });
    turn.close(link, reason);
    link.goodbye ??= code;
    const remote = link.url ?? link.remote;
    turn.log(
      level ?? this.#logThrottle.level(describeRemote(link), code, turn.now),
      'link-refused',
      `link with ${remote} refused: ${reason}`,
      { code, direction: link.direction },
    );
  }

  /** The other side ends the link and says why. */
  #goodbye(turn: Turn, link: Link, message: Goodbye): void {
    const { code, reason } = message;
    // Who was only restarted does not hear this any more.
    if (code === 'REPLACED' && link.hello) throw createDuplicateIdError();
    link.goodbye = code;
    const isUsual = USUAL_GOODBYES.has(code) || (this.#core.isPartialView && PARTIAL_VIEW_GOODBYES.has(code));
    const level = isUsual ? 'debug' : this.#logThrottle.level(describeRemote(link), code, turn.now);
    turn.log(level, 'remote-close', `${link.hello?.name ?? link.url ?? link.remote}: ${reason}`, { code });
    turn.close(link, message.reason);
  }

  #ban(turn: Turn, link: Link, reason: string): void {
    this.#banList.recordOffence(link, turn.now);
    this.#refuse(turn, link, 'PROTOCOL_MISMATCH', reason);
  }

  #closed(turn: Turn, id: LinkId, reason: string): void {
    const link = this.#core.links.get(id);
    if (!link) return;
    this.#core.links.delete(id);
    link.closing = true;
    const { hello, url } = link;
    if (!hello) {
      if (url !== undefined) this.#dialer.failed(url, turn.now);
      return;
    }
    turn.emit({ kind: 'unlinked', link });
    const successor = findLink(this.#core, hello.peer);
    if (successor)
      return turn.emit({ kind: 'resumed', link: successor, isOlder: successor.openedAt <= link.openedAt });
    const isUsual = this.#core.isPartialView && PARTIAL_VIEW_GOODBYES.has(link.goodbye ?? '');
    if (!isUsual) this.lastSeen.set(hello.peer, captureLastSeenState(this.#core, turn, link));
    const refused = link.goodbye !== undefined && !USUAL_GOODBYES.has(link.goodbye);
    this.#core.addresses.onLinkLost(hello.peer, turn.now, refused);
    if (link.goodbye === 'LEAVING') this.failureDetector.onLeave(turn, link);
    else if (!refused && !this.#leaving) this.failureDetector.suspect(turn, link);
    // Of two links to one peer the one that went first is not news when the other follows.
    if (link.goodbye === 'DUPLICATE' || link.goodbye === 'REPLACED') return;
    turn.log(
      isUsual ? 'debug' : this.#pickLogLevel(this.#connectLogBudget, turn),
      'disconnected',
      `disconnected from ${hello.name}: ${link.goodbye ?? reason}`,
      { peer: hello.peer },
    );
  }

  #dialFailed(turn: Turn, url: string, reason: string): void {
    this.failureDetector.dialFailed(url);
    this.#dialer.failed(url, turn.now);
    // The first time it is said. In a crowd hearsay is forgotten by then.
    const { record, isVerified, failures } = this.#core.addresses.get(url) ?? { failures: Infinity };
    const isUnverified = record?.source === 'gossip' && !isVerified;
    const level =
      failures > 1 ? 'debug' : isUnverified ? this.#pickLogLevel(this.#failureLogBudget, turn) : 'info';
    turn.log(level, 'dial-failed', `cannot reach ${url}: ${reason}; will try again`);
  }

  /** Those who come and go, or tell of made-up addresses, are not to fill the log. */
  #pickLogLevel(budget: TokenBucket, { now }: Turn): 'info' | 'debug' {
    return trySpend(budget, now, 1) ? 'info' : 'debug';
  }

  begin(turn: Turn): void {
    if (this.#heartbeat.detectClockJump(turn)) this.#wakeAt = undefined;
  }

  wake(turn: Turn): void {
    if (turn.now < this.nextWakeAt()) return;
    // Should a mistake end this, it is not tried again in every turn, but when this part is woken.
    this.#wakeAt = turn.now;
    this.#wakeAt = this.#leaving ? Infinity : this.#evaluate(turn);
  }

  /** Whatever has happened here, what follows from it is done in the same turn. */
  end(turn: Turn): void {
    if (this.#wakeAt === undefined) this.wake(turn);
  }

  nextWakeAt(): number {
    return this.#wakeAt ?? 0;
  }

  /** Does what is due. @returns when there is more to do, unless something happens before */
  #evaluate(turn: Turn): number {
    let next = Math.min(
      this.views.wake(turn.now, (link) => this.#evictLink(turn, link)),
      this.#dialer.wake(turn),
      this.#discovery.wake(turn),
      this.#shuffles.wake(turn),
      this.#heartbeat.wake(turn),
      this.failureDetector.wake(turn),
    );
    for (const link of this.#core.links.values()) {
      if (link.hello || link.closing) continue;
      const lateAt = link.openedAt + HELLO_TIMEOUT_MS;
      if (turn.now >= lateAt) this.#refuse(turn, link, 'TIMEOUT', 'no HELLO in time');
      else next = Math.min(next, lateAt);
    }
    return next;
  }
}

/** The best name for the other side: its id, what we dialled, or the host that it dialled from. */
const describeRemote = (link: Link): string => link.hello?.peer ?? link.url ?? getRemoteHost(link);

/** @throws RumeurError `OVERLOADED` when no further address can be kept */
export function addPeer({ addresses }: ReplicaCore, turn: Turn, url: string): void {
  if (addresses.isFull && !addresses.get(url)) {
    const hint = 'remove peers that are gone, or raise limits.addresses';
    throw new RumeurError('OVERLOADED', 'no further address can be kept', { hint });
  }
  addresses.add(url);
  turn.log('info', 'peer-added', `added ${url}`);
}

/**
 * Forgets a peer and keeps it out, by address and by id.
 * @returns the links to it, which are to end; one without a HELLO yet is refused when that comes, as it tells the id to keep out
 * @throws RumeurError `NOT_FOUND`
 */
export function removePeer(core: ReplicaCore, turn: Turn, target: string): Link[] {
  const { addresses } = core;
  const id = resolvePeerId(core, target);
  const links = [...core.links.values()].filter(({ hello }) => hello && hello.peer === id);
  const isKnown = [...addresses.active()].some(
    ({ record }) => record.url === target || (id !== undefined && record.id === id),
  );
  if (!isKnown && links.length === 0) {
    const hint = 'getPeers lists those that are';
    throw new RumeurError('NOT_FOUND', `no peer is known as '${target}'`, { hint });
  }
  const urls = new Set<string>(isId(target) ? [] : [target]);
  for (const { url, hello } of links) {
    if (url !== undefined) urls.add(url);
    // What it says of itself counts unless somebody else answers there.
    const owner = addresses.get(hello?.url ?? '')?.record.id;
    if (hello?.url && (owner === undefined || owner === id)) urls.add(hello.url);
  }
  addresses.remove([...urls], id);
  turn.log('info', 'peer-removed', `removed ${target}`, { id });
  return links;
}

/** The sync state of a peer when its last link closed. Its announcement may be much older. */
export interface LastSeenState {
  /** By our wall clock, milliseconds since 1970. */
  readonly at: number;
  /** What it covered of those buckets that it was compared in. */
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
  /** Operations that came here after it had last answered, and may not have got there. */
  readonly unconfirmed: number;
}

/** What the other side of a link that has ended knew is ours to keep. */
function captureLastSeenState(core: ReplicaCore, turn: Turn, link: Link): LastSeenState {
  const { vectors } = link;
  for (const bucket of core.buckets.values())
    if (isPresumedInSync(link, bucket)) vectors.get(bucket.name)?.merge(bucket.vector);
  return { at: turn.wall, vectors, unconfirmed: countUnconfirmed(core, link) };
}
