import { join } from 'node:path';
import type { BenchPeerSettings, Variant } from '../systems/bench-peer.ts';
import type { ServerGroup } from '../systems/servers/server-process.ts';
import { startServers } from '../systems/servers/rivals.ts';
import { now } from './test-data.ts';
import type { ResourceUsage } from './peer-driver.ts';
import { ChildPeer } from './child-peer.ts';

export interface BenchClusterOptions extends Pick<
  BenchPeerSettings,
  'variant' | 'config' | 'beforeDir' | 'asynchronousBuckets'
> {
  /** An empty directory for the peers' data. */
  readonly dataDir: string;
  readonly profileDir?: string | undefined;
}

/** A peer that has joined or rejoined. */
export interface JoinedPeer {
  readonly peer: ChildPeer;
  /** The time at which the peer started to open or reconnect, from `now()`. */
  readonly begin: number;
  /** The time at which the process that holds the data was started. For the baseline, this is `begin`. */
  readonly launched: number;
  /** The number of bytes that the peer's process had transferred before `begin`. */
  readonly bytesBefore: number;
}

interface NewPeerOptions {
  readonly name?: string;
  /** Runs after the process has loaded its modules. */
  readonly beforeOpen?: (peer: ChildPeer) => Promise<void>;
}

const LINK_TIMEOUT_MS = 20_000;
/** The timeout of every wait. Exceeding it fails the run. */
export const STATE_TIMEOUT_MS = 120_000;

/**
 * A full mesh of peers of one system, with one process per peer. For a rival, each peer is a
 * server with a client process, and the first peer is the primary or leader.
 */
export class BenchCluster {
  readonly variant: Variant;
  readonly #options: BenchClusterOptions;
  readonly #members: { peer: ChildPeer; url: string; name: string }[] = [];
  /** All processes ever started, including those of closed peers. They are all killed during cleanup. */
  readonly #started: ChildPeer[] = [];
  #servers: ServerGroup | undefined;

  private constructor(options: BenchClusterOptions) {
    this.variant = options.variant;
    this.#options = options;
  }

  /**
   * Starts a cluster with the given number of peers and passes it to `use`. Always terminates the peer
   * processes afterwards.
   */
  static async with<T>(
    options: BenchClusterOptions,
    peers: number,
    use: (cluster: BenchCluster) => Promise<T>,
  ): Promise<T> {
    const cluster = new BenchCluster(options);
    try {
      cluster.#servers = await startServers(options.variant, options.dataDir);
      for (let i = 0; i < peers; i++) await cluster.add();
      await cluster.waitForLinks(LINK_TIMEOUT_MS);
      const result = await use(cluster);
      await Promise.all(cluster.peers.map((peer) => peer.close()));
      return result;
    } finally {
      await Promise.all(cluster.#started.map((peer) => peer.kill()));
      await cluster.#servers?.close();
    }
  }

  /** The processes in the order in which they were added. */
  get peers(): ChildPeer[] {
    return this.#members.map(({ peer }) => peer);
  }

  /** Returns the process of the peer that was added in this position, counting from 0. */
  at(position: number): ChildPeer {
    const member = this.#members[position];
    if (member === undefined) throw new Error(`the cluster has no peer ${position + 1}`);
    return member.peer;
  }

  get urls(): string[] {
    return this.#members.map(({ url }) => url);
  }

  /** Starts another peer. */
  async add({
    name = `peer${this.#members.length + 1}`,
    beforeOpen,
  }: NewPeerOptions = {}): Promise<JoinedPeer> {
    const forked = now();
    const peer = new ChildPeer(this.#options.profileDir);
    this.#started.push(peer);
    const { variant, config, beforeDir, asynchronousBuckets, dataDir } = this.#options;
    const settings = {
      variant,
      name,
      peers: this.urls,
      config,
      beforeDir,
      asynchronousBuckets,
      dataDir: join(dataDir, name),
    };
    await peer.call('prepare', settings);
    await beforeOpen?.(peer);
    // A rival's data is in its server, which starts next. Other systems keep it in the forked process.
    const launched = this.#servers ? now() : forked;
    const server = await this.#servers?.start(this.#members.length);
    const { url, begin } = await peer.call('open', { ...settings, server });
    this.#members.push({ peer, url, name });
    return { peer, begin, launched, bytesBefore: 0 };
  }

  /** Closes all peers except the first `count`. */
  async shrinkTo(count: number): Promise<void> {
    const removed = this.#members.splice(count);
    await Promise.all(removed.map(({ peer }) => peer.close()));
  }

  /**
   * Takes the last peer offline while `meanwhile` runs. A Rumeur peer or a server is restarted in a new
   * process with the same data directory. A baseline peer has no persistence, so it only disconnects and
   * reconnects.
   */
  async disconnectDuring(meanwhile: () => Promise<void>): Promise<JoinedPeer> {
    const last = this.#members.at(-1);
    if (last === undefined) throw new Error('the cluster has no peers');
    if (this.variant === 'plain') {
      await last.peer.call('disconnect');
      await meanwhile();
      const back = await last.peer.call('reconnect');
      return { peer: last.peer, launched: back.begin, ...back };
    }
    this.#members.pop();
    await last.peer.close();
    await this.#servers?.stop?.(this.#members.length);
    await meanwhile();
    const back = await this.add({ name: last.name });
    // A server starts to load its data before its client connects.
    return this.#servers ? { ...back, begin: back.launched } : back;
  }

  /** Resolves when each peer is connected to all others. For a rival, only the first peer must be. */
  async waitForLinks(withinMs = STATE_TIMEOUT_MS): Promise<void> {
    const links = this.#members.length - 1;
    const peers = this.#servers ? [this.at(0)] : this.peers;
    await Promise.all(peers.map((peer) => peer.call('waitForLinks', { links, withinMs })));
  }

  /** Returns the resource usage of all peers together. */
  async getUsage(): Promise<ResourceUsage> {
    const usages = await Promise.all(this.peers.map((peer) => peer.call('usage')));
    return {
      cpuMs: usages.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
      wireBytes: usages.reduce((sum, { wireBytes }) => sum + wireBytes, 0),
    };
  }

  /**
   * Waits until every peer has the given number of keys, and returns the time at which the last peer reached
   * that number.
   */
  async waitForKeys(keys: number): Promise<number> {
    const times = this.peers.map((peer) => peer.call('waitForKeys', { keys, withinMs: STATE_TIMEOUT_MS }));
    return Math.max(...(await Promise.all(times)));
  }
}
