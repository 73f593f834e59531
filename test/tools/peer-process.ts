import { Worker } from 'node:worker_threads';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Socket } from 'socket.io-client';
import type { ConfigInput, PeerInfo, Status } from '../../src/index.js';
import { eventually } from './eventually.js';
import { connect, type Ack, call, callForValue } from './socket-client.js';
import { withTestCluster } from './cluster-name.js';

/** The path of cli.js. The relative path depends on whether this file runs from the sources or from dist/. */
export const CLI = ['../../cli.js', '../../../cli.js']
  .map((path) => fileURLToPath(new URL(path, import.meta.url)))
  .find((path) => existsSync(path)) as string;
const COMMAND_THREAD = new URL('test/tools/command-thread.mjs', pathToFileURL(CLI));
/** The Node.js binary that runs the peers. `.ci/run` overrides it to test other Node.js versions. */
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
}

/** Runs one CLI command until it exits or `signal` kills it. */
export function cli(args: readonly string[], options: CliOptions = {}): Promise<CliResult> {
  const isPlain = options.cwd === undefined && options.signal === undefined && NODE === process.execPath;
  return isPlain ? runInThread(args, options) : runInProcess(args, options);
}

/** Idle CLI threads, each with the timer that terminates it. */
const idleThreads = new Map<Worker, NodeJS.Timeout>();
const IDLE_MS = 1000;

/** Runs the CLI in a reused worker thread, because loading the CLI takes longer than most commands. */
async function runInThread(args: readonly string[], { input = '', env }: CliOptions): Promise<CliResult> {
  const [thread, end] = [...idleThreads][0] ?? [newThread()];
  clearTimeout(end);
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
  const program = new URL('dist/bin/main.js', pathToFileURL(CLI)).href;
  return new Worker(COMMAND_THREAD, { workerData: { cli: CLI, program } });
}

function runInProcess(args: readonly string[], options: CliOptions): Promise<CliResult> {
  return new Promise((resolve) => {
    const env = { ...process.env, ...options.env };
    const child = execFile(
      NODE,
      [CLI, ...args],
      { cwd: options.cwd, env, maxBuffer: 2 ** 28, signal: options.signal, killSignal: 'SIGKILL' },
      (error, stdout, stderr) => {
        const code = error ? (typeof error.code === 'number' ? error.code : -1) : 0;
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
        const buckets = await Promise.all(
          running.map(async (peer) => (await peer.status()).buckets['default']),
        );
        const states = new Set(
          buckets.map((bucket) => JSON.stringify([bucket?.hash, sorted(bucket?.vector ?? {})])),
        );
        return states.size === 1 ? (buckets[0]?.hash ?? '') : '';
      },
      { withinMs },
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.peers.map((peer) => peer.kill('SIGKILL')));
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

const sorted = (vector: Record<string, string>): [string, string][] =>
  Object.entries(vector).sort(([a], [b]) => (a < b ? -1 : 1));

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
  #child: ChildProcess | undefined;
  #socket: Socket | undefined;

  constructor(name: string, config: string, folder: string) {
    this.name = name;
    this.config = config;
    this.dataDir = join(folder, '.rumeur', name);
  }

  get running(): boolean {
    return this.#child !== undefined;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  async start(): Promise<void> {
    const env = { ...process.env, ...this.env };
    const program =
      this.program === undefined
        ? [this.build, ...(this.isConfiguredByEnv ? [] : [this.config]), 'start']
        : [this.program, this.config];
    const words = [...this.launcher, NODE, ...this.flags, ...program];
    const child = spawn(words[0] ?? NODE, words.slice(1), { env, stdio: ['ignore', 'pipe', 'pipe'] });
    this.#child = child;
    child.stderr.setEncoding('utf8').on('data', (text: string) => (this.log += text));
    const ready = await new Promise<string>((resolve, reject) => {
      let out = '';
      child.stdout.setEncoding('utf8').on('data', (text: string) => {
        out += text;
        if (out.includes('\n')) resolve(out);
      });
      child.once('error', reject);
      child.once('exit', (code, signal) => {
        if (this.#child === child) this.#child = undefined;
        reject(new Error(`${this.name} ended with ${String(code ?? signal)}: ${this.log}`));
      });
    });
    const [word, , url = '', id = ''] = ready.trim().split(' ');
    if (word !== 'ready') throw new Error(`${this.name} printed ${JSON.stringify(ready)}`);
    this.url = url;
    this.id = id;
  }

  /** Sends a signal and waits for the process to exit. Returns the exit code, or `null` if it was killed. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    const child = this.#child;
    this.#socket?.disconnect();
    this.#socket = undefined;
    if (!child) return null;
    const exited = once(child, 'exit');
    child.kill(signal);
    const [code] = (await exited) as [number | null];
    this.#child = undefined;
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

  /** Runs a CLI command that `signal` can kill. */
  abortableCli(signal: AbortSignal, ...args: string[]): Promise<CliResult> {
    return cli([this.config, ...args], { signal });
  }
}
