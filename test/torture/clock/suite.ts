import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../../src/model/base/random.ts';
import { LoadedCluster } from '../kill/loaded-cluster.ts';
import {
  type CaseResult,
  type SuiteContext,
  numbered,
  SEEDS_PER_RUN,
  type OpenSuite,
  type Suite,
  type Problem,
} from '../run/suite.ts';
import { FakeClock } from './fake-clock.ts';

const HOUR_S = 3600;
/** Duration of the load before, during and after the clock fault, in milliseconds. */
const BEFORE_MS = 500;
const WRONG_MS = 2500;
const AFTER_MS = 500;
const JUMPS = 8;
/** Largest offset of a jumping clock, in seconds. */
const MAX_OFFSET_S = 2 * HOUR_S;

/** The only error that is allowed while a clock is wrong. */
const ALLOWED_ERROR = '"CLOCK_DRIFT"';

interface ClockFault {
  readonly name: string;
  /** Resolves when the fault has lasted long enough. */
  run(clock: FakeClock, random: Random): Promise<void>;
}

const wrong =
  (set: (clock: FakeClock) => void): ClockFault['run'] =>
  async (clock) => {
    set(clock);
    await sleep(WRONG_MS);
  };

const CLOCKS: readonly ClockFault[] = [
  { name: 'an hour ahead', run: wrong((clock) => clock.set(`+${HOUR_S}`)) },
  { name: 'an hour behind', run: wrong((clock) => clock.set(`-${HOUR_S}`)) },
  { name: 'frozen', run: wrong((clock) => clock.freeze()) },
  {
    name: 'jumping',
    run: async (clock, random) => {
      for (let jump = 0; jump < JUMPS; jump++) {
        const seconds = random.integer(-MAX_OFFSET_S, MAX_OFFSET_S);
        clock.set(`${seconds < 0 ? '-' : '+'}${Math.abs(seconds)}`);
        await sleep(WRONG_MS / JUMPS);
      }
    },
  },
];

/** Clock faults under load. */
export const clock: Suite = {
  name: 'clock',
  about:
    'Under load on all policies, the clock of one of three peers runs an hour ahead or behind, jumps or freezes. Afterwards all peers must converge and hold every acknowledged write',
  tools: ['faketime'],
  count: 20,
  workers: 1,
  open: (context, count) => Promise.resolve(new ClockSuite(context, count)),
};

class ClockSuite implements OpenSuite {
  readonly chunk = 1;
  readonly cases: readonly string[];
  readonly #context: SuiteContext;

  constructor(context: SuiteContext, count: number) {
    this.#context = context;
    this.cases = numbered(count);
  }

  async *run(ids: readonly string[]): AsyncIterable<CaseResult> {
    for (const id of ids) {
      // Cycle through the faults, so that a few cases cover all of them.
      const kind = CLOCKS[(Number(id) - 1) % CLOCKS.length] as ClockFault;
      const base = { id, group: kind.name };
      try {
        yield { ...base, ...(await this.#runCase(id, kind)) };
      } catch (error) {
        yield { ...base, outcome: 'broken', problems: [{ kind: 'broken', text: String(error) }] };
      }
    }
  }

  async #runCase(id: string, kind: ClockFault): Promise<{ outcome: string; problems: Problem[] }> {
    const random = Random.fromNumber(this.#context.seed * SEEDS_PER_RUN + Number(id));
    const clocks = [0, 1, 2].map((n) => new FakeClock(join(this.#context.folder, `clock${id}-${n}`)));
    const [fake] = clocks as [FakeClock];
    const environments = clocks.map(({ environment }) => environment);
    const world = await LoadedCluster.open(random, environments);
    try {
      for (const [n, each] of clocks.entries()) each.watch(world.testbed.slots[n]?.peer.pid);
      await sleep(BEFORE_MS);
      const before = world.operations;
      await kind.run(fake, random);
      const during = world.operations - before;
      fake.set('+0');
      await sleep(AFTER_MS);
      // Peers defer writes with future timestamps from a fast clock, so move all clocks past those
      // timestamps.
      const isDeferred = (await world.settle()) === 'deferred';
      if (isDeferred) {
        for (const each of clocks) each.set(`+${MAX_OFFSET_S + 600}`);
      }
      const refused = world.problems.filter((text) => text.includes(ALLOWED_ERROR)).length;
      const problems = (await world.check()).filter((text) => !text.includes(ALLOWED_ERROR));
      if (during === 0) problems.push('no write succeeded during the fault');
      let outcome = refused > 0 ? 'rejected some, kept all' : 'kept all';
      if (isDeferred) outcome += ', some deferred';
      return { outcome, problems: problems.map((text) => ({ kind: 'final check', text })) };
    } finally {
      await world.close();
      for (const each of clocks) each.close();
    }
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}
