import type { ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { escapeControlCharacters } from '../output.ts';
import { colors } from '../format/colors.ts';
import { PACKAGE_ROOT } from '../target-peer.ts';
import {
  parseReadyLine,
  PeerProcess,
  type PeerProcessOptions,
  type ProcessExit,
  type ReadyPeer,
} from './peer-process.ts';

/** How long `stop` waits before it sends SIGKILL. A peer exits by itself within 9 seconds. */
const STOP_TIMEOUT_MS = 10_000;

export interface ProcessOptions extends Pick<PeerProcessOptions, 'env' | 'ipc' | 'onOutput'> {
  /** The script to run, relative to the package root. Default: `cli.js`. */
  readonly program?: string;
  readonly args: readonly string[];
  /** Receives each line of stderr. */
  readonly onLog: (line: string) => void;
  /**
   * Called when the process has exited, after its last line of output. `isExpected` is true if the exit
   * followed a call to `stop` or an abort of `signal`.
   */
  readonly onExit: (exit: ProcessExit, isExpected: boolean) => void;
  /** After this signal has aborted, `start` throws. */
  readonly signal?: AbortSignal;
}

/** A named peer of a demo. It can be stopped and started again. */
export class DemoProcess {
  readonly name: string;
  readonly #options: ProcessOptions;
  #process: PeerProcess | undefined;

  constructor(name: string, options: ProcessOptions) {
    this.name = name;
    this.#options = options;
  }

  /** The most recently started child process. */
  get child(): ChildProcess | undefined {
    return this.#process?.child;
  }

  /** True from the call to `start` until `stop` is called or the process exits. */
  get isRunning(): boolean {
    if (!this.#process) return false;
    return !this.#process.isStopRequested && !this.#process.hasExited;
  }

  /**
   * Starts the process. Resolves with the URL and id that the process prints in its "ready" line. Resolves
   * with `undefined` if the process exits before printing that line.
   */
  start(): Promise<ReadyPeer | undefined> {
    const { program = 'cli.js', args, env, ipc, onOutput, onLog, onExit, signal } = this.#options;
    signal?.throwIfAborted();
    return new Promise((resolve) => {
      const started = new PeerProcess([join(PACKAGE_ROOT, program), ...args], {
        env,
        ipc,
        stderr: 'pipe',
        onOutput(line) {
          onOutput?.(line);
          const ready = parseReadyLine(line);
          if (ready) resolve(ready);
        },
      });
      this.#process = started;
      const { stderr } = started.child;
      if (stderr) createInterface({ input: stderr }).on('line', onLog);
      void started.closed.then((exit) => {
        const isDemoEnding = signal?.aborted ?? false;
        const isExpected = started.isStopRequested || isDemoEnding;
        onExit(exit, isExpected);
        resolve(undefined);
      });
    });
  }

  /**
   * Sends the signal, followed by SIGKILL if the process is still running after ten seconds. Resolves with
   * `undefined` if the peer was never started.
   */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<ProcessExit | undefined> {
    const started = this.#process;
    if (!started) return undefined;
    const timer = setTimeout(() => started.child.kill('SIGKILL'), STOP_TIMEOUT_MS);
    await started.stop(signal);
    clearTimeout(timer);
    return started.closed;
  }
}

const LEVELS: Readonly<Record<number, string>> = {
  40: colors.yellow('WARN '),
  50: colors.red('ERROR '),
  60: colors.red('FATAL '),
};

/** Reduces a JSON log line to its level and message. Returns any other line unchanged. */
export function formatLogLine(line: string): string {
  let entry: unknown;
  try {
    entry = JSON.parse(line);
  } catch {
    return line;
  }
  if (typeof entry !== 'object' || entry === null) return line;
  if (!('msg' in entry) || !('level' in entry)) return line;
  const label = LEVELS[Number(entry.level)] ?? '';
  return `${label}${escapeControlCharacters(String(entry.msg))}`;
}
