import type { PeerId } from '../../model/base/ids.js';
import type { ReplicaCore } from '../core/shared-state.js';
import type { RaftLog } from './raft-log.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Link } from '../../protocol/link.js';
import type { VoterHello } from '../../protocol/messages.js';

/** How a bucket with a leader is configured: docs/reference/config.md tells what each does. */
export interface ConsensusOptions {
  /** Canonical urls of those who found it. */
  readonly initialVoters: readonly string[];
  /** Whether the config names them as voters; else they are its peers, and this one is among them. */
  readonly hasExplicitVoters: boolean;
  readonly forward: boolean;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
}

/** The state that all roles of one consensus group share. */
export interface GroupContext {
  readonly core: ReplicaCore;
  readonly options: ConsensusOptions;
  readonly log: RaftLog;
  readonly peers: GroupPeers;
  /** Returns whether a peer has stopped responding. Only health reports use it. */
  readonly isSuspect: (peer: PeerId) => boolean;
}

/** The neighbours that share a consensus bucket, with the last `voterHello` of each. */
export class GroupPeers {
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

  /** Of two the younger one: the other may be half dead. */
  findLink(peer: PeerId): Link | undefined {
    let found: Link | undefined;
    for (const link of this.#hellos.keys()) if (link.hello?.peer === peer && !link.closing) found = link;
    return found;
  }

  isVoterLink(link: Link, { seat }: Voter): boolean {
    return this.#hellos.get(link)?.seat === seat;
  }

  findVoterLink(voter: Voter): Link | undefined {
    const link = this.findLink(voter.peer);
    return link && this.isVoterLink(link, voter) ? link : undefined;
  }

  readonly isSelf = ({ seat }: Voter): boolean => seat === this.#log.voterId;

  readonly isConnected = (voter: Voter): boolean =>
    this.isSelf(voter) || this.findVoterLink(voter) !== undefined;

  /** This peer or a neighbour, as it would be listed now. */
  toVoter(peer: PeerId): Voter | undefined {
    const { self, options } = this.#core;
    if (peer === self.peer) return { peer, seat: this.#log.voterId, name: options.name, url: options.url };
    const link = this.findLink(peer);
    const hello = this.getHello(link);
    return link?.hello && hello && { peer, seat: hello.seat, name: link.hello.name, url: this.findUrl(peer) };
  }

  /** Where a peer says that it is, else where we have found it, else where it was when it was listed. */
  findUrl(peer: PeerId): string | null {
    const { self, options, addresses } = this.#core;
    const advertised = peer === self.peer ? options.url : this.findLink(peer)?.hello?.url;
    const found = advertised ?? [...addresses.active()].find(({ record }) => record.id === peer)?.record.url;
    return found ?? this.#log.voters.find((voter) => voter.peer === peer)?.url ?? null;
  }
}
