/**
 * Ends a peer process whose main thread is blocked in a synchronous file operation. Signal handlers run on that
 * thread, and Node.js delivers no signals to others, so the process would ignore SIGTERM and Ctrl-C. A second
 * thread therefore measures how long each operation takes. CockroachDB ends a node on a disk stall too.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isMainThread, Worker } from 'node:worker_threads';
import { EXIT } from './exit-codes.ts';
import { printDiagnostic } from './output.ts';

const TICK_MS = 1_000;
/** Longer than the time limit for closing, because the watchdog also ends a peer that has received no signal. */
const MAX_BLOCKED_TICKS = 20;
const MESSAGE = `rumeur: a disk has not responded for ${MAX_BLOCKED_TICKS * TICK_MS} ms, so the peer exits; check the disk, and start the peer again\n`;

type FileFunction = (...args: unknown[]) => unknown;

interface WatchdogData {
  /** Its only element numbers the operation that the main thread is in. Between operations, it is 0. */
  readonly operation: Uint32Array;
  readonly tickMs: number;
  readonly maxTicks: number;
  readonly message: string;
  readonly exitCode: number;
}

/** Affects the whole process. An embedded peer therefore leaves this decision to its application. */
export function startDiskWatchdog(): void {
  if (!isMainThread) return;
  const operation = new Uint32Array(new SharedArrayBuffer(Uint32Array.BYTES_PER_ELEMENT));
  const workerData: WatchdogData = {
    operation,
    tickMs: TICK_MS,
    maxTicks: MAX_BLOCKED_TICKS,
    message: MESSAGE,
    exitCode: EXIT.refused,
  };
  const warn = (error: unknown): void =>
    printDiagnostic(`warning: a disk that hangs can keep this peer from stopping: ${String(error)}`);
  try {
    const code = `(${watch.toString()})(require('node:worker_threads').workerData)`;
    // Without the options and variables of this process, the thread preloads no modules.
    new Worker(code, { eval: true, workerData, execArgv: [], env: {} }).on('error', warn).unref();
    numberOperations(operation);
  } catch (error) {
    // The permission model can forbid threads.
    warn(error);
  }
}

/** Wraps the synchronous functions of `node:fs`, whichever module calls them. */
function numberOperations(operation: Uint32Array): void {
  let count = 0;
  const wrap = (original: FileFunction): FileFunction => {
    const numbered = (...args: unknown[]): unknown => {
      count += 1;
      operation[0] = count;
      try {
        return original(...args);
      } finally {
        operation[0] = 0;
      }
    };
    // This keeps `realpathSync.native`.
    return Object.assign(numbered, original);
  };
  // The logger's write to a pipe or a terminal waits for the reader, which says nothing about the disk.
  const logsToFile = fs.fstatSync(process.stderr.fd).isFile();
  for (const name of Object.keys(fs)) {
    const isWatched = name === 'writeSync' ? logsToFile : name.endsWith('Sync');
    const original = isWatched ? (Reflect.get(fs, name) as FileFunction | undefined) : undefined;
    if (original) Reflect.set(fs, name, wrap(original));
  }
  syncBuiltinESMExports();
}

/** Runs in the watchdog's thread, which gets only its text. It must use nothing else of this module. */
async function watch({ operation, tickMs, maxTicks, message, exitCode }: WatchdogData): Promise<void> {
  const RESPONSE_MS = 1_000;
  const { setTimeout: sleep } = process.getBuiltinModule('node:timers/promises');

  /** A thread that runs JavaScript responds, and so does one that a debugger has paused. */
  async function isMainThreadResponding(): Promise<boolean> {
    const { Session } = process.getBuiltinModule('node:inspector/promises');
    const session = new Session();
    session.connectToMainThread();
    const response = session.post('Runtime.getIsolateId').then(() => true);
    return Promise.race([response, sleep(RESPONSE_MS, false)]).finally(() => session.disconnect());
  }

  let watched = 0;
  // Unlike a clock, this count does not advance while the process or the machine is suspended.
  let ticks = 0;
  while (ticks < maxTicks) {
    await sleep(tickMs);
    const isBlocked = ticks < maxTicks - 1 || !(await isMainThreadResponding());
    const current = Atomics.load(operation, 0);
    const isSameOperation = current !== 0 && current === watched;
    ticks = isSameOperation && isBlocked ? ticks + 1 : 0;
    watched = current;
  }

  // The log may be on the same disk.
  const STDERR_FD = 2;
  const { write } = process.getBuiltinModule('node:fs');
  const written = new Promise((resolve) => write(STDERR_FD, message, resolve));
  await Promise.race([written, sleep(RESPONSE_MS)]);
  try {
    // `process.exit` ends only this thread, and the first process of a container cannot kill itself.
    const { dlopen } = process.getBuiltinModule('node:ffi');
    dlopen(null, { _exit: { arguments: ['i32'], return: 'void' } }).functions._exit(exitCode);
  } finally {
    // Windows cannot look up that function.
    process.kill(process.pid, 'SIGKILL');
  }
}
