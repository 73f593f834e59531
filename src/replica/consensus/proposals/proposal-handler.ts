import { RumeurError } from '../../../model/base/errors.js';
import type { PeerId } from '../../../model/base/ids.js';
import type { Verdict } from '../../../model/consensus/proposal.js';
import { count } from '../../../model/vector/intervals.js';
import type { Voter } from '../../../protocol/bootstrap-config.js';
import { clockOffset } from '../../core/clock-offset.js';
import type { Turn } from '../../core/turn.js';
import type { Hall } from '../group-context.js';
import type { Leader } from '../leader.js';
import { Locks } from './locks.js';
import { isMajority } from '../majority.js';
import type { Petition } from './pending-proposal.js';
import { transact } from './transaction.js';

/** Who lacks no more writes than this is up to date: it has them in a moment. */
const NEAR = 10_000;

/** What an established leader does for those who ask. Each is judged by the draft at once, and answered when that is certain. */
export class Office {
  readonly #hall: Hall;
  readonly #leader: Leader;
  readonly #locks: Locks;

  /** The store must show all that is decided. */
  constructor(hall: Hall, leader: Leader, turn: Turn) {
    this.#hall = hall;
    this.#leader = leader;
    this.#locks = new Locks(hall, leader, turn);
  }

  get lockCount(): number {
    return this.#locks.size;
  }

  get dueAt(): number {
    return this.#leader.hasRoom ? this.#locks.dueAt : Infinity;
  }

  /** Takes those who wait, as long as there is room, and proposes what comes of them. */
  work(turn: Turn, next: () => Petition | undefined): void {
    const leader = this.#leader;
    const hasty: ((turn: Turn) => void)[] = [];
    this.#locks.wake(turn);
    if (turn.now >= leader.dueAt) this.#relist(turn);
    // What cannot be decided is better not begun: its caller would not know what has become of it.
    const canDecide = isMajority(leader.lists, this.#hall.company.isPresent);
    while (canDecide && leader.hasRoom) {
      const petition = next();
      if (!petition) break;
      const [{ deed }, { last }] = [petition, leader.draft];
      const outcome = this.#attempt(turn, petition);
      if (!outcome) continue;
      const answer = (later: Turn): void => petition.answer(later, outcome);
      // A rejection writes an idempotency record, but is final only when that record is decided.
      const hasWritten = leader.draft.last > last && !(outcome instanceof RumeurError);
      if (deed.do === 'write' && deed.isHasty && hasWritten) hasty.push(answer);
      else leader.whenCertain(answer);
    }
    leader.propose(turn);
    for (const answer of hasty) this.#hall.ledger.whenKept(turn, answer);
  }

  #attempt(turn: Turn, petition: Petition): Verdict | RumeurError | undefined {
    try {
      return this.#judge(turn, petition);
    } catch (error) {
      if (error instanceof RumeurError) return error;
      throw error;
    }
  }

  /** @returns nothing where he is answered later */
  #judge(turn: Turn, petition: Petition): Verdict | undefined {
    const { deed } = petition;
    switch (deed.do) {
      case 'read':
        return {};
      case 'write':
        return {
          rows: transact(
            turn,
            this.#leader.draft,
            this.#hall.core.idempotency,
            deed.ops,
            () => turn.wall + clockOffset(this.#hall.core, turn),
          ),
        };
      case 'lock':
        this.#locks.request(turn, deed, petition);
        return undefined;
      case 'renew':
        return this.#locks.renew(turn, deed.name, deed.id);
      case 'unlock':
        return this.#locks.release(turn, deed.name, deed.id);
      case 'cancelWait':
        this.#locks.cancelWait(turn, deed.name, deed.requestId);
        return {};
      case 'forceUnlock':
        return { locks: this.#locks.forceRelease(turn, deed.name) };
      case 'locks':
        return { locks: this.#locks.rows() };
      case 'voters':
        this.#leader.changeVoters(turn, this.#votersOf(deed.peers));
        return {};
    }
  }

  /** @throws RumeurError `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `CONFIG_CHANGE_IN_PROGRESS`, `CATCHING_UP` */
  #votersOf(peers: readonly PeerId[]): Voter[] {
    const [listed = [], coming] = this.#leader.lists;
    if (peers.length === 0 || new Set(peers).size < peers.length)
      throw new RumeurError('ARGUMENT_INVALID', 'a bucket has one voter at least, and none of them twice');
    if (coming)
      throw new RumeurError('CONFIG_CHANGE_IN_PROGRESS', 'another change of the voters is under way', {
        hint: 'try again when it is decided',
      });
    const voters = peers.map((peer) => {
      const voter = this.#hall.company.asVoter(peer) ?? listed.find((one) => one.peer === peer);
      if (voter) return voter;
      throw new RumeurError(
        'PEER_UNREACHABLE',
        `the leader does not share this bucket with ${peer} over a link`,
        {
          hint: 'start it with the bucket in its config, and give the leader its address with addPeer',
        },
      );
    });
    if (isMajority([voters], (voter) => this.#isUpToDate(voter))) return voters;
    throw new RumeurError('CATCHING_UP', 'no majority of the new voters is there and up to date', {
      hint: 'try again when they are in sync',
    });
  }

  #isUpToDate(voter: Voter): boolean {
    const { ledger, company } = this.#hall;
    const link = company.linkToVoter(voter);
    if (!link) return company.isSelf(voter);
    return ledger.decided - count(link.vectors.get(ledger.bucket.name)?.get(ledger.origin) ?? []) <= NEAR;
  }

  /** A voter whose store was damaged is back under a new seat: it is listed again, by a change like any other. */
  #relist(turn: Turn): void {
    const [listed = [], coming] = this.#leader.lists;
    if (coming) return;
    const voters = listed.map((voter) => {
      const present = this.#hall.company.asVoter(voter.peer);
      return present && present.seat !== voter.seat && this.#isUpToDate(present) ? present : voter;
    });
    if (voters.some((voter, i) => voter !== listed[i])) this.#leader.changeVoters(turn, voters);
  }
}
