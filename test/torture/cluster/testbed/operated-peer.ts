import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ConfigInput, Peer } from '../../../../src/index.ts';
import { CLI, cli, type CliResult } from '../../../tools/test-peer.ts';
import type { ClusterPlan } from '../plan.ts';
import type { HistoryRecorder } from '../recorder.ts';
import type { DiskFault } from './faulty-disk.ts';
import { HttpDataClient } from './http-data-client.ts';
import { APPLICATION_HOST, type RoutedNetwork } from './routed-network.ts';
import { RoutedProcess, type RoutedProcessOptions } from './routed-process.ts';
import { PEER_HOST } from './routes.ts';
import { SharingProcesses } from './sharing-processes.ts';
import { STALL_PROCESS, type StallName } from './stall-process.ts';

interface Surroundings {
  readonly plan: ClusterPlan;
  readonly folder: string;
  readonly network: RoutedNetwork;
  readonly recorder: HistoryRecorder;
}

/** A peer as its operator sees it: a config file, a data directory and a process. */
export class OperatedPeer {
  readonly host: number;
  readonly name: string;
  readonly url: string;
  /** The config of the next start. */
  config: ConfigInput;
  /** Set while this peer runs inside the test process. */
  embedded: Peer | undefined;
  /** Set while the test process shares this peer with its workers. */
  shared: SharingProcesses | undefined;
  /** Whether its process, its disk or its route from the application has been disturbed since the last checkpoint. */
  isDisturbed = true;
  readonly #surroundings: Surroundings;
  readonly #path: string;
  #process: RoutedProcess | undefined;

  constructor(surroundings: Surroundings, host: number, config: Partial<ConfigInput>) {
    const port = surroundings.network.getPort(host);
    this.#surroundings = surroundings;
    this.host = host;
    this.name = `peer${host}`;
    this.url = `http://${PEER_HOST}:${port}`;
    this.#path = join(surroundings.folder, this.name);
    this.config = { ...config, name: this.name, host: PEER_HOST, port, dataDir: this.#path };
  }

  get isProcess(): boolean {
    return this.host !== APPLICATION_HOST;
  }

  get isTemporary(): boolean {
    return this.config.temporary === true;
  }

  /** Identifies the last start of this peer. Absent for a shared peer, whose owner changes at unknown times. */
  get run(): object | undefined {
    return this.#process ?? this.embedded;
  }

  /** Absent while the process runs, and after a signal has killed it. */
  get exitCode(): number | undefined {
    return this.#process?.child.exitCode ?? undefined;
  }

  /** A client with this peer's own admin token. */
  get admin(): HttpDataClient {
    const file = join(this.#path, 'keys/admin.token');
    const token = existsSync(file) ? readFileSync(file, 'utf8').trim() : undefined;
    return new HttpDataClient(this.url, token);
  }

  configure(changes: Partial<ConfigInput>): void {
    this.config = { ...this.config, ...changes };
  }

  /** Resolves when the peer listens. @throws if the peer refuses to start */
  async start(restoreFrom?: string): Promise<void> {
    const { network, recorder } = this.#surroundings;
    recorder.log(`# start ${this.name}`);
    writeFileSync(`${this.#path}.json`, JSON.stringify(this.config));
    const routes = network.getRoutes(this.host);
    const options = {
      name: this.name,
      logFile: `${this.#path}.log`,
      diskFaultFile: this.#diskFaultFile,
      routes,
      recorder,
    };
    if (!this.isProcess) {
      await this.#openInApplication(options, restoreFrom);
      return;
    }
    const args = [CLI, `${this.#path}.json`, 'start'];
    if (restoreFrom) args.push('--restore-from', restoreFrom);
    this.#process = new RoutedProcess(args, options);
    await this.#process.started;
  }

  async #openInApplication(options: RoutedProcessOptions, restoreFrom?: string): Promise<void> {
    const config: ConfigInput = { ...this.config, log: { level: 'silent' } };
    if (!this.#surroundings.plan.isShared) {
      this.embedded = await Peer.open(config, { restoreFrom });
      return;
    }
    // `openShared` takes no backup, so a single process rebuilds the data directory first.
    if (restoreFrom) {
      this.embedded = await Peer.open(config, { restoreFrom });
      await this.stop('SIGTERM');
    }
    this.shared = new SharingProcesses(config, options);
    await this.shared.start();
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#surroundings.recorder.log(`# ${signal} ${this.name}`);
    this.isDisturbed = true;
    await this.#process?.stop(signal);
    await this.shared?.stop(signal);
    this.shared = undefined;
    // A temporary peer reports the writes that it could not hand over, and closes anyway.
    await this.embedded?.close().catch((error: unknown) => this.#surroundings.recorder.log(String(error)));
    this.embedded = undefined;
  }

  signal(signal: NodeJS.Signals): void {
    this.#surroundings.recorder.log(`# ${signal} ${this.name}`);
    this.isDisturbed = true;
    this.#process?.child.kill(signal);
  }

  /** Resolves when the stall has ended. @throws if the test process runs this peer */
  async stall(stallName: StallName): Promise<void> {
    const { recorder } = this.#surroundings;
    const runner = this.#process ?? this.shared?.owningWorker;
    if (!runner) throw new Error(`${this.name} has no process of its own to stall`);
    recorder.log(`# ${stallName} at ${this.name}`);
    this.isDisturbed = true;
    await STALL_PROCESS[stallName](runner.child);
    recorder.log(`# the stall of ${this.name} ends`);
  }

  get #diskFaultFile(): string {
    return `${this.#path}.disk-fault`;
  }

  /** Affects only a peer with a process of its own. */
  setDiskFault(fault: DiskFault | undefined): void {
    this.#surroundings.recorder.log(`# the disk of ${this.name} is ${fault ?? 'healthy'}`);
    this.isDisturbed = true;
    if (fault) writeFileSync(this.#diskFaultFile, fault);
    else rmSync(this.#diskFaultFile);
  }

  wipe(): void {
    rmSync(this.#path, { recursive: true });
  }

  /** Runs a command on this peer's machine, so that no network fault lies between the two. */
  async runCommand(args: readonly string[]): Promise<CliResult> {
    const { recorder } = this.#surroundings;
    recorder.log(`# ${this.name} ${args.join(' ')}`);
    const result = await cli([`${this.#path}.json`, ...args]);
    recorder.log(`# ${this.name} exit ${result.code} ${JSON.stringify(result.stdout + result.stderr)}`);
    return result;
  }
}
