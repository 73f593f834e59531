import { LogThrottle } from '../../model/base/log-throttle.ts';
import type { PinnedPeer } from '../../protocol/address-book.ts';
import QuickLRU from 'quick-lru';
import { TokenBucket, type Rate } from '../../model/base/token-bucket.ts';
import type { LinkId, PeerId } from '../../model/base/ids.ts';
import { isCanonicalUrl } from '../../model/base/address-checks.ts';
import type { FailedLink, LinkFailure } from '../../model/links/link-failure.ts';
import { hasCarriedCall, type Link, openLink, findDuplicateLinks } from '../../protocol/link-state.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import type { Goodbye, Hello, Pong } from '../../protocol/messages.ts';
import {
  type MessageHandlers,
  type InputHandlers,
  type EventListeners,
  type Component,
  withReply,
} from '../core/component.ts';
import type { ReplicaInput } from '../core/inputs-and-effects.ts';
import { activeLinks, type ReplicaCore, findLink } from '../core/replica-core.ts';
import { addToView, Dialer, explainLastFailure, isFailureRepeated } from './dialer.ts';
import { Discovery, toAddresses } from './discovery.ts';
import { FirstStart } from './first-start.ts';
import { GenerationCheck } from './generation-check.ts';
import { HelloExchange, createDuplicateIdError } from './hello-exchange.ts';
import { getRemoteHost, isReachableFrom } from '../core/remote-host.ts';
import { RefusedPeers } from './refused-peers.ts';
import { markIncompatible } from './version-refusal.ts';
import { Shuffles } from './shuffles.ts';
import { RingLinks } from './ring-links.ts';
import { SuccessorCheck } from './successor-check.ts';
import { Heartbeat, type ProgressExchange } from './heartbeat.ts';
import { FailureDetector } from './failure-detector.ts';
import { PartialView } from './partial-view.ts';
import type { Turn } from '../core/turn.ts';
import { addPeer, removePeer } from './add-and-remove.ts';
import { UnlinkedProbes } from './unlinked-probes.ts';
import { captureLastSeenState, type LastSeenState } from './last-seen-state.ts';

/** The time limit for the handshake of a new link. */
const HELLO_TIMEOUT_MS = 5_000;
/** The goodbye codes of a link that another link replaces. */
const REPLACEMENT_GOODBYES: ReadonlySet<string> = new Set(['DUPLICATE', 'RECONNECT', 'REPLACED']);
/** Goodbye codes that do not mean a rejection. The remote peer is redialled soon afterwards. */
const USUAL_GOODBYES: ReadonlySet<string> = new Set(['LEAVING', ...REPLACEMENT_GOODBYES]);
/** The goodbye codes that are routine in a partial view. */
const PARTIAL_VIEW_GOODBYES: ReadonlySet<string> = new Set(['OVERLOADED', 'SURPLUS']);
/**
 * Limits the rate of `info` logs about connections. The burst is large enough to log a 50-peer mesh
 * disconnecting and reconnecting all at once.
 */
const CONNECT_LOG_RATE: Rate = { burst: 128, perMs: 1 / 2_000 };
/** Limits the rate of `info` logs that report a failed dial to an unverified address, or a new cause. */
const DIAL_FAILURE_LOG_RATE: Rate = { burst: 32, perMs: 1 / 10_000 };

type Table = Readonly<Record<string, unknown>>;
type AnyHandler = (...args: unknown[]) => unknown;

/**
 * The component that maintains this peer's links. It dials peers, performs handshakes, keeps one link per
 * peer, detects failures and handles goodbyes.
 */
export class Overlay implements Component {
  readonly name = 'links';
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;
  readonly on: EventListeners;
  readonly #core: ReplicaCore;
  readonly failureDetector: FailureDetector;
  readonly views: PartialView;
  readonly heartbeat: Heartbeat;
  readonly generations: GenerationCheck;
  readonly refusedPeers: RefusedPeers;
  /** The replica registers it as a component of its own. */
  readonly firstStart: FirstStart;
  /** Whether a neighbour has closed its link because this peer was evicted, and no link has opened since. */
  isEvicted = false;
  /**
   * The last known sync state of the most recently disconnected neighbours. The map is small, because in a
   * larger cluster the members' announcements give enough information.
   */
  readonly lastSeen = new QuickLRU<PeerId, LastSeenState>({ maxSize: 32 });
  readonly #shuffles: Shuffles;
  readonly #discovery: Discovery;
  readonly #dialer: Dialer;
  readonly #ringLinks: RingLinks;
  readonly #successorCheck: SuccessorCheck;
  readonly #unlinkedProbes: UnlinkedProbes;
  readonly #logThrottle = new LogThrottle();
  readonly #hellos: HelloExchange;
  readonly #connectLogBudget = new TokenBucket(0, CONNECT_LOG_RATE);
  readonly #failureLogBudget = new TokenBucket(0, DIAL_FAILURE_LOG_RATE);
  #leaving = false;
  /**
   * The next wake time. It is cached, because computing it walks all links and addresses. The overlay's
   * handlers clear the cache.
   */
  #wakeAt: number | undefined;
  /** Counts the handled events and the walks over the address book, because both may change an address. */
  #changes = 0;
  /** The `stateKey` after the last walk over the address book, and when the next walk is due in any case. */
  #walked: { readonly key: string | undefined; readonly dueAt: number } | undefined;

  constructor(core: ReplicaCore, progress: ProgressExchange) {
    const heartbeat = new Heartbeat(core, {
      progress,
      onTimeout: (turn, link) => failureDetector.suspect(turn, link),
      getNewHops: () => this.firstStart.newHops,
    });
    const failureDetector = new FailureDetector(core, heartbeat);
    const view = new PartialView(core, failureDetector);
    const discovery = new Discovery(core, view, failureDetector);
    const shuffles = new Shuffles(core, view, discovery);
    this.#core = core;
    this.failureDetector = failureDetector;
    this.views = view;
    this.heartbeat = heartbeat;
    this.#discovery = discovery;
    this.#shuffles = shuffles;
    this.#dialer = new Dialer(core, view, failureDetector);
    this.#ringLinks = new RingLinks(core);
    this.#successorCheck = new SuccessorCheck(core, view);
    this.#unlinkedProbes = new UnlinkedProbes(core, failureDetector);
    this.generations = new GenerationCheck(core);
    this.firstStart = new FirstStart(core, view);
    this.refusedPeers = new RefusedPeers(core);
    this.#hellos = new HelloExchange(core, view, this.generations, this.refusedPeers);
    this.handlers = {
      // Pings and most pongs schedule nothing, so they keep the cached wake time.
      ping: (turn, link, message) => heartbeat.onPing(turn, link, message),
      pong: (turn, link, message) => this.#onPong(turn, link, message),
      ...this.#withReschedule({
        hello: (turn, link, message) => this.#onHello(turn, link, message),
        goodbye: (turn, link, message) => this.#onGoodbye(turn, link, message),
        probe: (turn, link, message) => failureDetector.onProbe(turn, link, message),
        probed: (turn, link, message) => {
          failureDetector.onProbeResponse(turn, link, message);
          this.#unlinkedProbes.onProbeResponse(link, message);
        },
        joinView: (turn, link) => addToView(turn, link),
        peers: (_, link, { addresses }) => discovery.learn(link, addresses),
        shuffle: (turn, link, message) => shuffles.onShuffle(turn, link, message),
        shuffled: (turn, link, message) => shuffles.onShuffleResponse(turn, link, message),
      } satisfies MessageHandlers),
    };
    this.inputs = this.#withReschedule({
      linkOpened: (turn, input) => this.#onOpened(turn, input),
      checkLink: (turn, { link }) => this.heartbeat.check(turn, link),
      linkClosed: (turn, { link, reason }) => this.#onClosed(turn, link, reason),
      dialFailed: (turn, input) => this.#onDialFailed(turn, input.url, input),
      resolved: (_, { urls }) => core.addresses.setResolved(urls, (id) => findLink(core, id)),
      addPeer: withReply((turn, { url }) => addPeer(core, turn, url)),
      removePeer: withReply((turn, { target }) => this.#removePeer(turn, target)),
      leave: (turn) => {
        this.#leaving = true;
        for (const link of core.links.values()) {
          this.#refuse(turn, link, 'LEAVING', 'this peer is leaving', 'debug');
        }
      },
    } satisfies InputHandlers);
    this.on = this.#withReschedule({
      linksPinned: (_turn, { bucket, peers }) => pinLinks(core, bucket.name, peers),
      malformed: (turn, { link, reason }) => this.#onMalformed(turn, link, reason),
      bucketClosed: (_turn, { bucket }) => core.addresses.pin(bucket.name, []),
      // The pongs measure the clock offsets again.
      clockJumped: (turn) => activeLinks(core).forEach((link) => heartbeat.ping(turn, link)),
      rttWanted: (turn, { link }) => heartbeat.ping(turn, link),
      memberDown: (turn, { peer }) => this.#onMemberDown(turn, peer),
      trustChanged: (turn) => core.links.forEach((link) => this.#recheckTrust(turn, link)),
      banned: (turn, { peer }) => this.#onBanned(turn, peer),
      forgotten: (_turn, { peer }) => this.#forgetPeer(peer),
    } satisfies EventListeners);
    core.tables.register('links', core.options.links, () => activeLinks(core).length);
  }

  #onPong(turn: Turn, link: Link, pong: Pong): void {
    this.heartbeat.onPong(turn, link, pong);
    if (this.heartbeat.getProbeAt(link) < Infinity) this.#wakeAt = undefined;
  }

  /** Wraps each handler of a table, so that it clears the cached wake time. */
  #withReschedule<T extends Table>(table: T): T {
    const wrapped: Record<string, AnyHandler> = {};
    for (const [kind, handle] of Object.entries(table)) {
      wrapped[kind] = (...args) => {
        this.#wakeAt = undefined;
        this.#changes++;
        return (handle as AnyHandler)(...args);
      };
    }
    return wrapped as T;
  }

  #onOpened(
    turn: Turn,
    { link: id, direction, remote, url, identity }: Extract<ReplicaInput, { kind: 'linkOpened' }>,
  ): void {
    const link = openLink(id, direction, remote, url, turn.now, this.#core.pauses.toAwakeTime(turn.now));
    link.identity = identity;
    const { addresses, isPartialView } = this.#core;
    const dialledPeer = url === undefined ? undefined : addresses.get(url)?.record.id;
    link.isOnDemand = isPartialView && addresses.isPinned(dialledPeer);
    this.#core.links.set(id, link);
    this.#recheckTrust(turn, link);
    this.#hellos.sendHello(turn, link);
    if (this.#leaving) {
      this.#refuse(turn, link, 'LEAVING', 'this peer is leaving', 'debug');
    } else if (direction === 'in' && this.#core.links.size > 2 * this.#core.options.links) {
      this.#refuse(turn, link, 'OVERLOADED', 'this peer has reached its link limit');
    }
  }

  #removePeer(turn: Turn, target: string): void {
    for (const link of removePeer(this.#core, turn, target, this.refusedPeers.list)) {
      this.#refuse(turn, link, 'PEER_REFUSED', 'this peer was removed with removePeer', 'debug');
      // The transport reports the close later. Until then, the link would keep `addPeer` from dialling,
      // and its close would give the added address the longest backoff.
      this.#onClosed(turn, link.id, 'removed');
    }
  }

  #onMalformed(turn: Turn, link: Link, reason: string): void {
    this.#refuse(turn, link, 'PROTOCOL_MISMATCH', `malformed message: ${reason}`);
    // The `hello` of another protocol version may have other fields.
    if (!link.hello) markIncompatible(this.#core, link);
  }

  #onMemberDown(turn: Turn, peer: PeerId): void {
    const link = findLink(this.#core, peer);
    if (link && this.heartbeat.isIdle(link)) this.heartbeat.ping(turn, link);
    this.#successorCheck.onMemberDown(turn, peer);
  }

  #forgetPeer(peer: PeerId): void {
    this.#core.addresses.forgetPeer(peer);
    this.lastSeen.delete(peer);
  }

  #onBanned(turn: Turn, peer: PeerId): void {
    this.#forgetPeer(peer);
    for (const link of this.#core.links.values()) {
      if (link.hello?.peer === peer && !link.closing) {
        this.#refuse(turn, link, 'EVICTED', 'this peer was evicted; call addPeer to readmit it', 'debug');
      }
    }
  }

  #recheckTrust(turn: Turn, link: Link): void {
    if (link.closing) return;
    const rejection = this.#hellos.checkTrust(link);
    if (rejection) this.#refuse(turn, link, rejection.code, rejection.reason, rejection.level);
  }

  #onHello(turn: Turn, link: Link, received: Hello): void {
    if (link.hello) throw new MalformedMessage('duplicate hello');
    const hello = { ...received, url: getUsableUrl(link, received) };
    const claimedUrl = hello.url !== null && isReachableFrom(link, hello.url) ? hello.url : null;
    if (received.url !== null) link.advertisedUrl = claimedUrl;
    if (link.url !== undefined) this.#successorCheck.onDialEnded(turn, link.url, hello.peer);
    const rejection = this.#hellos.checkHello(turn, link, hello);
    if (rejection) {
      const level = rejection.level ?? this.#logThrottle.level(hello.peer, rejection.code, turn.now);
      this.#refuse(turn, link, rejection.code, rejection.reason, level);
      if (rejection.code === 'PROTOCOL_MISMATCH') markIncompatible(this.#core, link, hello.peer);
      return;
    }
    this.failureDetector.onHello(hello.peer);
    if (link.url !== undefined) this.#core.addresses.dialAnswered(link.url);
    if (claimedUrl !== null) this.#core.addresses.onClaimed(claimedUrl, hello.peer, hello.name);
    this.#discovery.learn(link, toAddresses(hello.url, hello.peer, hello.name));
    const existingLinks = [...this.#core.links.values()].filter(
      (existing) => existing.hello?.peer === hello.peer && !existing.closing,
    );
    if (link.direction === 'in') link.isOnDemand = hello.onDemand === true;
    // A second link to the same peer needs no slot, because only one of the two will remain.
    if (existingLinks.length === 0 && !this.#ensureSlot(turn, link, hello)) return;
    link.hello = hello;
    link.partialViewPeers = hello.partialViewPeers;
    this.#hellos.reportDuplicateUrl(turn, link, hello);
    link.clock = { lead: hello.clock - turn.now, gap: turn.wall - turn.now };
    if (link.url !== undefined) {
      this.#core.addresses.dialSucceeded(link.url, hello.peer, hello.name, hello.session);
      this.#core.addresses.setTemporary(link.url, hello.temporary === true);
    }
    this.#discovery.onConnected(turn.now, link, hello);
    // The new link may itself be one of the duplicates to close.
    for (const duplicate of findDuplicateLinks(link, existingLinks, this.#core.self.peer)) {
      const isOtherProcess = duplicate.hello?.session !== hello.session;
      if (isOtherProcess) {
        this.#refuse(turn, duplicate, 'REPLACED', 'another process uses the same peer id', 'debug');
      } else {
        const code = hasCarriedCall(duplicate) ? 'RECONNECT' : 'DUPLICATE';
        this.#refuse(turn, duplicate, code, 'duplicate link to the same peer', 'debug');
      }
      if (duplicate !== link) turn.emit({ kind: 'unlinked', link: duplicate });
    }
    if (!link.closing) this.#activate(turn, link, hello, existingLinks);
  }

  /**
   * Finds or frees a slot for the link, and returns whether that succeeded. If no slot is available, the link
   * is rejected.
   */
  #ensureSlot(turn: Turn, link: Link, hello: Hello): boolean {
    const slot = this.views.findSlot(link, hello, turn.now);
    if (slot === 'full') {
      // Send the rejected peer other addresses to try.
      this.#discovery.share(turn, link, hello);
      const level = this.#core.isPartialView ? 'debug' : undefined;
      this.#refuse(turn, link, 'OVERLOADED', 'this peer has reached its link limit', level);
      return false;
    }
    // A slot that is not free is the link that must make room.
    if (slot !== 'free') this.#evictLink(turn, slot);
    return true;
  }

  #evictLink(turn: Turn, link: Link): void {
    this.#refuse(turn, link, 'SURPLUS', 'closed to make room for other peers', 'debug');
  }

  /** Makes this link the active link to its peer, replacing any older link. */
  #activate(turn: Turn, link: Link, hello: Hello, existingLinks: readonly Link[]): void {
    if (existingLinks.length === 0) {
      const url = hello.url ?? link.url;
      turn.log(this.#pickLogLevel(this.#connectLogBudget, turn), 'connected', `connected to ${hello.name}`, {
        peer: hello.peer,
        ...(url ? { url } : { remote: link.remote }),
        direction: link.direction,
      });
    }
    if (link.direction === 'out') this.#dialer.succeeded();
    const wasNear = existingLinks[0]?.distance.isKnownNear ?? this.lastSeen.get(hello.peer)?.wasNear;
    link.distance.followsNearLink = wasNear === true;
    this.heartbeat.ping(turn, link);
    // A peer that still refuses this one follows its `hello` with a `goodbye`.
    this.isEvicted = false;
    turn.emit({ kind: 'linked', link, hello });
    this.#discovery.share(turn, link, hello);
  }

  /**
   * Sends a goodbye, closes the link and logs the reason.
   * @param level the log level. The default is `warn`, throttled per code and per peer or host.
   */
  #refuse(turn: Turn, link: Link, code: string, reason: string, level?: 'debug' | 'warn'): void {
    turn.send(link, { type: 'goodbye', code, reason });
    turn.close(link, reason);
    link.goodbye ??= code;
    // The fix for an eviction is meant for the evicted peer. Here, it would delete the data of a member.
    const advice = code === 'EVICTED' ? undefined : this.#recordGoodbye(link, code, reason);
    const remote = link.url ?? link.remote;
    turn.log(
      level ?? this.#logThrottle.level(describeRemote(link), code, turn.now),
      'link-refused',
      `link with ${remote} refused: ${reason}`,
      { code, direction: link.direction, ...advice },
    );
  }

  /** Handles a `goodbye` message, which the remote peer sends when it closes the link. */
  #onGoodbye(turn: Turn, link: Link, message: Goodbye): void {
    const { code, reason } = message;
    // `REPLACED` means that another process has connected with this peer's id. After a normal restart, the
    // old process is gone and cannot receive this code. Receiving it therefore shows that two running
    // processes have the same id.
    if (code === 'REPLACED' && link.hello) throw createDuplicateIdError();
    link.goodbye = code;
    if (code === 'EVICTED' && link.hello) this.isEvicted = true;
    const advice = this.#recordGoodbye(link, code, reason);
    const level = this.#isUsualGoodbye(code)
      ? 'debug'
      : this.#logThrottle.level(describeRemote(link), code, turn.now);
    turn.log(level, 'remote-close', `${link.hello?.name ?? link.url ?? link.remote}: ${reason}`, {
      code,
      ...advice,
    });
    turn.close(link, message.reason);
    // The remaining link must carry the gossip at once, but the transport reports the close later.
    if (code === 'DUPLICATE') this.#onClosed(turn, link.id, reason);
  }

  #isUsualGoodbye(code: string): boolean {
    if (USUAL_GOODBYES.has(code)) return true;
    return this.#core.isPartialView && PARTIAL_VIEW_GOODBYES.has(code);
  }

  /** Records the rejection of a link that this peer has dialled. Returns the fields for the log. */
  #recordGoodbye({ url }: Link, code: string, reason: string): Omit<LinkFailure, 'message'> | undefined {
    if (url === undefined || this.#isUsualGoodbye(code)) return undefined;
    const failure = this.#recordFailure(url, { code, reason });
    return failure && { cause: failure.cause, fix: failure.fix };
  }

  #recordFailure(url: string, failed: FailedLink): LinkFailure | undefined {
    const address = this.#core.addresses.get(url);
    if (!address) return undefined;
    address.lastFailure = failed;
    return explainLastFailure(this.#core, address);
  }

  #onClosed(turn: Turn, id: LinkId, reason: string): void {
    const link = this.#core.links.get(id);
    if (!link) return;
    this.#core.links.delete(id);
    link.closing = true;
    const { hello, url } = link;
    if (!hello) {
      if (url !== undefined) this.#dialer.failed(url, turn.now, link.goodbye !== undefined);
      return;
    }
    turn.emit({ kind: 'unlinked', link });
    const successor = findLink(this.#core, hello.peer);
    if (successor) {
      // The remote peer has ignored all that this peer sent on a duplicate.
      const isOlder = successor.openedAt <= link.openedAt || link.goodbye === 'DUPLICATE';
      turn.emit({ kind: 'resumed', link: successor, isOlder });
      return;
    }
    const isUsual = this.#core.isPartialView && PARTIAL_VIEW_GOODBYES.has(link.goodbye ?? '');
    const mayReturn = !hello.temporary && !this.#core.members.isBanned(hello.peer);
    if (!isUsual && mayReturn) {
      const isSuspect = this.failureDetector.isSuspect(hello.peer);
      const state = captureLastSeenState(this.#core, turn, link, isSuspect);
      this.lastSeen.set(hello.peer, { ...state, unconfirmed: this.heartbeat.countUnconfirmed(link) });
    }
    const refused = link.goodbye !== undefined && !USUAL_GOODBYES.has(link.goodbye);
    // A peer with a full view still accepts an on-demand link.
    const mayDialOnDemand = link.goodbye === 'SURPLUS' && this.#core.addresses.isPinned(hello.peer);
    this.#core.addresses.onLinkLost(hello.peer, turn.now, refused && !mayDialOnDemand);
    if (link.goodbye === 'LEAVING') this.#onLeft(turn, link, hello);
    else if (!refused && !this.#leaving) this.failureDetector.suspect(turn, link);
    // Do not log the close of a link that another link has replaced.
    if (REPLACEMENT_GOODBYES.has(link.goodbye ?? '')) return;
    turn.log(
      isUsual ? 'debug' : this.#pickLogLevel(this.#connectLogBudget, turn),
      'disconnected',
      `disconnected from ${hello.name}: ${link.goodbye ?? reason}`,
      { peer: hello.peer },
    );
  }

  #onLeft(turn: Turn, link: Link, { peer }: Hello): void {
    this.failureDetector.onLeave(turn, link);
    // A peer in memory is not a member, and its id ends with its process.
    if (!this.#core.members.get(peer)) this.#core.addresses.onLeftForGood(peer);
  }

  #onDialFailed(turn: Turn, url: string, failed: FailedLink): void {
    this.failureDetector.dialFailed(url);
    this.#successorCheck.onDialEnded(turn, url, undefined);
    this.#dialer.failed(url, turn.now, failed.dialCode === 'refused');
    const address = this.#core.addresses.get(url);
    const previous = address && explainLastFailure(this.#core, address);
    const { message = failed.reason, cause, fix } = this.#recordFailure(url, failed) ?? {};
    // An unverified address in a partial view has already left the address book, and is never logged at `info`.
    const isFirst = address?.failures === 1;
    const isUnverified = address?.record.source === 'gossip' && !address.isVerified;
    let level: 'info' | 'debug' = 'debug';
    if (isFirst && !isUnverified) level = 'info';
    else if (isFirst || cause !== previous?.cause) level = this.#pickLogLevel(this.#failureLogBudget, turn);
    if (level !== 'debug' && address && isFailureRepeated(this.#core, address)) level = 'debug';
    turn.log(
      level,
      'dial-failed',
      `cannot reach ${url}: ${message}; will try again`,
      cause && { cause, fix },
    );
  }

  /**
   * Returns the log level `info` until the rate limit `budget` is used up, and `debug` afterwards. This keeps
   * flapping peers and stale addresses from flooding the log.
   */
  #pickLogLevel(budget: TokenBucket, { now }: Turn): 'info' | 'debug' {
    return budget.trySpend(now) ? 'info' : 'debug';
  }

  begin(turn: Turn): void {
    this.generations.recordStart(turn);
  }

  wake(turn: Turn): void {
    if (turn.now < this.nextWakeAt()) return;
    // Set the wake time before calling `#evaluate`. If `#evaluate` throws, it is retried at the next wake-up
    // instead of at the end of every `Replica.handle` call.
    this.#wakeAt = turn.now;
    this.#wakeAt = this.#leaving ? Infinity : this.#evaluate(turn);
  }

  /**
   * If a handler has changed the overlay during the current `Replica.handle` call, acts on the change
   * immediately.
   */
  end(turn: Turn): void {
    const hasChanged = this.#wakeAt === undefined;
    if (hasChanged) this.wake(turn);
  }

  nextWakeAt(): number {
    const ringLinksAt = this.#leaving ? Infinity : this.#ringLinks.nextWakeAt();
    return Math.min(this.#wakeAt ?? 0, ringLinksAt);
  }

  /**
   * Stays the same as long as the addresses, the links and the states of all peers do. An idle peer therefore need
   * not visit every member. It is `undefined` during a suspicion, and in a full mesh, whose states also depend on
   * the reports of the neighbours.
   */
  get stateKey(): string | undefined {
    const core = this.#core;
    if (!core.isPartialView || this.failureDetector.hasSuspicions) return undefined;
    // Other components close links too, and the transport reports that later.
    return `${this.#changes} ${core.members.newsVersion} ${activeLinks(core).length}`;
  }

  /** Closes and dials links until the view has its size. Returns the next wake time. */
  #adjustView(turn: Turn): number {
    const { now } = turn;
    const trim = (): number => this.views.trim(now, (link) => this.#evictLink(turn, link));
    const walked = this.#walked;
    const isUnchanged = walked?.key !== undefined && walked.key === this.stateKey;
    if (isUnchanged && now < walked.dueAt) return Math.min(trim(), walked.dueAt);
    const settledAt = this.views.update(now);
    const trimAt = trim();
    const dueAt = Math.min(settledAt, this.#dialer.wake(turn));
    this.#changes++;
    this.#walked = { key: this.stateKey, dueAt };
    return Math.min(trimAt, dueAt);
  }

  /** Performs the work that is due, and returns the next wake time. */
  #evaluate(turn: Turn): number {
    if (turn.now >= this.#ringLinks.nextWakeAt()) {
      this.#ringLinks.update(turn.now);
      this.#changes++;
    }
    let next = Math.min(
      this.#adjustView(turn),
      this.#discovery.wake(turn),
      this.#shuffles.wake(turn),
      this.heartbeat.wake(turn),
      this.failureDetector.wake(turn),
      this.refusedPeers.expire(turn.now),
    );
    this.#unlinkedProbes.wake(turn);
    for (const link of this.#core.links.values()) {
      if (link.hello || link.closing) continue;
      const lateAt = link.openedAt + HELLO_TIMEOUT_MS;
      if (turn.now >= lateAt) this.#refuse(turn, link, 'TIMEOUT', 'no hello received in time');
      else next = Math.min(next, lateAt);
    }
    return next;
  }
}

function getUsableUrl(link: Link, hello: Hello): string | null {
  // The URL of a temporary peer must never be stored, shared or offered to clients.
  if (hello.temporary) return null;
  const url = hello.url ?? link.identity?.url;
  if (!url || !isCanonicalUrl(url)) return null;
  return url;
}

/** Returns the best identifier of the remote peer: its id, the dialled URL or its host. */
const describeRemote = (link: Link): string => link.hello?.peer ?? link.url ?? getRemoteHost(link);

function pinLinks({ addresses, self }: ReplicaCore, group: string, peers: readonly PinnedPeer[]): void {
  const others = peers.filter(({ peer }) => peer !== self.peer);
  addresses.pin(group, others);
}
