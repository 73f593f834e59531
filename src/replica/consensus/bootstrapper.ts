import type { OriginId, PeerId } from '../../model/base/ids.js';
import { highest } from '../../model/vector/intervals.js';
import type { Founding, Voter } from '../../protocol/bootstrap-config.js';
import type { Frame } from '../../protocol/frame/frame.js';
import type { Link } from '../../protocol/link.js';
import type { VoterHello } from '../../protocol/messages.js';
import { peerIdOf } from '../core/core.js';
import { forget } from '../sync/remote-vectors.js';
import type { Turn } from '../core/turn.js';
import type { Hall } from './group-context.js';

/** So many peers that start together are the voters where the config names none. */
const USUAL_SIZES = [3, 5];

/**
 * Founds a bucket, or takes over the founding of others, and keeps two foundings apart. On each link ours is told before anything of the
 * bucket travels there.
 */
export class Founder {
  /** For people: what the founding waits for. */
  obstacle = 'the peer has only just started';
  readonly #hall: Hall;
  readonly #onFounded: (turn: Turn, isOurs: boolean) => void;
  /** Whom the config means by the voters, once all of them were met. */
  #wish: readonly PeerId[] = [];
  /** One of our own making is not on the disk yet: nobody may hear of it, or after a crash there could be two. */
  #isSecret = false;
  #isLeader = false;

  /** @param onFounded called when there is another founding, and with `isOurs` once more when one that we made may be told */
  constructor(hall: Hall, onFounded: (turn: Turn, isOurs: boolean) => void) {
    this.#hall = hall;
    this.#onFounded = onFounded;
  }

  introduce(turn: Turn, link: Link): void {
    const { bucket, seat, pledge } = this.#hall.ledger;
    if (!link.hello || link.refused.has(bucket.name)) return;
    if (this.#isSecret) turn.close(link, 'a bucket is being founded');
    else
      turn.send(link, {
        type: 'voterHello',
        bucket: bucket.name,
        seat,
        wish: this.#wish,
        founding: pledge.founding,
        isLeader: this.#isLeader,
      });
  }

  /**
   * Notifies the neighbours when this peer becomes the leader or steps down. Non-voters get no heartbeats.
   */
  announceRole(turn: Turn, isLeader: boolean): void {
    if (isLeader === this.#isLeader) return;
    this.#isLeader = isLeader;
    if (!this.#isSecret) this.#tellAll(turn);
  }

  #tellAll(turn: Turn): void {
    for (const link of this.#hall.core.links.values()) this.introduce(turn, link);
  }

  hear(turn: Turn, link: Link, said: VoterHello): void {
    const { ledger, company } = this.#hall;
    const [ours, theirs] = [ledger.pledge.founding, said.founding];
    // Rule 21: a vote is that of whoever sends it.
    if (!said.seat.startsWith(link.hello?.peer ?? '')) return turn.suspect(link, 'the seat of another');
    company.meet(link, said);
    if (!theirs || (ours && nameOf(ours) === nameOf(theirs))) return;
    const objection = ours && objectionTo(theirs, ours, highest(ledger.covered));
    if (objection) return this.#refuse(turn, link, objection);
    this.#take(turn, theirs, []);
    this.#tellAll(turn);
  }

  #refuse(turn: Turn, link: Link, why: string): void {
    const { bucket } = this.#hall.ledger;
    this.#hall.company.part(link);
    link.refused.set(bucket.name, why);
    forget(link, bucket);
    const message = `bucket '${bucket.name}' is not replicated with ${link.hello?.name}: ${why}`;
    turn.note('warn', 'group-id-mismatch', message, { peer: link.hello?.peer });
  }

  #take(turn: Turn, founding: Founding, tail: readonly Frame[]): void {
    const { core, ledger } = this.#hall;
    // Whatever is under way on them belongs to the former history.
    if (ledger.pledge.founding)
      for (const link of core.links.values()) turn.close(link, 'the quorum of a bucket was recovered');
    ledger.promise(turn, { founding, tailTerm: 0 }, tail);
    this.#onFounded(turn, false);
  }

  found(turn: Turn, founding: Founding, tail: readonly Frame[] = []): void {
    const { ledger } = this.#hall;
    this.#take(turn, founding, tail);
    this.#isSecret = true;
    ledger.whenKept(turn, (later) => {
      this.#isSecret = false;
      this.#tellAll(later);
      const names = founding.voters.map(({ name }) => name).join(', ');
      later.note(
        'info',
        'bootstrapped',
        `bucket '${ledger.bucket.name}' is founded; its voters are ${names}`,
      );
      this.#onFounded(later, true);
    });
  }

  /** Founds the bucket if all its voters are there, have none, want the same ones, and it is up to us. */
  look(turn: Turn): void {
    const { core, company } = this.#hall;
    const voters = this.#gather();
    const wish = typeof voters === 'string' ? [] : voters.map(({ peer }) => peer);
    if (wish.join() !== this.#wish.join()) {
      this.#wish = wish;
      this.#tellAll(turn);
    }
    if (typeof voters === 'string') return void (this.obstacle = voters);
    const wishOf = ({ peer }: Voter): readonly PeerId[] => company.saidOn(company.linkTo(peer))?.wish ?? wish;
    const other = voters.find((voter) => wishOf(voter).toSorted().join() !== wish.toSorted().join());
    if (other) return void (this.obstacle = `${other.name} names other voters, or has not met all of them`);
    // The first one that is named; where that is not the same for all, the first by name.
    const isAgreed = voters.every((voter) => wishOf(voter)[0] === wish[0]);
    const inOrder = isAgreed
      ? voters
      : voters.toSorted((a, b) => (`${a.name} ${a.peer}` < `${b.name} ${b.peer}` ? -1 : 1));
    this.obstacle = `${inOrder[0]?.name} is about to found it`;
    if (inOrder[0]?.peer === core.self.peer)
      this.found(turn, { origin: core.random.id() as OriginId, voters: inOrder, renewals: [] });
  }

  /** The voters that the config means, or what is wrong. */
  #gather(): Voter[] | string {
    const { core, options, ledger, company } = this.#hall;
    if (!core.isWhole) return 'what its damaged store held is being put back';
    if (ledger.bucket.vector.size > 0)
      return (
        'its founding was lost with a damaged store: unless another peer has it, ' +
        `run \`rumeur <config> voters ${ledger.bucket.name} --recover-quorum\``
      );
    const voters = new Map<PeerId, Voter>();
    if (!options.areNamed) voters.set(core.self.peer, company.asVoter(core.self.peer) as Voter);
    for (const url of options.founders) {
      const peer = core.addresses.get(url)?.self === true ? core.self.peer : peerIdOf(core, url);
      const voter = peer && company.asVoter(peer);
      if (!voter) return `all voters must be there once, and ${url} is not, or does not have the bucket`;
      if (options.areNamed && voters.has(voter.peer))
        return `the config names ${voter.name} twice as a voter`;
      voters.set(voter.peer, voter);
    }
    if (options.areNamed || USUAL_SIZES.includes(voters.size)) return [...voters.values()];
    return `the config names no voters, and with its peers there are ${voters.size}, not three or five`;
  }
}

/** That of a later founding begins with that of the one before. */
const nameOf = ({ origin, renewals }: Founding): string =>
  [origin, ...renewals.map(({ id }) => id), ''].join('/');

/** Why we cannot go on under another founding. @param newest the last write that is here */
function objectionTo(theirs: Founding, ours: Founding, newest: number): string | undefined {
  if (nameOf(ours).startsWith(nameOf(theirs)))
    return 'its quorum was recovered here, and the other peer has not followed';
  if (!nameOf(theirs).startsWith(nameOf(ours)))
    return 'it was founded twice, and the two histories cannot be joined: export one, and empty the data directories of its peers';
  const kept = Math.min(...theirs.renewals.slice(ours.renewals.length).map(({ upTo }) => upTo));
  if (newest <= kept) return undefined;
  return `its quorum was recovered without the last ${newest - kept} writes that are here: export it, and empty the data directory of this peer`;
}
