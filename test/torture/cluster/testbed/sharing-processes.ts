import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type ConfigInput, type Database, openShared } from '../../../../src/index.ts';
import { describeError } from '../recorder.ts';
import { RoutedProcess, type RoutedProcessOptions } from './routed-process.ts';

const WORKER_MODULE = fileURLToPath(new URL('./shared-worker.ts', import.meta.url));
const POLL_MS = 25;

/**
 * The processes that call `openShared` with one config. The test process and two workers can take over. A busy
 * worker declines to, and `replaceOwner` fails if it ever does.
 */
export class SharingProcesses {
  /** The database of the test process. */
  db: Database | undefined;
  readonly #config: ConfigInput;
  readonly #options: RoutedProcessOptions;
  readonly #workers = new Set<RoutedProcess>();
  #busyWorker: RoutedProcess | undefined;

  constructor(config: ConfigInput, options: RoutedProcessOptions) {
    this.#config = config;
    this.#options = options;
  }

  get isOwnedByTest(): boolean {
    return this.#readOwnerPid() === process.pid;
  }

  /** Absent if the test process runs the peer. */
  get owningWorker(): RoutedProcess | undefined {
    const pid = this.#readOwnerPid();
    return [...this.#workers].find(({ child }) => child.pid === pid);
  }

  /** The workers start first, so one of them becomes the owner. */
  async start(): Promise<void> {
    await Promise.all([this.#startWorker(), this.#startWorker()]);
    this.#busyWorker = new RoutedProcess(
      [WORKER_MODULE, JSON.stringify(this.#config), 'busy'],
      this.#options,
    );
    await Promise.all([this.#busyWorker.started, this.#open()]);
  }

  /** Ends the worker that runs the peer, and starts a new one, as a process manager would. */
  async replaceOwner(signal: NodeJS.Signals): Promise<void> {
    const { name, recorder } = this.#options;
    const owner = this.owningWorker;
    if (!owner) throw new Error(`process ${this.#readOwnerPid()} owns ${name}, but is not a worker`);
    recorder.log(`# ${signal} the owner of ${name}`);
    await owner.stop(signal);
    this.#workers.delete(owner);
    const { exitCode } = owner.child;
    if (exitCode) recorder.fail(`crash: the owner of ${name} exited with ${exitCode}`);
    await this.#startWorker();
    recorder.log(`# ${this.isOwnedByTest ? 'the test process' : 'a worker'} has taken over ${name}`);
  }

  /** Closes `db`, and opens a new one when a worker has taken over. */
  async handOverToWorker(): Promise<Database> {
    const { name, recorder } = this.#options;
    recorder.log(`# the test process hands ${name} over`);
    await this.#close();
    while (this.isOwnedByTest) await sleep(POLL_MS);
    return this.#open();
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    await Promise.all([this.#close(), this.#busyWorker?.stop(signal)]);
    await Promise.all([...this.#workers].map((worker) => worker.stop(signal)));
  }

  #readOwnerPid(): number {
    const text = readFileSync(join(String(this.#config.dataDir), 'shared/owner'), 'utf8');
    // A new owner overwrites the file in place, so the text may not be valid JSON.
    return Number(/"pid":(\d+)/.exec(text)?.[1]);
  }

  async #startWorker(): Promise<void> {
    const worker = new RoutedProcess([WORKER_MODULE, JSON.stringify(this.#config)], this.#options);
    this.#workers.add(worker);
    await worker.started;
  }

  async #open(): Promise<Database> {
    const { recorder } = this.#options;
    this.db = await openShared(this.#config, {
      onWarning: (warning) => recorder.log(`a client warns: ${describeError(warning)}`),
    });
    return this.db;
  }

  async #close(): Promise<void> {
    // A temporary peer reports the writes that it could not hand over, and closes anyway.
    await this.db?.close().catch((error: unknown) => this.#options.recorder.log(String(error)));
  }
}
