import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { ConfigInput } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { FakeClock } from '../clock/fake-clock.ts';

export const VOTER_COUNT = 5;
const MAX_BACKOFF_MS = 500;
/** Short timeouts. They make links close during the longer partitions, and reopen quickly afterwards. */
const GOSSIP: ConfigInput['gossip'] = {
  discovery: false,
  pingMs: 1000,
  pingTimeoutMs: 3000,
  dialBackoffMs: [50, MAX_BACKOFF_MS],
};

export interface VoterProcess {
  readonly peer: TestPeer;
  /** Absent if the voter uses the real clock. */
  readonly clock: FakeClock | undefined;
  readonly port: number;
  /** The proxies through which this voter dials the other voters, keyed by the port of the target voter. */
  readonly proxies: ReadonlyMap<number, Proxy>;
}

export interface VoterOptions {
  /** Returns the buckets and other settings of the voter with this index. */
  readonly configure: (index: number) => Pick<ConfigInput, 'buckets' | 'labels' | 'leader'>;
  /** Whether each voter has a wall clock that can jump. This needs faketime. */
  readonly hasFakeClocks: boolean;
}

interface LoggedElection {
  readonly voter: VoterProcess;
  readonly bucket: string;
  readonly term: number;
}

/** Five real voters. Each has its own proxy to each other voter. */
export class VoterCluster {
  readonly cluster = new Cluster();
  readonly all: VoterProcess[] = [];
  readonly #options: VoterOptions;

  constructor(options: VoterOptions) {
    this.#options = options;
  }

  async open(): Promise<void> {
    const ports = await findFreePorts(VOTER_COUNT);
    for (const [i, port] of ports.entries()) {
      const proxies = new Map<number, Proxy>();
      for (const other of ports) {
        if (other !== port) proxies.set(other, await Proxy.to(other));
      }
      const peer = this.cluster.configure(`v${i}`, {
        port,
        // Voters also dial advertised addresses. Advertise a dead port, so that no link bypasses the proxies.
        advertise: `http://127.0.0.1:${i + 1}`,
        peers: [...proxies.values()].map((proxy) => proxy.port),
        gossip: GOSSIP,
        ...this.#options.configure(i),
      });
      const clock = this.#options.hasFakeClocks
        ? new FakeClock(join(this.cluster.folder, `v${i}.clock`))
        : undefined;
      if (clock) peer.env = clock.environment;
      this.all.push({ peer, clock, port, proxies });
    }
    await Promise.all(this.all.map((voter) => this.start(voter)));
    await this.waitUntilConnected();
  }

  async start({ peer, clock, port }: VoterProcess): Promise<void> {
    await peer.start();
    peer.url = `http://127.0.0.1:${port}`;
    clock?.watch(peer.pid);
  }

  /**
   * The elections in term order. They are parsed from the logs, which also works for paused or dead peers.
   */
  get elections(): LoggedElection[] {
    const elections: LoggedElection[] = [];
    for (const voter of this.all) {
      const lines = voter.peer.log.matchAll(/"elected".* bucket '(.+)' in term (\d+)"/g);
      for (const [, bucket = '', term] of lines) elections.push({ voter, bucket, term: Number(term) });
    }
    return elections.sort((a, b) => a.term - b.term);
  }

  /** Blocks the traffic from `senders` to `receivers`, regardless of which side opened the connection. */
  partition(
    senders: readonly VoterProcess[],
    receivers: readonly VoterProcess[],
    how: 'broken' | 'silent' | 'one-way' | 'reset',
  ): void {
    for (const from of senders) {
      for (const to of receivers) {
        const routes = [
          [from.proxies.get(to.port), 'towards'],
          [to.proxies.get(from.port), 'back'],
        ] as const;
        for (const [proxy, direction] of routes) {
          if (how === 'broken') proxy?.partition();
          else if (how === 'reset') proxy?.reset(direction);
          else if (how === 'silent') proxy?.hold('both');
          else proxy?.hold(direction);
        }
      }
    }
  }

  heal(): void {
    for (const { proxies } of this.all) {
      for (const proxy of proxies.values()) proxy.heal();
    }
  }

  async waitUntilConnected(): Promise<void> {
    for (const { peer } of this.all) await peer.connected(VOTER_COUNT - 1);
    for (const { peer } of this.all) {
      await eventually(`${peer.name} reads at the leader`, () =>
        peer.value('keys', { consistency: 'linearizable', limit: 1 }),
      );
    }
  }

  /**
   * Returns whether all links go through the proxies. It cuts every proxy, waits for several redials, and
   * checks that no peer is connected.
   */
  async usesOnlyProxies(): Promise<boolean> {
    this.partition(this.all, this.all, 'broken');
    await setTimeout(4 * MAX_BACKOFF_MS);
    const peerLists = await Promise.all(this.all.map(({ peer }) => peer.getPeers()));
    return peerLists.flat().every(({ state }) => state !== 'connected');
  }

  /** Stops the peers and proxies, but keeps the folder. */
  async close(): Promise<void> {
    for (const { peer, clock, proxies } of this.all) {
      await peer.kill();
      clock?.close();
      for (const proxy of proxies.values()) await proxy.close();
    }
  }
}
