import { closeSync, openSync } from 'node:fs';
import { setPriority } from 'node:os';
import { join } from 'node:path';
import { PeerProcess } from '../../../cli/demo/peer-process.ts';
import { waitAtMost } from '../../../src/plumbing/async/abort.ts';
import { NODE } from '../tools/paths.ts';
import type { AppEvent } from './app-protocol.ts';
import type { Recorder } from './recorder.ts';

const START_TIMEOUT_MS = 90_000;
/** The default grace period of Kubernetes. */
const STOP_TIMEOUT_MS = 30_000;
/** The processes live too briefly to repay the optimizing compiler, which took a quarter of their CPU time. */
const NODE_FLAGS = ['--no-opt'];
/** Linux gives this nice value about a quarter of the normal share. */
const LOW_PRIORITY = 6;

export interface ServiceOptions {
  readonly name: string;
  /** The port to which nginx forwards. */
  readonly port: number;
  /** The script and its arguments. The script must print a line when it listens. */
  readonly args: readonly string[];
  /** Whether the process gets a smaller share of the CPU once it is ready. */
  readonly hasLowPriority: boolean;
  readonly folder: string;
  readonly recorder: Recorder;
}

/** A process of the application or a standalone peer, across its restarts. It logs to `<name>.log`. */
export class Service {
  readonly name: string;
  readonly port: number;
  readonly #options: ServiceOptions;
  #process: PeerProcess | undefined;

  constructor(options: ServiceOptions) {
    this.name = options.name;
    this.port = options.port;
    this.#options = options;
  }

  async start(): Promise<void> {
    const { name, args, folder, recorder } = this.#options;
    const log = openSync(join(folder, `${name}.log`), 'a');
    const started = new PeerProcess(args, { command: [NODE, ...NODE_FLAGS], ipc: 'json', stderr: log });
    closeSync(log);
    this.#process = started;
    started.child.on('message', (event: AppEvent) => {
      if (started !== this.#process) return;
      if (event.kind === 'job done') recorder.jobs++;
      else recorder.addFailedCall(event.code, `${name}: ${event.detail}`);
    });
    void started.exited.then(({ description }) => {
      if (!started.isStopRequested) recorder.addProblem('failed steps', `${name} ${description}`);
    });
    const line = await waitAtMost(started.firstLine, START_TIMEOUT_MS);
    if (line === undefined) throw new Error(`${name} did not start`);
    if (this.#options.hasLowPriority) setPriority(started.child.pid as number, LOW_PRIORITY);
  }

  /** @throws Error unless SIGTERM makes the process exit with code 0 */
  async stop(): Promise<void> {
    if (!this.#process) return;
    const exit = await waitAtMost(this.#process.stop('SIGTERM'), STOP_TIMEOUT_MS);
    if (!exit) throw new Error(`${this.name} still runs ${STOP_TIMEOUT_MS} ms after SIGTERM`);
    if (exit.code !== 0) throw new Error(`${this.name} ${exit.description}`);
  }

  /** Sends SIGKILL, and ignores the last events of the process. */
  async kill(): Promise<void> {
    const killed = this.#process?.stop('SIGKILL');
    this.#process = undefined;
    await killed;
  }
}
