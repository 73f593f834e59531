import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { RumeurError } from '../../src/model/base/errors.ts';
import { ProcessTree } from './process-tree.ts';

/**
 * A message from the `lock` command to the watchdog. Messages are written to the watchdog's stdin, one JSON
 * object per line.
 */
interface Update {
  /** The process id of the program. */
  readonly root?: number | undefined;
  /** The time at which the program must be killed, as measured by `readSystemClock`. */
  readonly deadline?: number;
}

/** Milliseconds on the monotonic clock that all processes of a machine share. */
const readSystemClock = (): number => Number(process.hrtime.bigint() / 1_000_000n);

const DEADLINE_POLL_MS = 20;

/** The `lock` command's handle on its watchdog. */
export interface Watchdog {
  track(root: number): void;
  /** Sends the watchdog the time for which the program may still run, in milliseconds. */
  extend(remainingMs: number): void;
  stop(): void;
}

/**
 * Starts the watchdog, a separate process that terminates the program if the `lock` command is killed or
 * suspended. The watchdog runs in its own session, so signals to the command's process group do not reach it.
 * @throws RumeurError `INTERNAL` if the process cannot be started
 */
export async function startWatchdog(marker: string): Promise<Watchdog> {
  const script = fileURLToPath(new URL('./watchdog-main.js', import.meta.url));
  const child = spawn(process.execPath, [script, marker], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
    windowsHide: true,
  });
  await once(child, 'spawn').catch((cause: unknown) => {
    const message = `cannot start the lock's watchdog process: ${(cause as Error).message}`;
    throw new RumeurError('INTERNAL', message, { cause });
  });
  // Ignore write errors. If the watchdog dies, the `lock` command can still terminate the program itself.
  child.stdin.on('error', () => undefined);
  const send = (update: Update): void => void child.stdin.write(`${JSON.stringify(update)}\n`);
  return {
    track: (root) => send({ root }),
    extend: (remainingMs) => send({ deadline: readSystemClock() + remainingMs }),
    stop: () => void child.kill('SIGKILL'),
  };
}

/**
 * The main function of the watchdog process. Terminates the program when stdin closes or the deadline passes.
 */
export async function runWatchdog(marker: string): Promise<void> {
  const tree = new ProcessTree(marker);
  let deadline = Infinity;
  const remainingMs = (): number => deadline - readSystemClock();
  await new Promise<void>((resolve) => {
    createInterface({ input: process.stdin })
      .on('line', (line) => {
        const update = JSON.parse(line) as Update;
        if (update.root !== undefined) tree.track(update.root);
        deadline = update.deadline ?? deadline;
      })
      .on('close', resolve);
    const checkDeadline = (): void => {
      if (remainingMs() <= 0) resolve();
    };
    // Check the deadline in `setImmediate`, which runs after pending input has been read. That input may
    // extend the deadline.
    setInterval(() => setImmediate(checkDeadline), DEADLINE_POLL_MS);
  });
  await tree.terminate(remainingMs);
}
