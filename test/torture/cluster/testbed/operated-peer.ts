import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ConfigInput, Peer } from '../../../../src/index.js';
import { CLI, cli, type CliResult } from '../../../tools/peer-process.js';
import type { HistoryRecorder } from '../recorder.js';
import { HttpDataClient } from './http-data-client.js';
import { APPLICATION_HOST, type RoutedNetwork } from './routed-network.js';
import { PEER_HOST, ROUTES_VARIABLE } from './routes.js';

const ROUTES_MODULE = new URL('./routes.js', import.meta.url).href;

const children = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

interface Surroundings {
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
  readonly #surroundings: Surroundings;
  readonly #path: string;
  #child: ChildProcess | undefined;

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
    if (!this.isProcess) {
      this.embedded = await Peer.open({ ...this.config, log: { level: 'silent' } }, { restoreFrom });
      return;
    }
    const args = ['--import', ROUTES_MODULE, CLI, `${this.#path}.json`, 'start'];
    if (restoreFrom) args.push('--restore-from', restoreFrom);
    const env = { [ROUTES_VARIABLE]: JSON.stringify(network.getRoutes(this.host)) };
    const log = openSync(`${this.#path}.log`, 'a');
    const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', log] });
    closeSync(log);
    children.add(child);
    this.#child = child;
    await new Promise((resolve, reject) => {
      child.stdout?.on('data', resolve);
      child.once('exit', (code) => {
        children.delete(child);
        reject(new Error(`${this.name} did not start: exit code ${String(code)}`));
      });
    });
    child.once('exit', (code) => {
      if (this.#child === child) recorder.fail(`crash: ${this.name} exited with ${String(code)}`);
    });
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.signal(signal);
    const child = this.#child;
    this.#child = undefined;
    if (child && children.has(child)) await once(child, 'exit');
    // A temporary peer reports the writes that it could not hand over, and closes anyway.
    await this.embedded?.close().catch((error: unknown) => this.#surroundings.recorder.log(String(error)));
    this.embedded = undefined;
  }

  signal(signal: NodeJS.Signals): void {
    this.#surroundings.recorder.log(`# ${signal} ${this.name}`);
    this.#child?.kill(signal);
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
