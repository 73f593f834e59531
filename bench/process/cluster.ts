import { join } from 'node:path';
import type { BenchPeerSettings, Variant } from '../peers/bench-peer.js';
import type { ResourceUsage } from './peer-driver.js';
import { ChildPeer } from './remote-peer.js';

export interface BenchClusterOptions extends Pick<BenchPeerSettings, 'variant' | 'config'> {
  /** An empty directory for the peers' data. */
  readonly dataDir: string;
  readonly profileDir?: string | undefined;
}

/** A peer that came or came back. */
export interface JoinedPeer {
  readonly peer: ChildPeer;
  /** When it began to open or to connect, by `now()`. */
  readonly begin: number;
  /** What its process had read and written before. */
  readonly bytesBefore: number;
}

interface Newcomer {
  readonly name?: string;
  /** Whom it dials; default all that are there. */
  readonly peers?: readonly string[];
  /** Whose process it shares; default nobody's. */
  readonly beside?: ChildPeer | undefined;
}

const LINK_TIMEOUT_MS = 20_000;
/** Longest wait for any state; a system that needs more has failed. */
export const STATE_TIMEOUT_MS = 120_000;

/** Peers of one system, as a rule each in its own process, and connected to all others. */
export class BenchCluster {
  readonly variant: Variant;
  readonly #options: BenchClusterOptions;
  readonly #members: { peer: ChildPeer; url: string; name: string }[] = [];
  /** Closed members too: they end when their process does. */
  readonly #started: ChildPeer[] = [];

  private constructor(options: BenchClusterOptions) {
    this.variant = options.variant;
    this.#options = options;
  }

  /** Calls `use` with a cluster of so many peers, and ends their processes afterwards, also when it fails. */
  static async with<T>(
    options: BenchClusterOptions,
    peers: number,
    use: (cluster: BenchCluster) => Promise<T>,
  ): Promise<T> {
    const cluster = new BenchCluster(options);
    try {
      for (let i = 0; i < peers; i++) await cluster.add();
      await cluster.waitForLinks(LINK_TIMEOUT_MS);
      const result = await use(cluster);
      await Promise.all(cluster.peers.map((peer) => peer.close()));
      return result;
    } finally {
      await Promise.all(cluster.#started.map((peer) => peer.kill()));
    }
  }

  /** The processes in the order in which they were added. */
  get peers(): ChildPeer[] {
    return [...new Set(this.#members.map(({ peer }) => peer))];
  }

  get urls(): string[] {
    return this.#members.map(({ url }) => url);
  }

  /** Starts one more. */
  async add({
    name = `peer${this.#members.length + 1}`,
    peers = this.urls,
    beside,
  }: Newcomer = {}): Promise<JoinedPeer> {
    const peer = beside ?? new ChildPeer(this.#options.profileDir);
    if (!beside) this.#started.push(peer);
    const { url, begin } = await peer.call('open', {
      variant: this.variant,
      name,
      peers,
      dataDir: join(this.#options.dataDir, name),
      config: this.#options.config,
    });
    this.#members.push({ peer, url, name });
    return { peer, begin, bytesBefore: 0 };
  }

  /**
   * The last peer leaves, `meanwhile` happens, the peer comes back: with its data directory in a new process, or, where
   * the data is gone with the process, by connecting again.
   */
  async disconnectDuring(meanwhile: () => Promise<void>): Promise<JoinedPeer> {
    const last = this.#members.at(-1);
    if (last === undefined) throw new Error('there is no peer to leave');
    if (this.variant === 'plain') {
      await last.peer.call('disconnect');
      await meanwhile();
      return { peer: last.peer, ...(await last.peer.call('reconnect')) };
    }
    this.#members.pop();
    await last.peer.close();
    await meanwhile();
    return this.add({ name: last.name });
  }

  /** Resolves when each is connected to all others. */
  async waitForLinks(withinMs = STATE_TIMEOUT_MS): Promise<void> {
    const links = this.#members.length - 1;
    await Promise.all(this.peers.map((peer) => peer.call('linked', { links, withinMs })));
  }

  /** By all peers together. */
  async used(): Promise<ResourceUsage> {
    const usages = await Promise.all(this.peers.map((peer) => peer.call('usage')));
    return {
      cpuMs: usages.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
      wireBytes: usages.reduce((sum, { wireBytes }) => sum + wireBytes, 0),
    };
  }

  /** Resolves when every peer holds so many keys. @returns when the last one did */
  async waitForKeys(keys: number): Promise<number> {
    const times = this.peers.map((peer) => peer.call('holds', { keys, withinMs: STATE_TIMEOUT_MS }));
    return Math.max(...(await Promise.all(times)));
  }
}
