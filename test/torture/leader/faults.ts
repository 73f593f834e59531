import { setTimeout } from 'node:timers/promises';
import type { Random } from '../../../src/model/base/random.ts';
import { EventCounts } from './event-counts.ts';
import type { VoterProcess, VoterCluster } from './voters.ts';

const AT_LEADER = 2 / 3;
/** Probability that another fault starts before the previous one is healed. */
const OVERLAP = 1 / 3;
/**
 * The range of fault durations. The minimum is shorter than an election, and the maximum is longer than the
 * ping timeout.
 */
const FAULT_MS = [200, 4000] as const;
const CALM_MS = [300, 2000] as const;
const DAY_S = 86_400;

type VoterFault = (voters: VoterCluster, victim: VoterProcess, others: readonly VoterProcess[]) => unknown;

const FAULTS: Readonly<Record<string, VoterFault>> = {
  killed: (_, { peer }) => peer.kill(),
  'all killed': ({ all }) => Promise.all(all.map(({ peer }) => peer.kill())),
  stopped: (_, victim) => send(victim, 'SIGSTOP'),
  partitioned: (voters, victim, others) => voters.partition([victim], others, 'broken'),
  'partitioned silently': (voters, victim, others) => voters.partition([victim], others, 'silent'),
  // The followers elect a new leader immediately, while the old leader notices nothing. Of all the faults,
  // this one gives the longest period with two leaders.
  'one-sided reset': (voters, victim, others) => voters.partition(others, [victim], 'reset'),
  'cannot send': (voters, victim, others) => voters.partition([victim], others, 'one-way'),
  'cannot receive': (voters, victim, others) => voters.partition(others, [victim], 'one-way'),
  'two against three': (voters, victim, others) =>
    voters.partition([victim, ...others.slice(3)], others.slice(0, 3), 'silent'),
  'left with one link': (voters, victim, others) => voters.partition([victim], others.slice(1), 'broken'),
};
/**
 * The faults to inject. The list is shuffled and then consumed in order, so that even a short run includes
 * most kinds.
 */
const DECK = [...Object.keys(FAULTS), 'killed', 'killed', 'stopped', 'one-sided reset', 'one-sided reset'];

function send({ peer: { pid } }: VoterProcess, signal: NodeJS.Signals): void {
  if (pid !== undefined) process.kill(pid, signal);
}

function checkAlive(voters: readonly VoterProcess[]): void {
  for (const { peer } of voters) {
    if (!peer.running) throw new Error(`${peer.name} exited unexpectedly`);
  }
}

/** Injects faults into the voters. */
export class VoterFaultInjector {
  readonly kinds = new EventCounts();
  readonly victims = new EventCounts();
  readonly #voters: VoterCluster;
  readonly #random: Random;
  readonly #record: (line: object) => void;
  #deck: string[] = [];
  #injected = 0;

  constructor(voters: VoterCluster, random: Random, record: (line: object) => void) {
    this.#voters = voters;
    this.#random = random;
    this.#record = record;
  }

  /**
   * Injects faults until `shouldContinue` returns false, and leaves the cluster healed.
   * @throws Error if a peer exits unexpectedly or fails to restart
   */
  async run(shouldContinue: () => boolean): Promise<void> {
    while (shouldContinue()) {
      do await this.#inject();
      while (this.#random.float() < OVERLAP);
      await this.#heal();
      await this.#wait(CALM_MS);
    }
    for (const { clock } of this.#voters.all) clock?.set('+0');
  }

  async #inject(): Promise<void> {
    if (this.#deck.length === 0) {
      this.#deck = [...DECK];
      this.#random.shuffle(this.#deck);
    }
    const kind = this.#deck.pop() as string;
    if (this.#voters.all.some(({ clock }) => clock)) this.#jumpClock();
    const victim = this.#pickVictim(kind);
    const others = this.#voters.all.filter((voter) => voter !== victim);
    this.#random.shuffle(others);
    await FAULTS[kind]?.(this.#voters, victim, others);
    this.#injected++;
    await this.#wait(FAULT_MS);
  }

  /**
   * Makes the clock of one voter jump. That clock stays wrong until its next jump, so every fault happens
   * while at least one clock is wrong.
   */
  #jumpClock(): void {
    const seconds = Math.round(DAY_S ** this.#random.float());
    const { clock } = this.#pickVictim('clock jumped');
    if (!clock) return;
    const sign = this.#random.pick(['+', '-']);
    clock.set(`${sign}${seconds}`);
  }

  #pickVictim(fault: string): VoterProcess {
    const lastLeaderByBucket = new Map(this.#voters.elections.map(({ bucket, voter }) => [bucket, voter]));
    const leaders = [...lastLeaderByBucket.values()];
    // Aim at the leader of each bucket in turn.
    const leader = leaders[this.#injected % leaders.length];
    const follower = this.#random.pick(this.#voters.all.filter((voter) => voter !== leader));
    const victim = (this.#random.float() < AT_LEADER ? leader : follower) as VoterProcess;
    this.kinds.add(fault);
    this.victims.add(victim === leader ? 'the last leader' : 'another');
    this.#record({ fault, peer: victim.peer.name, begin: performance.now() });
    return victim;
  }

  async #wait([min, max]: readonly [number, number]): Promise<void> {
    const alive = this.#voters.all.filter(({ peer }) => peer.running);
    await setTimeout(this.#random.integer(min, max));
    checkAlive(alive);
  }

  async #heal(): Promise<void> {
    const voters = this.#voters;
    this.#record({ fault: 'healed', begin: performance.now() });
    voters.heal();
    for (const voter of voters.all) send(voter, 'SIGCONT');
    await Promise.all(voters.all.filter(({ peer }) => !peer.running).map((voter) => voters.start(voter)));
    checkAlive(voters.all);
  }
}
