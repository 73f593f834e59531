import { expect, test } from '@jest/globals';
import type { BucketName, LinkId, PeerId } from '../../../../src/model/base/ids.ts';
import { Random } from '../../../../src/model/base/random.ts';
import { rankHolders } from '../../../../src/model/decider/rank-holders.ts';
import {
  type Claim,
  MAX_CLAIM_WAIT_MS,
  type Ticket,
  type Voter,
  Votes,
} from '../../../../src/model/decider/votes.ts';
import { createRandom, listSeeds } from '../../../tools/seeds.ts';

interface Holder {
  readonly peer: PeerId;
  readonly votes: Votes;
  readonly voters: Voter[];
  ticket: Ticket | undefined;
  /** The number of decisions whose writes it has. Only votes carry them. */
  known: number;
  decided: number;
}

const DECISIONS_PER_HOLDER = 5;
const MAX_STEPS = 200_000;

/** Holders that all want to decide, over links that deliver in any order. */
class Contest {
  readonly holders: Holder[];
  readonly problems: string[] = [];
  readonly #random: Random;
  readonly #messages: (() => void)[] = [];
  #decisions = 0;
  #time = 0;

  constructor(random: Random, count: number, isLinked: (a: number, b: number) => boolean) {
    this.#random = random;
    const peers = Array.from({ length: count }, (_, i) => `peer${i}` as PeerId);
    this.holders = peers.map((peer, a) => {
      const voters = peers.flatMap((other, b) =>
        a === b || isLinked(a, b) ? { peer: other, link: b as LinkId } : [],
      );
      return { peer, votes: new Votes(), voters, ticket: undefined, known: 0, decided: 0 };
    });
  }

  run(): void {
    for (let step = 0; step < MAX_STEPS; step++) {
      const unfinished = this.holders.filter(({ decided }) => decided < DECISIONS_PER_HOLDER);
      const holder = this.#random.pick(unfinished);
      if (!holder) return;
      this.#time++;
      if (this.#messages.length === 0 || this.#random.float() < 0.2) {
        this.#advance(holder);
        continue;
      }
      this.#random.shuffle(this.#messages);
      this.#messages.pop()?.();
    }
    this.problems.push('a holder starves');
  }

  #advance(holder: Holder): void {
    const { peer, votes, voters } = holder;
    const ticket = holder.ticket ?? { peer, at: this.#time };
    holder.ticket = ticket;
    votes.startClaiming(ticket);
    for (const claim of votes.claimMissing(voters, 0)) {
      this.#messages.push(() => this.#vote(holder, claim, ticket));
    }
    if (!votes.hasAll(voters, 0)) return;
    if (holder.known !== this.#decisions) this.problems.push(`${peer} lacks an earlier decision`);
    this.#decisions++;
    holder.known = this.#decisions;
    holder.decided++;
    holder.ticket = undefined;
    votes.stopClaiming();
  }

  #vote(claimant: Holder, claim: Claim, ticket: Ticket): void {
    const voter = this.#find(claim.peer);
    const respond = (isGranted: boolean): void => {
      const { known } = voter;
      this.#messages.push(() => {
        if (isGranted) claimant.known = Math.max(claimant.known, known);
        claimant.votes.endClaim(claim, isGranted);
      });
    };
    const end = (isGranted: boolean): void => {
      voter.votes.endVote(claimant.peer, isGranted);
      respond(isGranted);
    };
    const started = voter.votes.startVote(claimant.peer);
    if (started === 'busy') respond(false);
    else if (started.holder === undefined) end(true);
    else this.#recall(voter, this.#find(started.holder), ticket, end);
  }

  #recall(voter: Holder, holder: Holder, ticket: Ticket, end: (isFree: boolean) => void): void {
    this.#messages.push(() => {
      const isFree = holder.votes.release(voter.peer, ticket);
      const { known } = holder;
      this.#messages.push(() => {
        if (isFree) voter.known = Math.max(voter.known, known);
        end(isFree);
      });
    });
  }

  #find(peer: PeerId): Holder {
    return this.holders.find((holder) => holder.peer === peer) as Holder;
  }
}

function contest(count: number, isLinked: (a: number, b: number) => boolean): string[] {
  return listSeeds(40).flatMap((seed) => {
    const run = new Contest(Random.fromNumber(seed), count, isLinked);
    run.run();
    return run.problems.slice(0, 1).map((problem) => `seed ${seed}: ${problem}`);
  });
}

test.each<[string, number, (a: number, b: number) => boolean]>([
  ['a pair', 2, () => true],
  ['a full mesh', 5, () => true],
  ['sites that reach only a hub', 4, (a, b) => a === 0 || b === 0],
])('in %s, every holder gets its turn, and has all earlier decisions', (_name, count, isLinked) => {
  expect(contest(count, isLinked)).toEqual([]);
});

test('both sides of a partition decide', () => {
  const problems = contest(4, (a, b) => a % 2 === b % 2);
  expect(problems).toContainEqual(expect.stringContaining('lacks an earlier decision'));
  expect(problems).not.toContainEqual(expect.stringContaining('starves'));
});

const VOTER = { peer: 'voter' as PeerId, link: 1 as LinkId };

test('a voter that never responds delays a claimant for a bounded time', () => {
  const votes = new Votes();
  votes.claimMissing([VOTER], 0);
  expect(votes.hasAll([VOTER], MAX_CLAIM_WAIT_MS - 1)).toBe(false);
  expect(votes.hasAll([VOTER], MAX_CLAIM_WAIT_MS)).toBe(true);
});

test.each([
  ['was out of reach', []],
  ['has a new link', [{ ...VOTER, link: 2 as LinkId }]],
])('the vote of a voter that %s is claimed again', (_name, voters) => {
  const votes = new Votes();
  for (const claim of votes.claimMissing([VOTER], 0)) votes.endClaim(claim, true);
  votes.keepOnly(voters);
  expect(votes.claimMissing([VOTER], 0)).toHaveLength(1);
});

const BUCKETS = Array.from({ length: 100 }, (_, i) => `bucket${i}` as BucketName);

test('holders rank the same in any order, and share the buckets', () => {
  const random = createRandom();
  const holders = Array.from({ length: 3 }, () => ({ peer: random.id() as PeerId, zone: 'a', hasUrl: true }));
  const rankings = BUCKETS.map((bucket) => rankHolders(bucket, holders));
  expect(BUCKETS.map((bucket) => rankHolders(bucket, holders.toReversed()))).toEqual(rankings);
  expect(new Set(rankings.map(([first]) => first)).size).toBe(3);
});

test('a small zone ranks after a large one, and a holder without an address last', () => {
  const holders = [
    { peer: 'hidden' as PeerId, zone: 'centre', hasUrl: false },
    { peer: 'shop' as PeerId, zone: 'shop', hasUrl: true },
    { peer: 'centre' as PeerId, zone: 'centre', hasUrl: true },
  ];
  for (const bucket of BUCKETS) expect(rankHolders(bucket, holders)).toEqual(['centre', 'shop', 'hidden']);
});
