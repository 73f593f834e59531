import type { BucketName, LinkId, PeerId } from '../../model/base/ids.ts';
import { rankHolders } from '../../model/decider/rank-holders.ts';
import type { Voter, VotingLink } from '../../model/decider/votes.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { CatchUpState } from '../status/catch-up-state.ts';

/** How long a holder that has refused to decide is left out. */
const SKIP_MS = 1_000;
/** In a partial view, a condition waits this long for a link to a holder, and dials at most this many. */
const MAX_DIAL_WAIT_MS = 2_000;
const MAX_DIALLED_HOLDERS = 2;
/** A failed dial is repeated after this time. */
const REDIAL_MS = 60_000;
/** A restart can fail one dial. A live holder that fails more is behind a firewall, so conditions stop waiting. */
const MAX_AWAITED_DIALS = 2;

export interface RouteDependencies {
  readonly engine: Engine;
  readonly catchUp: Pick<CatchUpState, 'isPending'>;
  readonly config: { readonly temporary: boolean };
}

/** The holder that decides, or the holders whose links a condition must wait for. */
export type DeciderRoute = Voter | { readonly awaited: readonly PeerId[] };

/** Chooses the decider of one stored bucket, from what this peer knows about its holders and links. */
export class DeciderRoutes {
  readonly self: Voter;
  isStopping = false;
  readonly #engine: Engine;
  readonly #catchUp: RouteDependencies['catchUp'];
  readonly #isTemporary: boolean;
  readonly #bucket: BucketName;
  readonly #skippedUntil = new Map<PeerId, number>();
  /** The dials to each holder since its last link. */
  readonly #dials = new Map<PeerId, { readonly count: number; readonly lastAt: number }>();
  #ranking: { view: PlacementView; version: number; peers: readonly PeerId[] } | undefined;

  constructor({ engine, catchUp, config }: RouteDependencies, bucket: BucketName) {
    this.#isTemporary = config.temporary;
    this.#engine = engine;
    this.#catchUp = catchUp;
    this.#bucket = bucket;
    this.self = { peer: engine.peerId, link: undefined };
  }

  /** Whether this peer decides for others. One that is starting, stopping or unable to write steps aside. */
  get isFit(): boolean {
    const { placement, inspector, writeRefusal } = this.#engine;
    if (this.isStopping || this.#catchUp.isPending || writeRefusal) return false;
    if (placement.getCopyState(this.#bucket) !== 'serving') return false;
    return inspector.findWriteError(this.#bucket, undefined) === undefined;
  }

  /** Returns the first holder that is fit and in reach. If there is none, this peer decides. */
  choose(): DeciderRoute {
    const now = performance.now();
    const isSkipped = (peer: PeerId): boolean => now < (this.#skippedUntil.get(peer) ?? -Infinity);
    return this.#findFirst((peer) => (peer === this.self.peer ? this.isFit : !isSkipped(peer)));
  }

  /** Returns the holder that decides in the absence of this peer. A partial view may have no link to it. */
  findRival(): DeciderRoute {
    return this.#findFirst((peer) => peer !== this.self.peer);
  }

  #findFirst(isCandidate: (peer: PeerId) => boolean): DeciderRoute {
    const links = this.#engine.inspector.relayLinks.listVoting(this.#bucket);
    const unlinked: PeerId[] = [];
    let first = this.self;
    for (const peer of this.#rank(links)) {
      if (!isCandidate(peer)) continue;
      const link = links.find((voter) => voter.peer === peer);
      if (peer === this.self.peer || link?.isPrompt) {
        first = link ?? this.self;
        break;
      }
      if (!link && this.#engine.inspector.canDialOnDemand(peer)) unlinked.push(peer);
    }
    const awaited = unlinked.slice(0, MAX_DIALLED_HOLDERS).filter((peer) => !this.#hasDialFailed(peer));
    return awaited.length > 0 ? { awaited } : first;
  }

  /** A peer that stores in memory is no member, so only its neighbours know of it. It ranks after the members. */
  *#rank(links: readonly VotingLink[]): Generator<PeerId> {
    const members = this.#rankMembers();
    yield* members;
    const neighbours = links.filter(({ isServing }) => isServing);
    const known = this.#isTemporary ? neighbours : [this.self, ...neighbours];
    const others = known.filter(({ peer }) => !members.includes(peer));
    const holders = others.map(({ peer }) => ({ peer, zone: undefined, hasUrl: true }));
    yield* rankHolders(this.#bucket, holders);
  }

  #rankMembers(): readonly PeerId[] {
    const view = this.#engine.placement;
    if (this.#ranking?.view === view && this.#ranking.version === view.version) return this.#ranking.peers;
    // Holders that are down stay in the list, so that a failure does not change the sizes of the zones.
    const serving = view.listCopies(this.#bucket).filter(({ state }) => state === 'serving');
    const holders = serving.map(({ peer, url }) => ({
      peer,
      zone: view.getLabels(peer)['zone'],
      hasUrl: url !== null,
    }));
    const peers = rankHolders(this.#bucket, holders);
    this.#ranking = { view, version: view.version, peers };
    return peers;
  }

  #hasDialFailed(peer: PeerId): boolean {
    const dials = this.#dials.get(peer);
    if (!dials) return false;
    return dials.count > MAX_AWAITED_DIALS || performance.now() - dials.lastAt >= MAX_DIAL_WAIT_MS;
  }

  dial(awaited: readonly PeerId[]): void {
    for (const peer of awaited) {
      if (!this.#dials.has(peer)) this.#startDial(peer);
    }
  }

  #startDial(peer: PeerId): void {
    const count = (this.#dials.get(peer)?.count ?? 0) + 1;
    this.#dials.set(peer, { count, lastAt: performance.now() });
    this.#engine.enqueue({ kind: 'reach', peers: [peer] });
  }

  /** Call it before each choice that a condition follows. It lets the holders that are left out come back. */
  refresh(): void {
    const now = performance.now();
    for (const { peer, link, isPrompt } of this.#engine.inspector.relayLinks.listVoting(this.#bucket)) {
      this.#dials.delete(peer);
      if (!isPrompt) this.#engine.enqueue({ kind: 'checkLink', link });
    }
    for (const [peer, { lastAt }] of this.#dials) {
      if (now - lastAt < REDIAL_MS) continue;
      if (this.#engine.inspector.canDialOnDemand(peer)) this.#startDial(peer);
      else this.#dials.delete(peer);
    }
    for (const [peer, until] of this.#skippedUntil) {
      if (now >= until) this.#skippedUntil.delete(peer);
    }
  }

  skip(peer: PeerId): void {
    this.#skippedUntil.set(peer, performance.now() + SKIP_MS);
  }

  /** Lists the holders whose votes this peer needs in order to decide. */
  listVoters(): Voter[] {
    const links = this.#engine.inspector.relayLinks.listVoting(this.#bucket);
    return [this.self, ...links.filter(({ isPrompt }) => isPrompt)];
  }

  /** Whether a link is open, but too slow for conditions. */
  isSlow(id: LinkId): boolean {
    const links = this.#engine.inspector.relayLinks.listVoting(this.#bucket);
    return links.some(({ link, isPrompt }) => link === id && !isPrompt);
  }

  /** Whether a link is open, but delivers nothing. */
  isSilent(id: LinkId): boolean {
    return this.isSlow(id) && !this.#engine.inspector.relayLinks.isResponsive(id);
  }

  /** Unlike a voter, the holder of a vote may be a temporary peer, or have dropped its copy. */
  findLink(peer: PeerId): LinkId | undefined {
    return this.#engine.inspector.relayLinks.findPrompt(peer);
  }
}
