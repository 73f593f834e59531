/**
 * Many peer processes with default gossip settings that join through three seeds. The fleet benchmark and the
 * fleet torture test share it. Call `close` at the end.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../src/client/connect.ts';
import type { Database } from '../../src/index.ts';
import { getKeyFilePaths } from '../../src/security/key-files.ts';
import { findFreePorts } from './ports.ts';
import { Cluster, type TestPeer } from './test-peer.ts';

/** The first peers of a fleet are its seeds. */
export const SEED_COUNT = 3;
/** More simultaneous starts would starve the running peers on a small machine. */
const PARALLEL_STARTS = 2;
const SECRET_BYTES = 32;

interface FleetOptions {
  readonly size: number;
  /** A loopback address. */
  readonly host?: string;
  /** Whether the peers authenticate each other with a shared secret. */
  readonly isSecure?: boolean;
}

/** A peer process and its client. */
export class FleetPeer {
  readonly process: TestPeer;
  readonly port: number;
  readonly #url: string;
  readonly #isSecure: boolean;
  #db: Database | undefined;

  constructor(peerProcess: TestPeer, host: string, port: number, isSecure: boolean) {
    this.process = peerProcess;
    this.port = port;
    this.#url = `http://${host}:${port}`;
    this.#isSecure = isSecure;
  }

  get name(): string {
    return this.process.name;
  }

  /** True from the end of `start` until the call of `kill`, even if the process has crashed. */
  get isStarted(): boolean {
    return this.#db !== undefined;
  }

  /** @throws Error if the peer is not started */
  get db(): Database {
    if (!this.#db) throw new Error(`${this.name} is not started`);
    return this.#db;
  }

  async start(): Promise<void> {
    await this.process.start();
    const { adminToken } = getKeyFilePaths(this.process.dataDir);
    const token = this.#isSecure ? readFileSync(adminToken, 'utf8').trim() : undefined;
    this.#db = await connect(this.#url, { token });
  }

  async kill(): Promise<void> {
    const db = this.#db;
    this.#db = undefined;
    await this.process.kill('SIGKILL');
    await db?.close();
  }
}

export class PeerFleet {
  readonly peers: readonly FleetPeer[];
  readonly #cluster = new Cluster();

  private constructor(ports: readonly number[], host: string, isSecure: boolean) {
    const seeds = ports.slice(0, SEED_COUNT).map((port) => `${host}:${port}`);
    const secretFile = join(this.folder, 'secret');
    if (isSecure) writeFileSync(secretFile, randomBytes(SECRET_BYTES).toString('base64'), { mode: 0o600 });
    this.peers = ports.map((port, i) => {
      const config = { host, port, peers: seeds, ...(isSecure && { cluster: { secretFile } }) };
      return new FleetPeer(this.#cluster.configure(`peer${i}`, config), host, port, isSecure);
    });
    process.on('exit', this.#killProcesses);
  }

  /** Writes the configs. The caller starts the peers. */
  static async configure({ size, host = '127.0.0.1', isSecure = false }: FleetOptions): Promise<PeerFleet> {
    return new PeerFleet(await findFreePorts(size, 0, host), host, isSecure);
  }

  /** Holds the configs and the data. */
  get folder(): string {
    return this.#cluster.folder;
  }

  get started(): FleetPeer[] {
    return this.peers.filter(({ isStarted }) => isStarted);
  }

  /** Starts the peers that are not started, two at a time. */
  async startMissing(onProgress: (startedCount: number) => void): Promise<void> {
    const missing = this.peers.filter(({ isStarted }) => !isStarted);
    for (let first = 0; first < missing.length; first += PARALLEL_STARTS) {
      const group = missing.slice(first, first + PARALLEL_STARTS);
      await Promise.all(group.map((peer) => peer.start()));
      onProgress(this.started.length);
    }
  }

  /** Kills the peers, and writes their logs into the folder, which remains. */
  async closeAndKeepLogs(): Promise<void> {
    await this.#killPeers();
    for (const peer of this.peers) writeFileSync(join(this.folder, `${peer.name}.log`), peer.process.log);
  }

  /** Kills the peers, and removes the folder. */
  async close(): Promise<void> {
    await this.#killPeers();
    await this.#cluster.stop();
  }

  async #killPeers(): Promise<void> {
    await Promise.all(this.peers.map((peer) => peer.kill()));
    process.off('exit', this.#killProcesses);
  }

  /** A peer does not notice that this process has exited, for example after an uncaught error. */
  readonly #killProcesses = (): void => {
    for (const peer of this.peers) void peer.process.kill('SIGKILL');
  };
}
