import type { Random } from '../../../src/model/base/random.js';
import type { ConfigInput, PeerInfo, Status } from '../../../src/index.js';
import { eventually } from '../../tools/eventually.js';
import { Cluster, type TestPeer } from '../../tools/test-peer.js';
import { findFreePorts } from '../../tools/ports.js';
import { Proxy } from '../../tools/proxy.js';
import { type TcpConnection, listConnections } from './connections.js';

export interface MeshOptions {
  readonly peers: number;
  readonly storage: 'disk' | 'memory';
  readonly random: Random;
  readonly gossip?: ConfigInput['gossip'];
}

/**
 * A cluster of peer processes that join one by one. Each peer gets one earlier peer as its seed, and
 * discovers the other peers by gossip.
 */
export class Mesh {
  readonly cluster = new Cluster();
  readonly peers: readonly TestPeer[];
  /**
   * One proxy in front of the first peer, and one in front of the last peer. The connection between these two
   * peers always passes through a proxy, so that `slowDown` can delay it.
   */
  readonly #proxies: readonly Proxy[];
  readonly #ports: readonly number[];
  #isClosed = false;

  private constructor(ports: readonly number[], proxies: readonly Proxy[], options: MeshOptions) {
    const { storage, gossip, random } = options;
    this.#ports = ports;
    this.#proxies = proxies;
    const proxyByPort = new Map([
      [ports[0], proxies[0]],
      [ports.at(-1), proxies[1]],
    ]);
    this.peers = ports.map((port, slot) => {
      const seedSlot = random.integer(0, Math.max(0, slot - 1));
      const seedPort = ports[seedSlot] ?? 0;
      const dialedPort = proxyByPort.get(seedPort)?.port ?? seedPort;
      const proxy = proxyByPort.get(port);
      return this.cluster.configure(`p${slot}`, {
        port,
        peers: slot === 0 ? [] : [dialedPort],
        storage,
        ...(proxy ? { advertise: `http://127.0.0.1:${proxy.port}` } : {}),
        gossip: { fullMeshMaxPeers: ports.length, ...gossip },
      });
    });
    for (const [i, proxy] of proxies.entries()) {
      const [first, last] = this.slowEnds;
      const dialer = i === 0 ? last : first;
      proxy.isSlow = (port) => listPeerConnections(dialer).some(({ near }) => near === port);
    }
  }

  static async open(options: MeshOptions): Promise<Mesh> {
    const ports = await findFreePorts(options.peers);
    const proxies = [await Proxy.to(ports[0] ?? 0), await Proxy.to(ports.at(-1) ?? 0)];
    return new Mesh(ports, proxies, options);
  }

  /** The two peers at the ends of the link that `slowDown` delays. */
  get slowEnds(): readonly [TestPeer, TestPeer] {
    return [this.peers[0], this.peers.at(-1)] as [TestPeer, TestPeer];
  }

  /** Delays both directions of the link between the first and the last peer by `ms` milliseconds. */
  slowDown(ms: number): void {
    for (const proxy of this.#proxies) proxy.delayMs = ms;
  }

  get running(): TestPeer[] {
    return this.peers.filter(({ running }) => running);
  }

  statuses(): Promise<Status[]> {
    return Promise.all(this.running.map((peer) => peer.status()));
  }

  /**
   * Waits until every pair of peers has exactly one link.
   * @returns the elapsed milliseconds
   */
  async waitForMesh(withinMs: number): Promise<number> {
    return measureMs(() => this.#waitUntilNone('the mesh is complete', () => this.linkProblems(), withinMs));
  }

  /**
   * Waits until all peers have the same version vectors and data.
   * @returns the elapsed milliseconds
   */
  async waitForConvergence(withinMs: number): Promise<number> {
    return measureMs(() =>
      this.#waitUntilNone('all peers have converged', () => this.#differences(), withinMs),
    );
  }

  async #waitUntilNone(what: string, problems: () => Promise<string[]>, withinMs: number): Promise<void> {
    const probe = async (): Promise<boolean> => {
      const found = await problems();
      if (found.length > 0) throw new Error(`${found.length}: ${found.slice(0, 8).join('; ')}`);
      return true;
    };
    await eventually(what, probe, { withinMs, everyMs: 50 });
  }

  async #differences(): Promise<string[]> {
    const [first, ...others] = (await this.statuses()).map((status) => ({
      name: status.name,
      state: summarizeState(status),
    }));
    return others.filter(({ state }) => state !== first?.state).map(({ name }) => `${name} differs`);
  }

  /**
   * Returns the pairs of peers that do not have exactly one link, or that disagree about the state of their
   * link.
   */
  async linkProblems(): Promise<string[]> {
    const peers = this.running;
    const lists = await Promise.all(peers.map((peer) => peer.getPeers()));
    const problems: string[] = [];
    for (const [i, a] of peers.entries()) {
      for (const [j, b] of peers.entries()) {
        if (j <= i) continue;
        const ends = [findRow(lists[i] ?? [], b), findRow(lists[j] ?? [], a)];
        const states = ends.map((end) => `${end?.state ?? 'unknown'} ${end?.direction ?? ''}`).sort();
        if (states.join() !== 'connected in,connected out') {
          problems.push(`${a.name}-${b.name} ${states.join(' and ')}`);
        }
      }
    }
    return [...problems, ...this.#connectionProblems()];
  }

  /** Returns the pairs of peers that have more than one TCP connection, according to the operating system. */
  #connectionProblems(): string[] {
    const slotByPort = new Map(this.#ports.map((port, slot) => [port, slot]));
    slotByPort.set(this.#proxies[0]?.port ?? 0, 0);
    slotByPort.set(this.#proxies[1]?.port ?? 0, this.peers.length - 1);
    const counts = new Map<string, number>();
    for (const [slot, peer] of this.peers.entries()) {
      for (const { far } of listPeerConnections(peer)) {
        const other = slotByPort.get(far);
        if (other === undefined || other === slot) continue;
        const pair = `p${Math.min(slot, other)}-p${Math.max(slot, other)}`;
        counts.set(pair, (counts.get(pair) ?? 0) + 1);
      }
    }
    return [...counts].filter(([, count]) => count > 1).map(([pair, count]) => `${pair} has ${count} links`);
  }

  /**
   * Asks each peer in `by` which peers it considers to be in one of `states`. Returns one line per report, in
   * the form `<observer> reports <subject>: <state>`.
   */
  async listReports(
    states: readonly PeerInfo['state'][],
    by: readonly TestPeer[] = this.running,
  ): Promise<string[]> {
    const lists = await Promise.all(by.map(async (peer) => ({ peer, list: await peer.getPeers() })));
    return lists.flatMap(({ peer, list }) =>
      list
        .filter(({ state }) => states.includes(state))
        .map(({ name, id, state }) => `${peer.name} reports ${name ?? id ?? '?'}: ${state}`),
    );
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.cluster.stop();
    await Promise.all(this.#proxies.map((proxy) => proxy.close()));
  }
}

const listPeerConnections = ({ pid }: TestPeer): TcpConnection[] =>
  pid === undefined ? [] : (listConnections(pid) ?? []);

const findRow = (list: readonly PeerInfo[], { id }: TestPeer): PeerInfo | undefined =>
  list.find((row) => row.id === id);

async function measureMs(run: () => Promise<unknown>): Promise<number> {
  const from = performance.now();
  await run();
  return performance.now() - from;
}

/** Summarizes the parts of a peer's state that must be identical on all peers after convergence. */
function summarizeState({ buckets }: Status): string {
  return Object.entries(buckets)
    .map(([name, { hash, keys, vector }]) => {
      const covered = Object.entries(vector).map(([writerId, set]) => `${writerId}:${set}`);
      return `${name} ${keys} ${hash} ${covered.sort().join(';')}`;
    })
    .sort()
    .join('\n');
}
