import { setImmediate as turn } from 'node:timers/promises';
import { OPERATIONS_PER_TURN } from '../../../harness/peer-driver.ts';
import { times } from '../fixtures.ts';
import { type Call, toCallerKey, type Workload } from '../operation.ts';
import { findOperation } from '../rows.ts';
import { type AccessSettings, type Connection, openAccess } from './open-access.ts';

/** An operation with one size and one number of callers. */
export interface CallerTask extends Pick<Workload, 'size' | 'callers' | 'prefix'> {
  /** The position in the list of all operations. */
  readonly operation: number;
}

export interface Window {
  readonly calls: number;
  /** It exceeds the requested time, because each caller finishes its last call. */
  readonly elapsedMs: number;
}

interface PreparedTask {
  readonly call: Call;
  readonly keys: readonly string[];
  calls: number;
}

/** The commands that the runner sends to a calling process: `open`, then `prepare`, `run` and `finish` for each task. */
export class CallerDriver {
  #opened: { readonly settings: AccessSettings; readonly connection: Connection } | undefined;
  #task: PreparedTask | undefined;
  #endSteps: (() => unknown)[] = [];

  get #access(): { readonly settings: AccessSettings; readonly connection: Connection } {
    if (!this.#opened) throw new Error('no access is open yet');
    return this.#opened;
  }

  async open(settings: AccessSettings): Promise<void> {
    this.#opened = { settings, connection: await openAccess(settings) };
  }

  async fill({ operation, size }: Pick<CallerTask, 'operation' | 'size'>): Promise<void> {
    await this.#access.connection.fill?.(findOperation(operation), size);
  }

  async prepare({ operation, ...task }: CallerTask): Promise<void> {
    const { settings, connection } = this.#access;
    const atEnd = (step: () => unknown): void => void this.#endSteps.unshift(step);
    const workload = { ...task, urls: settings.urls, checkout: settings.checkout, atEnd };
    const call = await connection.prepare(findOperation(operation), workload);
    const keys = times(task.callers, (caller) => toCallerKey(workload, caller));
    this.#task = { call, keys, calls: 0 };
  }

  /** Each caller repeats the call until the time is up, and makes it at least once. */
  async run(windowMs: number): Promise<Window> {
    const task = this.#task;
    if (!task) throw new Error('no task is prepared');
    const callsBefore = task.calls;
    const begin = performance.now();
    const repeat = async (key: string, caller: number): Promise<void> => {
      let ownCalls = 0;
      do {
        await task.call(key, task.calls++, caller);
        ownCalls++;
        if (ownCalls % OPERATIONS_PER_TURN === 0) await turn();
      } while (performance.now() - begin < windowMs);
    };
    await Promise.all(task.keys.map(repeat));
    return { calls: task.calls - callsBefore, elapsedMs: performance.now() - begin };
  }

  /** Runs all steps for the end of the task, and rejects with the first error. */
  async finish(): Promise<void> {
    const steps = this.#endSteps;
    this.#endSteps = [];
    this.#task = undefined;
    const errors: unknown[] = [];
    for (const step of steps) await Promise.try(step).catch((error: unknown) => errors.push(error));
    if (errors.length > 0) throw errors[0];
  }

  async close(): Promise<void> {
    await this.#opened?.connection.close();
  }
}
