import { RumeurError } from '../../model/base/errors.js';
import type { OriginId } from '../../model/base/ids.js';
import { type Entry, sealEntry } from '../../model/entry.js';
import { highest, NO_INTERVALS, prefix } from '../../model/vector/intervals.js';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.js';
import { stampOfWrite } from '../../model/policies/leader.js';
import type { Founding, Voter } from '../../protocol/bootstrap-config.js';
import { entriesIn, framesOf } from '../../protocol/frame/group.js';
import { MAX_RENEWALS } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { RequestVote } from '../../protocol/messages.js';
import { activeLinks } from '../core/core.js';
import { lacking } from '../sync/remote-vectors.js';
import type { Turn } from '../core/turn.js';
import type { Founder } from './bootstrapper.js';
import type { Hall } from './group-context.js';
import { baseOf } from './raft-log.js';
import { isMajority, votersIn } from './majority.js';
import { LEADER_KEY, VOTERS_KEY } from './system-keys.js';

/** The voters are dialled and listened to for so many election time-outs, before they are taken for lost. */
const LISTEN_TIMEOUTS = 3;

/** A majority is lost for good, says a person: unless it answers after all, the bucket goes on from what is here, with this peer as its only voter. */
export class QuorumRecovery {
  readonly dueAt: number;
  readonly #hall: Hall;
  readonly #request: number;
  /** A voter that is left too, and has more. */
  #better: string | undefined;

  constructor(hall: Hall, { now }: Turn, request: number) {
    this.#hall = hall;
    this.#request = request;
    this.dueAt = now + LISTEN_TIMEOUTS * hall.options.electionTimeoutMs;
  }

  /** Whoever is left stands for election again and again, and tells by that how much it has. */
  hear(link: Link, ballot: RequestVote): void {
    if (this.#hall.ledger.rank(ballot) > 0) this.#better = link.hello?.name;
  }

  /** Does it or refuses, and answers. @param hearsLeader whether one is alive for all that this peer can tell */
  finish(turn: Turn, founder: Founder, hearsLeader: boolean): void {
    const { ledger, company } = this.#hall;
    const refusal = this.#refusal(hearsLeader);
    if (refusal) return turn.reply(this.#request, refusal);
    const [founding, kept] = [this.#successor(), this.#undecided(turn)];
    const [{ origin }, base] = [founding, baseOf(founding)];
    const missing = votersIn(ledger.lists).flatMap((voter) => (company.isPresent(voter) ? [] : voter.name));
    const complete = ledger.pledge.founding ? ledger.isWhole : base === 0;
    const result: QuorumRecoveryResult = {
      commitIndex: founding.renewals.at(-1)?.upTo ?? 0,
      uncommitted: kept.length,
      complete,
      missing,
    };
    const tail = kept.map(({ key, value, meta }, i) => {
      const seq = base + 1 + i;
      return sealEntry({ key, value, meta, origin, seq, stamp: stampOfWrite(seq, i === kept.length - 1) });
    });
    if (base > 0) turn.cover(ledger.bucket, origin, [1, base]);
    founder.found(turn, founding, framesOf(ledger.bucket.name, tail));
    ledger.whenKept(turn, (later) => later.reply(this.#request, { kind: 'quorumRecovered', result }));
  }

  /** Its writes come after all that are here, also where damage has left nothing else of the former one. */
  #successor(): Founding {
    const { core, ledger, company } = this.#hall;
    const former = ledger.pledge.founding;
    const [[stored, covered] = [undefined, NO_INTERVALS]] = ledger.bucket.vector.entries();
    const origin = former?.origin ?? stored ?? (core.random.id() as OriginId);
    const renewals = [...(former?.renewals ?? [])];
    const founding = { origin, renewals, voters: [company.asVoter(core.self.peer) as Voter] };
    while (renewals.length === former?.renewals.length || baseOf(founding) < highest(covered))
      renewals.push({ id: core.random.id(), upTo: prefix(covered) });
    return founding;
  }

  /** Some of the tail may have been acknowledged, so it is kept: unless later writes are known to have overtaken it. */
  #undecided(turn: Turn): Entry[] {
    const { bucket, tail, reign, pledge, isBelowFloor } = this.#hall.ledger;
    if (isBelowFloor || (reign?.term ?? 0) > pledge.tailTerm) return [];
    return entriesIn(tail)
      .filter(
        (entry) => !bucket.vector.covers(entry) && entry.seq > (turn.get(bucket, entry.key)[0]?.seq ?? 0),
      )
      .filter(({ key }) => key !== VOTERS_KEY && key !== LEADER_KEY);
  }

  #refusal(hearsLeader: boolean): RumeurError | undefined {
    const { core, ledger, company } = this.#hall;
    const { bucket, lists, pledge } = ledger;
    // The first election takes all of them.
    const canElect =
      ledger.last === 0 ? ledger.voters.every(company.isPresent) : isMajority(lists, company.isPresent);
    if (hearsLeader || (pledge.founding && canElect))
      return refused(
        `a majority of the voters of '${bucket.name}' is there: nothing is lost`,
        `run \`rumeur <config> voters ${bucket.name} <peer>...\` instead, which loses no write`,
      );
    if (this.#better !== undefined)
      return refused(
        `${this.#better} has later writes of '${bucket.name}'`,
        `run \`rumeur <config> voters ${bucket.name} --recover-quorum\` at that peer`,
      );
    if (pledge.founding?.renewals.length === MAX_RENEWALS)
      return refused(
        `the quorum of '${bucket.name}' was recovered ${MAX_RENEWALS} times, which is the limit`,
        'export it, and import it into a bucket of another name',
      );
    if (core.isWhole && activeLinks(core).every((link) => lacking(link, bucket).size === 0)) return undefined;
    return new RumeurError('CATCHING_UP', `more of '${bucket.name}' is on its way to this peer`, {
      hint: 'run `rumeur <config> wait --synced`, then try again',
    });
  }
}

const refused = (message: string, hint: string): RumeurError =>
  new RumeurError('INVALID_STATE', message, { hint });
