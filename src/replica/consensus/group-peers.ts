import type { PeerId } from '../../model/base/ids.js';
import type { Voter } from '../../protocol/bootstrap-config.js';
import type { Link } from '../../protocol/link.js';
import type { VoterHello } from '../../protocol/messages.js';
import type { Core } from '../core/core.js';
import type { Ledger } from './raft-log.js';

/** The neighbours that have a bucket with a leader too, and what they have said of themselves. */
export class Company {
  readonly #core: Core;
  readonly #ledger: Ledger;
  readonly #said = new Map<Link, VoterHello>();

  constructor(core: Core, ledger: Ledger) {
    this.#core = core;
    this.#ledger = ledger;
  }

  meet(link: Link, said: VoterHello): void {
    this.#said.set(link, said);
  }

  part(link: Link): void {
    this.#said.delete(link);
  }

  saidOn(link: Link | undefined): VoterHello | undefined {
    return link && this.#said.get(link);
  }

  /** Of two the younger one: the other may be half dead. */
  linkTo(peer: PeerId): Link | undefined {
    let found: Link | undefined;
    for (const link of this.#said.keys()) if (link.hello?.peer === peer && !link.closing) found = link;
    return found;
  }

  isAt(link: Link, { seat }: Voter): boolean {
    return this.#said.get(link)?.seat === seat;
  }

  linkToVoter(voter: Voter): Link | undefined {
    const link = this.linkTo(voter.peer);
    return link && this.isAt(link, voter) ? link : undefined;
  }

  readonly isSelf = ({ seat }: Voter): boolean => seat === this.#ledger.seat;

  readonly isPresent = (voter: Voter): boolean => this.isSelf(voter) || this.linkToVoter(voter) !== undefined;

  /** This peer or a neighbour, as it would be listed now. */
  asVoter(peer: PeerId): Voter | undefined {
    const { self, options } = this.#core;
    if (peer === self.peer) return { peer, seat: this.#ledger.seat, name: options.name, url: options.url };
    const link = this.linkTo(peer);
    const said = this.saidOn(link);
    return link?.hello && said && { peer, seat: said.seat, name: link.hello.name, url: this.urlOf(peer) };
  }

  /** Where a peer says that it is, else where we have found it, else where it was when it was listed. */
  urlOf(peer: PeerId): string | null {
    const { self, options, addresses } = this.#core;
    const told = peer === self.peer ? options.url : this.linkTo(peer)?.hello?.url;
    const found = told ?? [...addresses.active()].find(({ record }) => record.id === peer)?.record.url;
    return found ?? this.#ledger.voters.find((voter) => voter.peer === peer)?.url ?? null;
  }
}
