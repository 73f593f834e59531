import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { ConfigInput } from '../../../src/index.js';
import type { Cut } from '../../e2e/chaos/network.js';
import { eventually } from '../../tools/eventually.js';
import { Cluster, type PeerProcess } from '../../tools/peer-process.js';
import { findFreePorts } from '../../tools/ports.js';
import { Proxy } from '../../tools/proxy.js';
import { FakeClock } from '../clock/fake-clock.js';

const COUNT = 5;
const LONGEST_BACKOFF_MS = 500;
/** Links end within the longer cuts, and are soon back. */
const GOSSIP: ConfigInput['gossip'] = {
  discovery: false,
  pingMs: 1000,
  pingTimeoutMs: 3000,
  dialBackoffMs: [50, LONGEST_BACKOFF_MS],
  dialTimeoutMs: 1500,
};

export interface Voter {
  readonly peer: PeerProcess;
  readonly clock: FakeClock;
  readonly port: number;
  /** Through which it dials the others, by their ports. */
  readonly ways: ReadonlyMap<number, Proxy>;
}

/** Five real voters, each with a clock of its own and a proxy of its own to each other one. */
export class Voters {
  readonly cluster = new Cluster();
  readonly all: Voter[] = [];

  async open(): Promise<void> {
    const ports = await findFreePorts(COUNT);
    for (const [i, port] of ports.entries()) {
      const ways = new Map<number, Proxy>();
      for (const other of ports) if (other !== port) ways.set(other, await Proxy.to(other));
      const peer = this.cluster.configure(`v${i}`, {
        port,
        // Voters dial what the others advertise too: that must lead nowhere, or it would lead around the proxies.
        advertise: `http://127.0.0.1:${i + 1}`,
        peers: [...ways.values()].map((way) => way.port),
        buckets: { default: { policy: 'leader', forward: i < COUNT - 1 } },
        gossip: GOSSIP,
      });
      const clock = new FakeClock(join(this.cluster.folder, `v${i}.clock`));
      peer.env = clock.environment;
      this.all.push({ peer, clock, port, ways });
    }
    await Promise.all(this.all.map((voter) => this.start(voter)));
    await this.untilWhole();
  }

  async start({ peer, clock, port }: Voter): Promise<void> {
    await peer.start();
    peer.url = `http://127.0.0.1:${port}`;
    clock.watch(peer.pid);
  }

  /** In the order of their terms. From the logs, which a stopped or dead peer has too. */
  get elections(): { readonly voter: Voter; readonly term: number }[] {
    return this.all
      .flatMap((voter) =>
        [...voter.peer.log.matchAll(/"elected".* in term (\d+)"/g)].map(([, term]) => ({
          voter,
          term: Number(term),
        })),
      )
      .sort((a, b) => a.term - b.term);
  }

  /** Whichever of two has dialled. */
  cut(senders: readonly Voter[], receivers: readonly Voter[], how: Cut | 'reset'): void {
    for (const from of senders)
      for (const to of receivers)
        for (const [proxy, way] of [
          [from.ways.get(to.port), 'towards'],
          [to.ways.get(from.port), 'back'],
        ] as const)
          if (how === 'broken') proxy?.cut();
          else if (how === 'reset') proxy?.reset(way);
          else proxy?.hold(how === 'silent' ? 'both' : way);
  }

  heal(): void {
    for (const { ways } of this.all) for (const proxy of ways.values()) proxy.heal();
  }

  async untilWhole(): Promise<void> {
    for (const { peer } of this.all) await peer.connected(COUNT - 1);
    for (const { peer } of this.all)
      await eventually(`${peer.name} reads at the leader`, () =>
        peer.value('keys', { consistency: 'linearizable', limit: 1 }),
      );
  }

  /** The control: with all proxies cut there is no link, also after each has had the time to dial again and again. */
  async isTight(): Promise<boolean> {
    this.cut(this.all, this.all, 'broken');
    await setTimeout(4 * LONGEST_BACKOFF_MS);
    const known = await Promise.all(this.all.map(({ peer }) => peer.getPeers()));
    return known.flat().every(({ state }) => state !== 'connected');
  }

  /** Leaves the folder. */
  async close(): Promise<void> {
    for (const { peer, clock, ways } of this.all) {
      await peer.kill();
      clock.close();
      for (const proxy of ways.values()) await proxy.close();
    }
  }
}
