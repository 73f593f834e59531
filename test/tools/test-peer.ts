import { Worker } from 'node:worker_threads';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Socket } from 'socket.io-client';
import { parseReadyLine, PeerProcess } from '../../cli/demo/peer-process.ts';
import type { ConfigInput, PeerInfo, Status } from '../../src/index.ts';
import { eventually } from './eventually.ts';
import { connect, type Ack, call, callForValue } from './socket-client.ts';
import { withTestCluster } from './cluster-name.ts';
import { Clock } from './virtual/clock.ts';
import { COMPILE_CACHE_ENV } from './compile-cache.ts';

export const CLI = join(import.meta.dirname, '../../cli.js');
const COMMAND_THREAD = new URL('command-thread.mjs', import.meta.url);
/** The Node.js binary that runs the peers. `RUMEUR_NODE` selects another version. */
export const NODE = process.env['RUMEUR_NODE'] ?? process.execPath;

export interface CliResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

interface CliOptions {
  readonly cwd?: string;
  readonly input?: string;
  readonly env?: NodeJS.ProcessEnv;
  readonly signal?: AbortSignal;
  /** The `cli.js` of another build. */
  readonly build?: string;
}

/** Runs one CLI command until it exits or `signal` kills it. */
export function cli(args: readonly string[], options: CliOptions = {}): Promise<CliResult> {
  const { cwd, signal, build = CLI } = options;
  const canUseThread =
    cwd === undefined && signal === undefined && build === CLI && NODE === process.execPath;
  // In virtual time, a process is as cheap as a thread.
  return canUseThread && !Clock.isInUse ? runInThread(args, options) : runInProcess(args, options);
}

/** Idle CLI threads, each with the timer that terminates it. */
const idleThreads = new Map<Worker, NodeJS.Timeout>();
const IDLE_MS = 1000;

/** Runs the CLI in a reused worker thread, because loading the CLI takes longer than most commands. */
async function runInThread(args: readonly string[], { input = '', env }: CliOptions): Promise<CliResult> {
  const [idleThread] = idleThreads.keys();
  const thread = idleThread ?? newThread();
  clearTimeout(idleThreads.get(thread));
  idleThreads.delete(thread);
  const response = once(thread, 'message') as Promise<[CliResult]>;
  thread.postMessage({ args, env, input });
  const [result] = await response;
  const retire = (): void => {
    idleThreads.delete(thread);
    void thread.terminate();
  };
  idleThreads.set(thread, setTimeout(retire, IDLE_MS));
  return result;
}

function newThread(): Worker {
  const program = new URL('dist/lib/cli.js', pathToFileURL(CLI)).href;
  return new Worker(COMMAND_THREAD, { workerData: { cli: CLI, program } });
}

function runInProcess(args: readonly string[], options: CliOptions): Promise<CliResult> {
  return new Promise((resolve) => {
    const env = { ...process.env, ...options.env };
    const child = execFile(
      NODE,
      [options.build ?? CLI, ...args],
      { cwd: options.cwd, env, maxBuffer: 2 ** 28, signal: options.signal, killSignal: 'SIGKILL' },
      (error, stdout, stderr) => {
        const failureCode = typeof error?.code === 'number' ? error.code : -1;
        const code = error ? failureCode : 0;
        const settle = (): void => resolve({ code, stdout, stderr });
        // When a process is killed, this callback runs before the process has exited. Wait for the exit.
        if (child.exitCode === null && child.signalCode === null) child.once('exit', settle);
        else settle();
      },
    );
    child.stdin?.end(options.input ?? '');
  });
}

/** The peer processes of one test, and a temporary folder with their configs and data. */
export class Cluster {
  readonly folder: string;
  readonly peers: TestPeer[] = [];

  /** @param parent the directory in which to create the folder */
  constructor(parent = tmpdir()) {
    this.folder = mkdtempSync(join(parent, 'rumeur-e2e-'));
  }

  /**
   * Writes a config file and returns a peer that uses it, without starting the peer. By default, the peer
   * logs JSON at the `info` level, and its cluster name is unique to the test file.
   */
  configure(name: string, config: ConfigInput): TestPeer {
    const path = join(this.folder, `${name}.json`);
    writeFileSync(
      path,
      JSON.stringify({ log: { level: 'info', format: 'json' }, ...withTestCluster(config) }),
    );
    const peer = new TestPeer(name, path, this.folder);
    this.peers.push(peer);
    return peer;
  }

  async start(name: string, config: ConfigInput): Promise<TestPeer> {
    const peer = this.configure(name, config);
    await peer.start();
    return peer;
  }

  /** Waits until all running peers have the same version vector and state hash. Returns the hash. */
  async converged(withinMs = 30_000): Promise<string> {
    const running = this.peers.filter((peer) => peer.running);
    return eventually(
      'all peers hold the same state',
      async () => {
        const statuses = await Promise.all(running.map((peer) => peer.status()));
        const states = new Set(statuses.map(formatDefaultBucket));
        if (states.size !== 1) return '';
        return statuses[0]?.buckets['default']?.hash ?? '';
      },
      { withinMs },
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.peers.map((peer) => peer.kill('SIGKILL')));
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Returns a text that is equal for peers with the same state hash and version vector. */
function formatDefaultBucket({ buckets }: Status): string {
  const { hash, vector = {} } = buckets['default'] ?? {};
  const rows = Object.entries(vector).sort(([a], [b]) => (a < b ? -1 : 1));
  return JSON.stringify({ hash, rows });
}

/** A peer in a child process: `node cli.js <config> start`. */
export class TestPeer {
  readonly name: string;
  readonly config: string;
  readonly dataDir: string;
  url = '';
  id = '';
  /** Everything that the process has written to stderr. */
  log = '';
  /** Extra environment variables for the process. */
  env: NodeJS.ProcessEnv = {};
  /** A command prefix, for example to run the process in another namespace. */
  launcher: readonly string[] = [];
  /** Command-line options for Node.js. */
  flags: readonly string[] = [];
  /** The `cli.js` of the build that the peer runs. */
  build = CLI;
  /** A script to run instead of the CLI. It receives the config path as its argument. */
  program: string | undefined;
  /**
   * Whether the peer reads its configuration from `env` alone. If so, only CLI commands use the config file.
   */
  isConfiguredByEnv = false;
  #process: PeerProcess | undefined;
  #socket: Socket | undefined;

  constructor(name: string, config: string, folder: string) {
    this.name = name;
    this.config = config;
    this.dataDir = join(folder, '.rumeur', name);
  }

  get running(): boolean {
    return this.#process !== undefined && !this.#process.hasExited;
  }

  get pid(): number | undefined {
    return this.running ? this.#process?.child.pid : undefined;
  }

  /** @param options the options of the command `start` */
  async start(options: readonly string[] = []): Promise<void> {
    const cache = this.program === undefined ? {} : COMPILE_CACHE_ENV;
    const started = new PeerProcess([...this.#listArguments(), ...options], {
      command: [...this.launcher, NODE, ...this.flags],
      env: { ...process.env, ...cache, ...this.env },
      stderr: 'pipe',
    });
    this.#process = started;
    started.readStderr((text) => (this.log += text));
    const line = await started.firstLine;
    if (line === undefined) {
      const { description } = await started.closed;
      throw new Error(`${this.name} ${description}: ${this.log}`);
    }
    const ready = parseReadyLine(line);
    if (!ready) throw new Error(`${this.name} printed ${JSON.stringify(line)}`);
    this.url = ready.url;
    this.id = ready.id;
  }

  #listArguments(): string[] {
    if (this.program !== undefined) return [this.program, this.config];
    if (this.isConfiguredByEnv) return [this.build, 'start'];
    return [this.build, this.config, 'start'];
  }

  /** Sends a signal and waits for the process to exit. Returns the exit code, or `null` if it was killed. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    this.#socket?.disconnect();
    this.#socket = undefined;
    if (!this.#process || this.#process.hasExited) return null;
    const { code } = await this.#process.stop(signal);
    return code;
  }

  async socket(): Promise<Socket> {
    if (!this.#socket?.connected) this.#socket = await connect(this.url, { transports: ['websocket'] });
    return this.#socket;
  }

  async call(event: string, ...args: unknown[]): Promise<Ack> {
    return call(await this.socket(), event, ...args);
  }

  async value(event: string, ...args: unknown[]): Promise<unknown> {
    return callForValue(await this.socket(), event, ...args);
  }

  get(key: string): Promise<unknown> {
    return this.value('get', key);
  }

  async set(key: string, value: unknown): Promise<{ version: string; timestamp: string }> {
    return (await this.value('set', key, value)) as { version: string; timestamp: string };
  }

  async status(): Promise<Status> {
    return (await this.value('status')) as Status;
  }

  async getPeers(): Promise<PeerInfo[]> {
    return (await this.value('getPeers')) as PeerInfo[];
  }

  /** Waits until this peer has exactly `count` links. */
  async connected(count: number): Promise<void> {
    await eventually(`${this.name} is connected to ${count}`, async () => {
      const peers = await this.getPeers();
      return peers.filter(({ state }) => state === 'connected').length === count;
    });
  }

  cli(...args: string[]): Promise<CliResult> {
    return cli([this.config, ...args]);
  }

  /** Runs a CLI command with `--json`, and returns its parsed output. */
  async cliJson(...args: string[]): Promise<unknown> {
    const { stdout } = await this.cli(...args, '--json');
    return JSON.parse(stdout);
  }

  /** Runs a CLI command that `signal` can kill. */
  abortableCli(signal: AbortSignal, ...args: string[]): Promise<CliResult> {
    return cli([this.config, ...args], { signal });
  }
}
