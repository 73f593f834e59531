import { setTimeout } from 'node:timers/promises';
import type { Random } from '../../../src/model/base/random.js';
import { Tally } from './tally.js';
import type { Voter, Voters } from './voters.js';

const AT_LEADER = 2 / 3;
/** So often a further fault comes before the last one is mended. */
const ON_TOP = 1 / 3;
/** From less than an election takes to more than a link bears. */
const FAULT_MS = [200, 4000] as const;
const CALM_MS = [300, 2000] as const;
const DAY_S = 86_400;

type Fault = (voters: Voters, victim: Voter, others: readonly Voter[]) => unknown;

const FAULTS: Readonly<Record<string, Fault>> = {
  killed: (_, { peer }) => peer.kill(),
  'all killed': ({ all }) => Promise.all(all.map(({ peer }) => peer.kill())),
  stopped: (_, victim) => send(victim, 'SIGSTOP'),
  'cut off': (voters, victim, others) => voters.cut([victim], others, 'broken'),
  'cut off silently': (voters, victim, others) => voters.cut([victim], others, 'silent'),
  // The others elect at once while a leader suspects nothing: the longest time with two.
  deserted: (voters, victim, others) => voters.cut(others, [victim], 'reset'),
  unheard: (voters, victim, others) => voters.cut([victim], others, 'one-way'),
  deaf: (voters, victim, others) => voters.cut(others, [victim], 'one-way'),
  'two against three': (voters, victim, others) =>
    voters.cut([victim, ...others.slice(3)], others.slice(0, 3), 'silent'),
  'left with one link': (voters, victim, others) => voters.cut([victim], others.slice(1), 'broken'),
};
/** Shuffled and played through, so that a short run meets most kinds. */
const DECK = [...Object.keys(FAULTS), 'killed', 'killed', 'stopped', 'deserted', 'deserted'];

function send({ peer: { pid } }: Voter, signal: NodeJS.Signals): void {
  if (pid !== undefined) process.kill(pid, signal);
}

function checkAlive(voters: readonly Voter[]): void {
  for (const { peer } of voters) if (!peer.running) throw new Error(`${peer.name} has died by itself`);
}

/** What befalls the voters. */
export class Faults {
  readonly kinds = new Tally();
  readonly victims = new Tally();
  readonly #voters: Voters;
  readonly #random: Random;
  readonly #record: (line: object) => void;
  #deck: string[] = [];

  constructor(voters: Voters, random: Random, record: (line: object) => void) {
    this.#voters = voters;
    this.#random = random;
    this.#record = record;
  }

  /** Leaves all mended. @throws Error when a peer has died by itself, or does not start again */
  async play(goesOn: () => boolean): Promise<void> {
    while (goesOn()) {
      do await this.#strike();
      while (this.#random.float() < ON_TOP);
      await this.#mend();
      await this.#last(CALM_MS);
    }
    for (const { clock } of this.#voters.all) clock.set('+0');
  }

  async #strike(): Promise<void> {
    if (this.#deck.length === 0) this.#random.shuffle((this.#deck = [...DECK]));
    const kind = this.#deck.pop() as string;
    // A clock stays wrong until it jumps again, so all else happens among wrong clocks.
    const seconds = Math.round(DAY_S ** this.#random.float());
    this.#aim('clock jumped').clock.set(`${this.#random.pick(['+', '-'])}${seconds}`);
    const victim = this.#aim(kind);
    const others = this.#voters.all.filter((voter) => voter !== victim);
    this.#random.shuffle(others);
    await FAULTS[kind]?.(this.#voters, victim, others);
    await this.#last(FAULT_MS);
  }

  #aim(fault: string): Voter {
    const leader = this.#voters.elections.at(-1)?.voter;
    const follower = this.#random.pick(this.#voters.all.filter((voter) => voter !== leader));
    const victim = (this.#random.float() < AT_LEADER ? leader : follower) as Voter;
    this.kinds.add(fault);
    this.victims.add(victim === leader ? 'the last leader' : 'another');
    this.#record({ fault, peer: victim.peer.name, begin: performance.now() });
    return victim;
  }

  async #last([least, most]: readonly [number, number]): Promise<void> {
    const alive = this.#voters.all.filter(({ peer }) => peer.running);
    await setTimeout(this.#random.integer(least, most));
    checkAlive(alive);
  }

  async #mend(): Promise<void> {
    const voters = this.#voters;
    this.#record({ fault: 'mended', begin: performance.now() });
    voters.heal();
    for (const voter of voters.all) send(voter, 'SIGCONT');
    await Promise.all(voters.all.filter(({ peer }) => !peer.running).map((voter) => voters.start(voter)));
    checkAlive(voters.all);
  }
}
