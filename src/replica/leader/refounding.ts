import { RumeurError } from '../../data/base/errors.js';
import type { OriginId } from '../../data/base/ids.js';
import { sealEntry } from '../../data/entry.js';
import { stampOfWrite } from '../../data/policies/leader.js';
import type { Voter } from '../../wire/founding.js';
import { entriesIn, framesOf } from '../../wire/frame/group.js';
import { MAX_RENEWALS } from '../../wire/limits.js';
import { activeLinks } from '../core.js';
import { lacking } from '../known.js';
import type { Remains } from '../../data/leadership.js';
import type { Turn } from '../turn.js';
import type { Founder } from './founder.js';
import type { Hall } from './hall.js';
import { baseOf } from './ledger.js';
import { isMajority, votersIn } from './majority.js';
import { LEADER_KEY, VOTERS_KEY } from './records.js';

/**
 * A majority is lost for good, says a person: the bucket goes on from what is here, with this peer as its only voter. The tail is
 * kept, as some of it may have been acknowledged. @throws RumeurError `POLICY`, `CATCHING_UP`
 */
export function foundAnew(hall: Hall, founder: Founder, turn: Turn): Remains {
  checkLost(hall);
  const { core, ledger, company } = hall;
  const { bucket, decided, isWhole } = ledger;
  const former = ledger.pledge.founding;
  const missing = votersIn(ledger.lists).filter((voter) => !company.isPresent(voter));
  const origin = former?.origin ?? (core.random.id() as OriginId);
  const renewals = former ? [...former.renewals, { id: core.random.id(), upTo: decided }] : [];
  const founding = { origin, renewals, voters: [company.asVoter(core.self.peer) as Voter] };
  const base = baseOf(founding);
  const kept = entriesIn(ledger.tail)
    .filter(({ key, seq }) => seq > decided && seq > (turn.get(bucket, key)[0]?.seq ?? 0))
    .filter(({ key }) => key !== VOTERS_KEY && key !== LEADER_KEY);
  const tail = kept.map(({ key, value, context }, i) => {
    const seq = base + 1 + i;
    return sealEntry({ key, value, context, origin, seq, stamp: stampOfWrite(seq, i === kept.length - 1) });
  });
  if (base > 0) turn.cover(bucket, origin, [1, base]);
  founder.found(turn, founding, framesOf(bucket.name, tail));
  return { decided, undecided: kept.length, isWhole, missing: missing.map(({ name }) => name) };
}

function checkLost({ core, ledger, company }: Hall): void {
  const { bucket, lists, pledge } = ledger;
  // The first election takes all of them.
  const canElect =
    ledger.last === 0 ? ledger.voters.every(company.isPresent) : isMajority(lists, company.isPresent);
  if (pledge.founding && canElect)
    throw new RumeurError(
      'POLICY',
      `a majority of the voters of '${bucket.name}' is there: nothing is lost`,
      {
        hint: 'change the voters instead, which loses no write',
      },
    );
  if (pledge.founding?.renewals.length === MAX_RENEWALS)
    throw new RumeurError(
      'POLICY',
      `'${bucket.name}' was founded anew ${MAX_RENEWALS} times, which is the limit`,
      {
        hint: 'export it, and import it into a bucket of another name',
      },
    );
  if (!core.isWhole || activeLinks(core).some((link) => lacking(link, bucket).size > 0))
    throw new RumeurError('CATCHING_UP', `more of '${bucket.name}' is on its way to this peer`, {
      hint: 'try again when it is in sync with the peers that are left',
    });
}
