import { MAX_RTT_MS } from '../../model/base/supported-links.ts';
import QuickLRU from 'quick-lru';
import type { PeerId } from '../../model/base/ids.ts';
import { MAX_VOTERS } from '../../protocol/limits.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Flood } from '../sync/flood.ts';
import type { HeartbeatOutbox } from './heartbeat-outbox.ts';
import { isMajority, listVoters, type RaftLog } from './raft-log.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { VoterHello } from '../../protocol/messages.ts';
import type { BucketDefinition } from '../../model/placement/statements.ts';

/** The settings of a leader bucket. See docs/reference/config.md. */
export interface ConsensusOptions {
  /** The canonical URLs of the peers that bootstrap the group. */
  readonly initialVoters: readonly string[];
  /**
   * Whether the config lists voters. If not, the voters are this peer and its seed peers (`initialVoters`).
   */
  readonly hasExplicitVoters: boolean;
  /** The number of voters, if the config gives a number instead of a list. */
  readonly voterCount?: number | undefined;
  /** The peer that bootstraps a bucket that was created at run time. */
  readonly initialHolder?: PeerId | undefined;
  readonly forward: boolean;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
}

/** Returns the settings of a bucket from the catalog. They change whenever its definition is updated. */
export const followDefinition = (
  timing: Pick<ConsensusOptions, 'heartbeatMs' | 'electionTimeoutMs'>,
  getDefinition: () => BucketDefinition | undefined,
): ConsensusOptions => ({
  ...timing,
  initialVoters: [],
  hasExplicitVoters: true,
  get initialHolder() {
    return getDefinition()?.initialHolder;
  },
  get voterCount() {
    return getDefinition()?.voters;
  },
  get forward() {
    return getDefinition()?.forward ?? true;
  },
});

/** The state that all roles of one consensus group share. */
export interface GroupContext {
  readonly core: ReplicaCore;
  readonly options: ConsensusOptions;
  readonly log: RaftLog;
  readonly peers: GroupPeers;
  /** All groups of this peer share it. */
  readonly outbox: HeartbeatOutbox;
  readonly flood: Flood;
  /** Returns whether a peer has stopped responding. It never affects elections or commits. */
  readonly isSuspect: (peer: PeerId) => boolean;
  /** Returns whether every neighbour has sent its member records. */
  readonly areMembersKnown: (now: number) => boolean;
}

/** Whether the connected voters suffice to elect a leader. */
export function canElect({ log, peers }: GroupContext): boolean {
  if (!log.hardState.bootstrapConfig) return false;
  // The first election must be unanimous.
  if (log.lastIndex <= log.baseIndex) return log.voters.every(peers.isConnected);
  return isMajority(log.voterSets, peers.isConnected);
}

/** Candidates split the vote unless their jitter, which is half a timeout, exceeds a round trip. */
const ROUND_TRIPS_PER_TIMEOUT = 3;

/** Returns how long to wait for the other voters. That is the election timeout, unless they are far away. */
export function getResponseTimeoutMs({ log, peers, options }: GroupContext): number {
  const roundTrips = listVoters(log.voterSets).map(
    (voter) => peers.findVoterLink(voter)?.rtt.recentMinMs ?? 0,
  );
  return fitTimeout(options, roundTrips);
}

/** Returns how long to wait for the coordinator of a transaction, which may be any neighbour. */
export function getCoordinatorTimeoutMs({ core, options }: GroupContext): number {
  const roundTrips = [...core.links.values()].map(({ rtt }) => rtt.recentMinMs);
  return fitTimeout(options, roundTrips);
}

/** Returns the election timeout, or more if the longest of these round trips needs it. */
function fitTimeout(options: GroupContext['options'], roundTrips: readonly number[]): number {
  const rttMs = Math.min(Math.max(...roundTrips), MAX_RTT_MS);
  return Math.max(options.electionTimeoutMs, ROUND_TRIPS_PER_TIMEOUT * rttMs);
}

/** A peer that could vote. Its voter id is unknown until it has a link to this peer. */
export type VoterCandidate = Pick<Voter, 'peer' | 'name' | 'url'>;

/** Tracks the neighbours that replicate a leader bucket, and the latest `voterHello` message from each. */
export class GroupPeers {
  /**
   * The most recent peers that this process has seen as voters, including the current voters. The value says
   * whether the peer may fill a vacancy. It may if it left only because the bucket was not assigned to it.
   */
  readonly pastVoters = new QuickLRU<PeerId, { readonly mayReturn: boolean }>({ maxSize: 4 * MAX_VOTERS });
  /** The peers that this peer has selected as initial voters. It needs links to them for the bootstrap. */
  selected: readonly VoterCandidate[] = [];
  readonly #core: ReplicaCore;
  readonly #log: RaftLog;
  readonly #hellos = new Map<Link, VoterHello>();

  constructor(core: ReplicaCore, log: RaftLog) {
    this.#core = core;
    this.#log = log;
  }

  add(link: Link, hello: VoterHello): void {
    this.#hellos.set(link, hello);
  }

  remove(link: Link): void {
    this.#hellos.delete(link);
  }

  getHello(link: Link | undefined): VoterHello | undefined {
    return link && this.#hellos.get(link);
  }

  /** Returns the newest link to a peer, because an older link may be half-open. */
  findLink(peer: PeerId): Link | undefined {
    let found: Link | undefined;
    for (const link of this.#hellos.keys()) {
      if (link.hello?.peer === peer && !link.closing) found = link;
    }
    return found;
  }

  isVoterLink(link: Link, { voterId }: Voter): boolean {
    return this.#hellos.get(link)?.voterId === voterId;
  }

  findVoterLink(voter: Voter): Link | undefined {
    const link = this.findLink(voter.peer);
    return link && this.isVoterLink(link, voter) ? link : undefined;
  }

  readonly isSelf = ({ voterId }: Voter): boolean => voterId === this.#log.voterId;

  readonly isConnected = (voter: Voter): boolean =>
    this.isSelf(voter) || this.findVoterLink(voter) !== undefined;

  /** Whether this peer or a neighbour is temporary. Such a peer must never become a voter. */
  isTemporary(peer: PeerId): boolean {
    const { self, options } = this.#core;
    if (peer === self.peer) return options.temporary ?? false;
    const hello = this.findLink(peer)?.hello;
    return hello?.temporary ?? false;
  }

  /** Lists the peers that could be voters: this peer and the neighbours with the bucket, unless temporary. */
  listPermanent(): Voter[] {
    const linked = [...this.#hellos.keys()].flatMap(({ hello }) => hello?.peer ?? []);
    const ids = [...new Set([this.#core.self.peer, ...linked])];
    return ids.filter((peer) => !this.isTemporary(peer)).flatMap((peer) => this.toVoter(peer) ?? []);
  }

  /** Builds the `Voter` record of this peer or a neighbour from its current identity. */
  toVoter(peer: PeerId): Voter | undefined {
    const { self, options } = this.#core;
    if (peer === self.peer) return { peer, voterId: this.#log.voterId, name: options.name, url: options.url };
    const link = this.findLink(peer);
    const hello = this.getHello(link);
    if (!link?.hello || !hello) return undefined;
    return { peer, voterId: hello.voterId, name: link.hello.name, url: this.findUrl(peer) };
  }

  /** A `Voter` record keeps the name and URL that its peer had when it became a voter. These are current. */
  #findProfile(peer: PeerId): Pick<Voter, 'name' | 'url'> | undefined {
    const { self, options, members } = this.#core;
    if (peer === self.peer) return options;
    return this.findLink(peer)?.hello ?? members.get(peer);
  }

  getName({ peer, name }: Voter): string {
    return this.#findProfile(peer)?.name ?? name;
  }

  /** Returns the URL that a peer advertises. Falls back to the address book, then to its `Voter` record. */
  findUrl(peer: PeerId): string | null {
    const { addresses } = this.#core;
    const advertised = this.#findProfile(peer)?.url;
    if (typeof advertised === 'string') return advertised;
    for (const { record } of addresses.active()) {
      if (record.id === peer) return record.url;
    }
    return this.#log.findVoter(peer)?.url ?? null;
  }
}
