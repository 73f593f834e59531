import { eventually } from './eventually.ts';
import { Cluster, type TestPeer } from './test-peer.ts';
import { findFreePorts } from './ports.ts';
import { Proxy } from './proxy.ts';

export interface ProxiedPeer {
  readonly process: TestPeer;
  /** The proxy through which clients reach the peer, and its URL. */
  readonly front: Proxy;
  readonly url: string;
  /** The proxies of all links between this peer and the others. */
  readonly links: Proxy[];
}

/**
 * Three peer processes whose links and client connections all pass through proxies. Their buckets are
 * `default`, the counter bucket `hits`, and the leader bucket `seats`.
 */
export class ProxiedCluster {
  readonly cluster = new Cluster();
  readonly peers: ProxiedPeer[] = [];
  readonly #ports = new Map<TestPeer, number>();

  get endpoints(): string[] {
    return this.peers.map(({ url }) => url);
  }

  async open(): Promise<void> {
    const ports = await findFreePorts(3);
    const links = ports.map((): Proxy[] => []);
    for (const [i, port] of ports.entries()) {
      const seeds: number[] = [];
      for (const [j, other] of ports.entries()) {
        if (j === i) continue;
        const proxy = await Proxy.to(other);
        for (const end of [i, j]) links[end]?.push(proxy);
        seeds.push(proxy.port);
      }
      const process = this.cluster.configure(`peer${i + 1}`, {
        port,
        // Peers also dial advertised addresses. Advertise a dead port, so that no link bypasses the proxies.
        advertise: `http://127.0.0.1:${i + 1}`,
        peers: seeds,
        buckets: { hits: { policy: 'counter' }, seats: { policy: 'leader' } },
        gossip: { discovery: false, dialBackoffMs: [50, 500] },
      });
      const front = await Proxy.to(port);
      this.peers.push({ process, front, url: `http://127.0.0.1:${front.port}`, links: links[i] ?? [] });
      this.#ports.set(process, port);
    }
    await Promise.all(this.peers.map((peer) => this.start(peer)));
    await this.waitUntilReady();
  }

  async start({ process }: ProxiedPeer): Promise<void> {
    await process.start();
    process.url = `http://127.0.0.1:${this.#ports.get(process)}`;
  }

  signal({ process: { pid } }: ProxiedPeer, name: 'SIGSTOP' | 'SIGCONT'): void {
    if (pid !== undefined) process.kill(pid, name);
  }

  /** Ends every fault, and starts the peers that are not running. */
  async heal(): Promise<void> {
    for (const peer of this.peers) {
      for (const proxy of [peer.front, ...peer.links]) proxy.heal();
      this.signal(peer, 'SIGCONT');
    }
    const stopped = this.peers.filter(({ process }) => !process.running);
    await Promise.all(stopped.map((peer) => this.start(peer)));
    await this.waitUntilReady();
  }

  async waitUntilReady(): Promise<void> {
    for (const { process } of this.peers) {
      await process.connected(2);
      const options = { bucket: 'seats', consistency: 'linearizable', limit: 1 };
      await eventually(`${process.name} reaches the leader`, () => process.value('keys', options));
    }
  }

  async findLeader(): Promise<ProxiedPeer> {
    const leader = await eventually('a peer is the leader', async () => {
      for (const peer of this.peers.filter(({ process }) => process.running)) {
        const { role } = (await peer.process.value('voters')) as { role: string };
        if (role === 'leader') return peer;
      }
      return undefined;
    });
    return leader as ProxiedPeer;
  }

  async close(): Promise<void> {
    await this.cluster.stop();
    const proxies = new Set(this.peers.flatMap(({ front, links }) => [front, ...links]));
    for (const proxy of proxies) await proxy.close();
  }
}
