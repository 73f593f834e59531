import { Allowance, type Rate } from '../../model/base/token-bucket.js';
import type { LinkId, PeerId } from '../../model/base/ids.js';
import { isCanonicalUrl } from '../../model/base/url.js';
import { RecentMap } from '../../model/base/lru-map.js';
import { type Link, openLink, rivalsToClose } from '../../protocol/link.js';
import { MalformedMessage } from '../../protocol/malformed.js';
import type { Goodbye, Hello } from '../../protocol/messages.js';
import { Complaints } from '../core/log-throttle.js';
import type { Handlers, Inputs, Listeners, Part } from '../core/part.js';
import { answering } from '../core/requests.js';
import type { Input } from '../core/step.js';
import { activeLinks, type Core, linkTo } from '../core/core.js';
import { spend } from '../core/quotas.js';
import { Dialer } from './dialer.js';
import { Discovery, toAddresses } from './discovery.js';
import { Door, twinError } from './handshake-validator.js';
import { hostOf, Offenders } from './ban-list.js';
import { type Parting, partingOf } from './last-seen-state.js';
import { addPeer, removePeer } from './requests.js';
import { Shuffles } from './shuffles.js';
import { Heartbeat } from './heartbeat.js';
import { Suspicions } from './suspicions.js';
import { Views } from './views.js';
import type { Turn } from '../core/turn.js';

/** A link must have finished its handshake this long after its opening, milliseconds. */
const HELLO_TIMEOUT_MS = 5_000;
/** After these the peer is dialled again soon. */
const USUAL_GOODBYES: ReadonlySet<string> = new Set(['LEAVING', 'DUPLICATE', 'REPLACED']);
/** These happen all the time in a crowd. */
const CROWD_GOODBYES: ReadonlySet<string> = new Set(['OVERLOADED', 'SURPLUS']);
/** Who comes and goes is said of a mesh of 50 that goes and comes back at once; then of one in two seconds. */
const COMINGS: Rate = { most: 128, perMs: 1 / 2_000 };
/** Enough to see that hearsay leads nowhere. */
const FAILED_HEARSAY: Rate = { most: 32, perMs: 1 / 10_000 };

type Table = Readonly<Record<string, unknown>>;

/** Who there is, who we are linked to, and who is gone: dials, handshakes, one link a peer, goodbyes. */
export class Links implements Part {
  readonly name = 'links';
  readonly handlers: Handlers;
  readonly inputs: Inputs;
  readonly on: Listeners;
  readonly #core: Core;
  readonly suspicions: Suspicions;
  readonly views: Views;
  /** Of the peers that we lately had a link to; of more than a mesh has, announcements tell enough. */
  readonly partings = new RecentMap<PeerId, Parting>(32);
  readonly #heartbeat: Heartbeat;
  readonly #shuffles: Shuffles;
  readonly #discovery: Discovery;
  readonly #dialer: Dialer;
  readonly #complaints = new Complaints();
  readonly #offenders = new Offenders();
  readonly #door: Door;
  readonly #comings = new Allowance(0, COMINGS);
  readonly #failures = new Allowance(0, FAILED_HEARSAY);
  #leaving = false;
  /** To walk all links and addresses in each turn would cost more than the turn: known until something happens here. */
  #wakeAt: number | undefined;

  constructor(core: Core) {
    const heartbeat = new Heartbeat(core, (turn, link) => suspicions.begin(turn, link));
    const suspicions = new Suspicions(core, heartbeat);
    const views = new Views(core, suspicions);
    const discovery = new Discovery(core, views, suspicions);
    const shuffles = new Shuffles(core, views, discovery);
    this.#core = core;
    this.suspicions = suspicions;
    this.views = views;
    this.#heartbeat = heartbeat;
    this.#discovery = discovery;
    this.#shuffles = shuffles;
    this.#dialer = new Dialer(core, views, suspicions);
    this.#door = new Door(core, views, this.#offenders);
    this.handlers = {
      // They come by the thousand from who means no good, and nothing follows from them.
      ping: (turn, link, message) => heartbeat.pinged(turn, link, message),
      pong: (turn, link, message) => heartbeat.ponged(turn, link, message),
      ...this.#noticing({
        hello: (turn, link, message) => this.#hello(turn, link, message),
        goodbye: (turn, link, message) => this.#goodbye(turn, link, message),
        probe: (turn, link, message) => suspicions.probe(turn, link, message),
        probed: (turn, link, message) => suspicions.probed(turn, link, message),
        peers: (_, link, { addresses }) => discovery.learn(link, addresses),
        shuffle: (turn, link, message) => shuffles.shuffle(turn, link, message),
        shuffled: (turn, link, message) => shuffles.shuffled(turn, link, message),
      } satisfies Handlers),
    };
    this.inputs = this.#noticing({
      linkOpened: (turn, input) => this.#opened(turn, input),
      linkClosed: (turn, { link, reason }) => this.#closed(turn, link, reason),
      dialFailed: (turn, { url, reason }) => this.#dialFailed(turn, url, reason),
      addPeer: answering((turn, { url }) => addPeer(core, turn, url)),
      removePeer: answering((turn, { target }) => {
        for (const link of removePeer(core, turn, target))
          this.#refuse(turn, link, 'PEER_REFUSED', 'this peer was removed here', 'debug');
      }),
      leave: (turn) => {
        this.#leaving = true;
        for (const link of core.links.values())
          this.#refuse(turn, link, 'LEAVING', 'this peer is leaving', 'debug');
      },
    } satisfies Inputs);
    this.on = this.#noticing({
      // Something that may happen once, when messages cross: too much of it ends the link, with the reason.
      misdeed: (turn, { link, what, weight }) => {
        if (!link.leniency.spend(turn.now, weight) && !link.closing)
          this.#punish(turn, link, `repeated abuse: ${what}`);
      },
      malformed: (turn, { link, why }) => this.#punish(turn, link, `malformed message: ${why}`),
      needed: (_turn, { bucket, peers }) =>
        core.addresses.need(
          bucket.name,
          peers.filter(({ peer }) => peer !== core.self.peer),
        ),
      standing: (turn) => core.links.forEach((link) => this.#review(turn, link)),
      barred: (turn, { peer }) => {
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
    } satisfies Listeners);
    core.tables.register('links', core.options.links, () => activeLinks(core).length);
  }

  #noticing<T extends Table>(table: T): T {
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
    { link: id, direction, remote, url, proven }: Extract<Input, { kind: 'linkOpened' }>,
  ): void {
    const link = openLink(id, direction, remote, url, turn.now, this.#core.delay.awake(turn.now));
    link.proven = proven;
    this.#core.links.set(id, link);
    this.#review(turn, link);
    turn.send(link, this.#door.introduction(link, turn.wall));
    if (this.#leaving) this.#refuse(turn, link, 'LEAVING', 'this peer is leaving');
    else if (direction === 'in' && this.#core.links.size > 2 * this.#core.options.links) {
      this.#refuse(turn, link, 'OVERLOADED', 'this peer has no room for more links');
    }
  }

  #review(turn: Turn, link: Link): void {
    const refusal = link.closing ? undefined : this.#door.objectionTo(link);
    if (refusal) this.#refuse(turn, link, refusal.code, refusal.reason, refusal.level);
  }

  #hello(turn: Turn, link: Link, said: Hello): void {
    if (link.hello) throw new MalformedMessage('a second hello');
    // An address that is none is as good as none.
    const url = said.url ?? link.proven?.url ?? null;
    const hello = { ...said, url: url !== null && isCanonicalUrl(url) ? url : null };
    const refusal = this.#door.refusalOf(turn, link, hello);
    if (refusal) {
      const level = refusal.level ?? this.#complaints.level(hello.peer, refusal.code, turn.now);
      return this.#refuse(turn, link, refusal.code, refusal.reason, level);
    }
    if (hello.url !== null) this.#core.addresses.claimed(hello.url, hello.peer);
    this.#discovery.learn(link, toAddresses(hello.url, hello.peer, hello.name));
    const others = [...this.#core.links.values()].filter((l) => l.hello?.peer === hello.peer && !l.closing);
    if (others.length === 0 && !this.#makeRoom(turn, link, hello)) return;
    link.hello = hello;
    link.crowd = hello.crowd;
    this.#door.complain(turn, link, hello);
    link.clock = { lead: hello.clock - turn.now, gap: turn.wall - turn.now };
    if (link.url !== undefined) this.#core.addresses.reached(link.url, hello.peer, hello.name);
    this.#discovery.met(turn.now, link, hello);
    for (const rival of rivalsToClose(link, others, this.#core.self.peer)) {
      const isFormer = rival.hello?.session !== hello.session;
      if (isFormer) this.#refuse(turn, rival, 'REPLACED', 'another process runs under the same id', 'debug');
      else this.#refuse(turn, rival, 'DUPLICATE', 'another link to the same peer stays', 'debug');
      if (rival !== link) turn.tell({ kind: 'unlinked', link: rival });
    }
    if (!link.closing) this.#plug(turn, link, hello, others);
  }

  /** @returns whether there is room for this link; else it is refused */
  #makeRoom(turn: Turn, link: Link, hello: Hello): boolean {
    const room = this.views.roomFor(link, hello, turn.now);
    if (room === false) {
      // Who finds no room here hears where there may be some.
      this.#discovery.share(turn, link, hello);
      const level = this.#core.isCrowded ? 'debug' : undefined;
      this.#refuse(turn, link, 'OVERLOADED', 'this peer has no room for more links', level);
    } else if (room !== true) this.#displace(turn, room);
    return room !== false;
  }

  #displace(turn: Turn, link: Link): void {
    this.#refuse(turn, link, 'SURPLUS', 'room is made for others', 'debug');
  }

  /** The link carries gossip from now on, instead of any older one to the same peer. */
  #plug(turn: Turn, link: Link, hello: Hello, others: readonly Link[]): void {
    if (others.length === 0) {
      turn.note(this.#levelOf(this.#comings, turn), 'connected', `connected to ${hello.name}`, {
        peer: hello.peer,
        url: hello.url ?? link.remote,
        direction: link.direction,
      });
    }
    if (link.direction === 'out') this.#dialer.reached();
    this.#heartbeat.ping(turn, link);
    turn.tell({ kind: 'linked', link, hello });
    this.#discovery.share(turn, link, hello);
  }

  /** @param level default: `warn` for the first time in a while with this code and this peer or host */
  #refuse(turn: Turn, link: Link, code: string, reason: string, level?: 'debug' | 'warn'): void {
    turn.send(link, { type: 'goodbye', code, reason });
    turn.close(link, reason);
    link.goodbye ??= code;
    const who = link.url ?? link.remote;
    turn.note(
      level ?? this.#complaints.level(whoIs(link), code, turn.now),
      'link-refused',
      `link with ${who} refused: ${reason}`,
      { code, direction: link.direction },
    );
  }

  /** The other side ends the link and says why. */
  #goodbye(turn: Turn, link: Link, message: Goodbye): void {
    const { code, reason } = message;
    // Who was only restarted does not hear this any more.
    if (code === 'REPLACED' && link.hello) throw twinError();
    link.goodbye = code;
    const isUsual = USUAL_GOODBYES.has(code) || (this.#core.isCrowded && CROWD_GOODBYES.has(code));
    const level = isUsual ? 'debug' : this.#complaints.level(whoIs(link), code, turn.now);
    turn.note(level, 'remote-close', `${link.hello?.name ?? link.url ?? link.remote}: ${reason}`, { code });
    turn.close(link, message.reason);
  }

  #punish(turn: Turn, link: Link, reason: string): void {
    this.#offenders.ended(link, turn.now);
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
    turn.tell({ kind: 'unlinked', link });
    const heir = linkTo(this.#core, hello.peer);
    if (heir) return turn.tell({ kind: 'resumed', link: heir, isOlder: heir.openedAt <= link.openedAt });
    const isUsual = this.#core.isCrowded && CROWD_GOODBYES.has(link.goodbye ?? '');
    if (!isUsual) this.partings.set(hello.peer, partingOf(this.#core, turn, link));
    const refused = link.goodbye !== undefined && !USUAL_GOODBYES.has(link.goodbye);
    this.#core.addresses.lost(hello.peer, turn.now, refused);
    if (link.goodbye === 'LEAVING') this.suspicions.left(turn, link);
    else if (!refused && !this.#leaving) this.suspicions.begin(turn, link);
    // Of two links to one peer the one that went first is not news when the other follows.
    if (link.goodbye === 'DUPLICATE' || link.goodbye === 'REPLACED') return;
    turn.note(
      isUsual ? 'debug' : this.#levelOf(this.#comings, turn),
      'disconnected',
      `disconnected from ${hello.name}: ${link.goodbye ?? reason}`,
      { peer: hello.peer },
    );
  }

  #dialFailed(turn: Turn, url: string, reason: string): void {
    this.suspicions.dialFailed(url);
    this.#dialer.failed(url, turn.now);
    // The first time it is said. In a crowd hearsay is forgotten by then.
    const { record, proven, failures } = this.#core.addresses.get(url) ?? { failures: Infinity };
    const isHearsay = record?.source === 'gossip' && !proven;
    const level = failures > 1 ? 'debug' : isHearsay ? this.#levelOf(this.#failures, turn) : 'info';
    turn.note(level, 'dial-failed', `cannot reach ${url}: ${reason}; will try again`);
  }

  /** Those who come and go, or tell of made-up addresses, are not to fill the log. */
  #levelOf(allowance: Allowance, { now }: Turn): 'info' | 'debug' {
    return spend(allowance, now, 1) ? 'info' : 'debug';
  }

  begin(turn: Turn): void {
    if (this.#heartbeat.watchJumps(turn)) this.#wakeAt = undefined;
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
      this.views.wake(turn.now, (link) => this.#displace(turn, link)),
      this.#dialer.wake(turn),
      this.#discovery.wake(turn),
      this.#shuffles.wake(turn),
      this.#heartbeat.wake(turn),
      this.suspicions.wake(turn),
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
const whoIs = (link: Link): string => link.hello?.peer ?? link.url ?? hostOf(link);
