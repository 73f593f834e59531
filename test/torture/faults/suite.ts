import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { CaseResult, SuiteContext, OpenSuite, Suite, Problem } from '../run/suite.ts';
import { copyStore } from '../tools/store.ts';
import { Victim } from '../victim/victim.ts';
import { type CasePaths, runCommitFault } from './commit.ts';
import { runOpenFault } from './open.ts';
import {
  countCalls,
  type SyscallFault,
  parseFault,
  listFaults,
  formatFault,
  type FaultStage,
} from './plan.ts';

/** Number of writes in the existing store. */
const USED = 12;

/**
 * Each case makes one system call fail. The cases cover every call that the store makes while it opens,
 * commits, flushes and closes.
 */
export const faults: Suite = {
  name: 'faults',
  about: 'Fails each system call of open, commit, flush and close in turn, either once or permanently',
  tools: ['strace'],
  count: 10_000,
  workers: 2,
  open: async (context, count) => {
    const part = new SyscallFaultSuite(context);
    await part.prepare(count);
    return part;
  },
};

class SyscallFaultSuite implements OpenSuite {
  readonly chunk = 1;
  cases: readonly string[] = [];
  readonly #context: SuiteContext;
  readonly #used: string;
  #number = 0;

  constructor(context: SuiteContext) {
    this.#context = context;
    this.#used = join(context.folder, 'used');
  }

  /** Runs each stage once without a fault, to list its system calls. */
  async prepare(count: number): Promise<void> {
    await this.#makeUsed();
    const names: string[] = [];
    for (const stage of ['commit', 'open new', 'open used'] as const) {
      await this.#with(stage, async (casePaths) => {
        await this.#runFault(casePaths, stage, undefined);
        const counts = countCalls(casePaths.trace, casePaths.directory);
        names.push(...listFaults(stage, counts).map(formatFault));
      });
    }
    this.cases = names.slice(0, count);
  }

  /** Creates a store with some writes, and kills its process. */
  async #makeUsed(): Promise<void> {
    const victim = new Victim({ dataDir: this.#used });
    await victim.opened();
    await victim.write(0, USED);
    await victim.kill();
  }

  async *run(ids: readonly string[]): AsyncIterable<CaseResult> {
    for (const id of ids) {
      const fault = parseFault(id);
      yield await this.#with(fault.stage, async (casePaths) => {
        const result = await this.#runFault(casePaths, fault.stage, fault).catch(failed);
        return { id, group: `${fault.stage}: ${fault.call} ${fault.error}`, ...result };
      });
    }
  }

  #runFault(
    casePaths: CasePaths,
    stage: FaultStage,
    fault: SyscallFault | undefined,
  ): Promise<Omit<CaseResult, 'id' | 'group'>> {
    if (stage === 'commit') return runCommitFault(casePaths, fault);
    const kept = stage === 'open used' ? Array.from({ length: USED }, (_, n) => n) : [];
    return runOpenFault(casePaths, fault, kept);
  }

  async #with<T>(stage: FaultStage, act: (casePaths: CasePaths) => Promise<T>): Promise<T> {
    const folder = join(this.#context.folder, String(++this.#number));
    mkdirSync(folder);
    const directory = join(folder, 'd');
    if (stage === 'open used') copyStore(this.#used, directory);
    const casePaths = {
      folder,
      directory,
      acks: join(folder, 'acks'),
      trace: join(folder, 't'),
    };
    try {
      return await act(casePaths);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

const failed = (error: unknown): { outcome: string; problems: Problem[] } => ({
  outcome: 'broken',
  problems: [
    { kind: 'broken', text: error instanceof Error ? (error.stack ?? error.message) : String(error) },
  ],
});
