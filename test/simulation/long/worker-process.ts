import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { SeedStarted, Job, Report } from './worker.ts';

/**
 * A seed is considered hung if it runs longer than this many milliseconds plus the time allowed for reducing
 * its plan.
 */
const MAX_SEED_MS = 120_000;

/** Reports that the worker exited or hung. The `died` field is the seed that it was running. */
export interface WorkerCrash {
  readonly died: number;
  readonly why: string;
}

/**
 * A child process that runs jobs. If the process hangs or dies, the result says which seed it was running.
 */
export class WorkerProcess {
  readonly #process = fork(fileURLToPath(new URL('./worker.ts', import.meta.url)), [], { execArgv: [] });

  /** @throws Error if the process exits before it starts a seed */
  run(job: Job): Promise<Report | WorkerCrash> {
    return new Promise((resolve, reject) => {
      let seed: number | undefined;
      let timer: NodeJS.Timeout | undefined;
      const end = (result: Report | WorkerCrash): void => {
        clearTimeout(timer);
        this.#process.off('message', onMessage).off('exit', onExit);
        resolve(result);
      };
      const onExit = (code: number | null, signal: string | null): void => {
        const cause = signal ?? `code ${String(code)}`;
        const why = `the worker exited with ${cause}`;
        if (seed === undefined) reject(new Error(`no seed was run: ${why}`));
        else end({ died: seed, why });
      };
      const watch = (): void => {
        clearTimeout(timer);
        timer = setTimeout(() => {
          this.#process.kill('SIGKILL');
          end({ died: seed ?? job.from, why: `timed out after ${MAX_SEED_MS} ms` });
        }, MAX_SEED_MS + job.reduceMs);
      };
      const onMessage = (message: SeedStarted | Report): void => {
        if (!('began' in message)) {
          end(message);
          return;
        }
        seed = message.began;
        watch();
      };
      watch();
      this.#process.on('message', onMessage).on('exit', onExit);
      this.#process.send(job);
    });
  }

  end(): void {
    if (this.#process.connected) this.#process.disconnect();
  }
}
