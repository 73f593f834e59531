/**
 * The launcher of peer processes, which the demo, the tests and the benchmarks share. It starts one process,
 * reads its output and reports its end. A restart is a new `PeerProcess`.
 */
import { type ChildProcess, type SerializationType, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';

/** What `start` prints when the peer listens: `ready <name> <url> <peer id>`, and maybe a note in brackets. */
const READY_LINE = /^ready .+ (https?:\S+) (\S+)( \(.*\))?$/;

export interface ReadyPeer {
  readonly url: string;
  readonly id: string;
}

export interface ProcessExit {
  /** `null` if a signal killed the process. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** How the process ended, such as `was killed by SIGKILL`. Messages print this after the peer's name. */
  readonly description: string;
}

export interface PeerProcessOptions {
  /** The command that runs Node.js, with any wrapper such as strace. Default: the running binary. */
  readonly command?: readonly string[];
  /** Default: the environment of this process. */
  readonly env?: NodeJS.ProcessEnv | undefined;
  /** Opens an IPC channel with this serialization. */
  readonly ipc?: SerializationType | undefined;
  /** Default: `ignore`. */
  readonly stdin?: 'ignore' | 'pipe';
  /** A number is a file descriptor. The caller must read a pipe. Default: `inherit`. */
  readonly stderr?: 'inherit' | 'pipe' | number;
  /** Receives each line of stdout. */
  readonly onOutput?: (line: string) => void;
}

/** A Node.js process that runs a peer. Its promises never reject. */
export class PeerProcess {
  readonly child: ChildProcess;
  /** The first line of stdout, or `undefined` if the process ends without one. */
  readonly firstLine: Promise<string | undefined>;
  /** Resolves when the process has ended, or has failed to start. */
  readonly exited: Promise<ProcessExit>;
  /** Like `exited`, but also waits for the last output. */
  readonly closed: Promise<ProcessExit>;
  #isStopRequested = false;

  /** @param args the options of Node.js, the script, and the script's arguments */
  constructor(args: readonly string[], options: PeerProcessOptions = {}) {
    const { command = [], env, ipc, stdin = 'ignore', stderr = 'inherit', onOutput } = options;
    const [program = process.execPath, ...leadingArgs] = command;
    const channel = ipc ? 'ipc' : 'ignore';
    const child = spawn(program, [...leadingArgs, ...args], {
      env,
      stdio: [stdin, 'pipe', stderr, channel],
      serialization: ipc,
    });
    this.child = child;
    this.exited = waitForExit(child);
    this.closed = new Promise((resolve) => child.once('close', () => resolve(this.exited)));
    this.firstLine = new Promise((resolve) => {
      child.once('close', () => resolve(undefined));
      if (!child.stdout) return;
      const lines = createInterface({ input: child.stdout });
      lines.once('line', resolve);
      if (onOutput) lines.on('line', onOutput);
    });
  }

  get hasExited(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }

  get isStopRequested(): boolean {
    return this.#isStopRequested;
  }

  /** Passes the text of a piped stderr to the listener. */
  readStderr(listener: (text: string) => void): void {
    this.child.stderr?.setEncoding('utf8').on('data', listener);
  }

  /** Sends the signal if the process is running, and waits until it has ended. */
  stop(signal: NodeJS.Signals): Promise<ProcessExit> {
    this.#isStopRequested = true;
    this.child.kill(signal);
    return this.exited;
  }
}

function waitForExit(child: ChildProcess): Promise<ProcessExit> {
  return new Promise((resolve) => {
    child.once('exit', (code, signal) => {
      const description = signal === null ? `exited with code ${code}` : `was killed by ${signal}`;
      resolve({ code, signal, description });
    });
    child.on('error', ({ message }) => {
      // A message to a dying process also causes an error. The `exit` event reports that case.
      if (child.pid !== undefined) return;
      resolve({ code: child.exitCode, signal: null, description: `could not start: ${message}` });
    });
  });
}

/** Returns `undefined` for any other line. */
export function parseReadyLine(line: string): ReadyPeer | undefined {
  const [, url, id] = READY_LINE.exec(line) ?? [];
  if (url === undefined || id === undefined) return undefined;
  return { url, id };
}
