/** Measures the cases one after another. The sides of a case, its rows and its rival, take turns in short windows. */
import type { Variant } from '../../systems/bench-peer.ts';
import { SYSTEM_NAMES } from '../../systems/system-names.ts';
import { type BenchContext, type BenchRound, type BenchScenario, rotate } from '../core/scenario.ts';
import { CASES, findOperation, getSize, type OperationCase, SCENARIO, toCpuFigure } from './rows.ts';
import { type Caller, readCpuMicros, type RunningSystem, Testbed } from './testbed.ts';

export const WARM_UP_WINDOWS = 2;
/** A new process first has to compile the code that all operations share. */
export const FIRST_WARM_UP_WINDOWS = 30;
/** A step that outlasts its window by this long fails its row. */
const MAX_OVERRUN_MS = 60_000;

/** One process that repeats the call of a case. */
interface Side {
  readonly variant: Variant;
  readonly system: RunningSystem;
  readonly caller: Caller;
  /** All rows of a case are compared with the same rival. */
  readonly figures: readonly string[];
}

type OpenRound = Partial<Record<Variant, Record<string, number>>>;

export const operations: BenchScenario = {
  name: SCENARIO,
  async run(context) {
    const wanted = new Set(context.figures);
    const narrowed = CASES.map((all) => ({
      ...all,
      rows: all.rows.filter(({ figure }) => wanted.has(figure)),
    }));
    const cases = narrowed.filter(({ rows }) => rows.length > 0);
    const accesses = cases.flatMap(({ rows }) => rows.map(({ access }) => access));
    await using testbed = new Testbed(context);
    const systems = new Map<Variant, RunningSystem>();
    for (const variant of context.variants) {
      context.progress(`starting ${SYSTEM_NAMES[variant]}`);
      systems.set(variant, await testbed.start(variant, accesses));
    }
    const runner = new CaseRunner(context, systems);
    const rounds: OpenRound[] = [];
    for (const [position, operationCase] of cases.entries()) {
      context.progress(`case ${position + 1} of ${cases.length}: ${operationCase.rows[0]?.figure}`);
      const measured = await runner.measure(operationCase);
      for (const [i, round] of measured.entries()) rounds[i] = mergeRound(rounds[i] ?? {}, round);
    }
    return rounds;
  },
};

function mergeRound(target: OpenRound, added: BenchRound): OpenRound {
  for (const variant of Object.keys(added) as Variant[]) {
    target[variant] = Object.assign(target[variant] ?? {}, added[variant]);
  }
  return target;
}

class CaseRunner {
  readonly #context: BenchContext;
  readonly #systems: ReadonlyMap<Variant, RunningSystem>;
  readonly #warmCallers = new Set<Caller>();
  /** The sides of the current case that have not failed. */
  readonly #working = new Set<Side>();
  #lastPrefix = 0;

  constructor(context: BenchContext, systems: ReadonlyMap<Variant, RunningSystem>) {
    this.#context = context;
    this.#systems = systems;
  }

  /** A side that fails is reported, and has no results. */
  async measure(operationCase: OperationCase): Promise<BenchRound[]> {
    const sides = this.#listSides(operationCase);
    this.#working.clear();
    for (const side of sides) this.#working.add(side);
    await this.#prepare(operationCase, sides);
    for (const side of sides) await this.#warmUp(side, operationCase);
    const windows: Map<Side, Record<string, number>>[] = [];
    const isDecided = ({ figure }: { figure: string }): boolean =>
      this.#context.isDecided(figure, this.#toRounds(windows));
    while (windows.length < this.#context.rounds && !operationCase.rows.every(isDecided)) {
      const round = new Map<Side, Record<string, number>>();
      for (const side of rotate(sides, windows.length)) {
        await this.#attempt(side, async () => round.set(side, await this.#runWindow(side)));
      }
      windows.push(round);
    }
    for (const side of sides) await this.#finish(side);
    return this.#toRounds(windows);
  }

  #listSides({ rows, rival }: OperationCase): Side[] {
    const allFigures = rows.map(({ figure }) => figure);
    return [...this.#systems].flatMap(([variant, system]) => {
      const rivalCaller = system.callers.get(rival);
      if (rivalCaller) return [{ variant, system, caller: rivalCaller, figures: allFigures }];
      return rows.flatMap(({ access, figure }) => {
        const caller = system.callers.get(access);
        return caller ? [{ variant, system, caller, figures: [figure] }] : [];
      });
    });
  }

  async #prepare(operationCase: OperationCase, sides: readonly Side[]): Promise<void> {
    const { operation, callers } = operationCase;
    const size = getSize(operationCase, this.#context.sizes.scale);
    for (const side of sides) {
      const prefix = `row${++this.#lastPrefix}:`;
      await this.#attempt(side, async () => {
        await side.system.filler.call('fill', { operation, size });
        await side.caller.call('prepare', { operation, size, callers, prefix });
      });
    }
  }

  async #warmUp(side: Side, { operation }: OperationCase): Promise<void> {
    // Each call of a command starts a process, which stays cold.
    if (findOperation(operation).cli) return;
    const windows = this.#warmCallers.has(side.caller) ? WARM_UP_WINDOWS : FIRST_WARM_UP_WINDOWS;
    this.#warmCallers.add(side.caller);
    await this.#attempt(side, () => side.caller.call('run', windows * this.#context.sizes.windowMs));
  }

  async #runWindow({ system, caller, figures }: Side): Promise<Record<string, number>> {
    const cpuBefore = readCpuMicros(system, caller);
    const { calls, elapsedMs } = await caller.call('run', this.#context.sizes.windowMs);
    const cpuMicros = readCpuMicros(system, caller) - cpuBefore;
    const metrics: Record<string, number> = {};
    for (const figure of figures) {
      metrics[figure] = (1000 * calls) / elapsedMs;
      metrics[toCpuFigure(figure)] = cpuMicros / calls;
    }
    return metrics;
  }

  async #finish(side: Side): Promise<void> {
    const finished = this.#limitTime(side.caller.call('finish'));
    // A side that has failed must release its resources too, but is reported only once.
    await Promise.allSettled([finished]);
    await this.#attempt(side, () => finished);
  }

  #toRounds(windows: readonly ReadonlyMap<Side, Record<string, number>>[]): BenchRound[] {
    return windows.map((window) => {
      const round: OpenRound = {};
      for (const side of this.#working) mergeRound(round, { [side.variant]: window.get(side) });
      return round;
    });
  }

  async #attempt(side: Side, step: () => Promise<unknown>): Promise<void> {
    if (!this.#working.has(side)) return;
    try {
      await this.#limitTime(step());
    } catch (error) {
      this.#working.delete(side);
      const [reason] = (error as Error).message.split('\n');
      this.#context.reportFailure(`${side.figures[0]}, on ${SYSTEM_NAMES[side.variant]}: ${reason}`);
    }
  }

  #limitTime(work: Promise<unknown>): Promise<unknown> {
    const limitMs = FIRST_WARM_UP_WINDOWS * this.#context.sizes.windowMs + MAX_OVERRUN_MS;
    const { promise: timeout, reject } = Promise.withResolvers();
    const timer = setTimeout(() => reject(new Error(`no result within ${limitMs} ms`)), limitMs);
    return Promise.race([work, timeout]).finally(() => clearTimeout(timer));
  }
}
