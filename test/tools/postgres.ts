import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';
import { eventually } from './eventually.ts';
import { findFreePorts } from './ports.ts';
import { requireProgram } from './programs.ts';
import { stopProcess } from './stop-process.ts';

const run = promisify(execFile);

/** PostgreSQL refuses to run as root, so root runs it under an unprivileged user id. */
export const OWNER = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;

/** A PostgreSQL server on loopback that requires a password. It keeps its port and data until `stop`. */
export class Postgres {
  readonly password = 'pg-s3cr3t';
  readonly #folder = mkdtempSync(join(tmpdir(), 'rumeur-pg-'));
  readonly #settings: Readonly<Record<string, string>>;
  #child: ChildProcess | undefined;
  #port: number | undefined;
  #databases = 0;

  /** @param settings server settings. `fsync` is off by default, because `kill` spares the page cache. */
  constructor(settings: Readonly<Record<string, string>> = {}) {
    this.#settings = settings;
  }

  /** The URL of the database `postgres`, with the password. */
  get url(): string {
    return this.#urlOf('postgres');
  }

  /** Starts the server, or restarts it after `kill`. Resolves when it answers queries. */
  async start(): Promise<void> {
    if (this.#port === undefined) {
      await this.#initialize();
      [this.#port] = await findFreePorts(1);
    }
    const settings = {
      port: String(this.#port),
      listen_addresses: '127.0.0.1',
      unix_socket_directories: '',
      // A killed server would leave its files in /dev/shm.
      dynamic_shared_memory_type: 'mmap',
      fsync: 'off',
      ...this.#settings,
    };
    const args = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
    const isReady = async (): Promise<unknown> => {
      // The server exits at once while a process of the killed server still has its shared memory.
      this.#child ??= this.#spawn(args);
      return this.query('SELECT 1');
    };
    await eventually('PostgreSQL answers a query', isReady, { withinMs: 60_000, everyMs: 50 });
  }

  /** Sends SIGKILL to the server and to all its processes. */
  async kill(): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    // Each backend has its own process group. A stopped server neither starts nor reaps backends.
    child.kill('SIGSTOP');
    const { stdout } = await run(requireProgram('ps'), ['-o', 'pid=', '--ppid', String(child.pid)]);
    for (const pid of stdout.match(/\d+/g) ?? []) process.kill(Number(pid), 'SIGKILL');
    await stopProcess(child, 'SIGKILL');
  }

  /** Stops the server and deletes its data. */
  async stop(): Promise<void> {
    await stopProcess(this.#child, 'SIGQUIT');
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 });
  }

  /** Creates an empty database, and returns its URL. */
  async createDatabase(): Promise<string> {
    this.#databases++;
    const name = `test${this.#databases}`;
    await this.query(`CREATE DATABASE ${name}`);
    return this.#urlOf(name);
  }

  /** Runs one statement on a new connection, and returns its rows. */
  async query<Row extends object = Record<string, unknown>>(
    text: string,
    values: unknown[] = [],
    url = this.url,
  ): Promise<Row[]> {
    // The query rejects with the same error.
    const client = new pg.Client(url).on('error', () => undefined);
    try {
      await client.connect();
      return (await client.query<Row>(text, values)).rows;
    } finally {
      await client.end();
    }
  }

  #urlOf(database: string): string {
    return `postgres://rumeur:${this.password}@127.0.0.1:${String(this.#port)}/${database}`;
  }

  async #initialize(): Promise<void> {
    if (OWNER) chownSync(this.#folder, OWNER.uid, OWNER.gid);
    writeFileSync(join(this.#folder, 'password'), this.password);
    const args = ['-D', 'data', '-U', 'rumeur', '--pwfile=password', '--auth=scram-sha-256'];
    args.push('--encoding=UTF8', '--locale=C', '--no-sync');
    await run(requireProgram('initdb'), args, { cwd: this.#folder, ...OWNER });
  }

  #spawn(args: readonly string[]): ChildProcess {
    const options = { cwd: this.#folder, stdio: 'ignore', ...OWNER } as const;
    return spawn(requireProgram('postgres'), ['-D', 'data', ...args], options).once('exit', () => {
      this.#child = undefined;
    });
  }
}
