import { join } from 'node:path';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { withTestCluster } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, type CliResult } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';

/** A tuple with one peer for each name, so that a test can destructure it. */
type PeerPerName<Names extends readonly string[]> = { [Index in keyof Names]: Peer };

/** Secure peers that keep their port and their config when they restart. */
export class RemovalCluster {
  readonly #peers = new PeerFixture(SECURE);
  readonly #configs = new Map<string, Partial<ConfigInput>>();

  async open(name: string, more: Partial<ConfigInput> = {}): Promise<Peer> {
    const [port = 0] = await findFreePorts(1);
    const gossip = { dialBackoffMs: [20, 200], durableWatermarkIntervalMs: 50, ...more.gossip } as const;
    const config = this.#configs.get(name) ?? { ...more, port, gossip };
    this.#configs.set(name, config);
    return this.#peers.open(name, config);
  }

  async invite(name: string, inviter: Peer, more: Partial<ConfigInput> = {}): Promise<Peer> {
    const peer = await this.open(name, more);
    const { invitation } = await inviter.invite();
    await peer.join(invitation);
    return peer;
  }

  /** Opens a full mesh of peers. Each has the label `name=<its name>`. */
  async openMesh<const N extends readonly string[]>(...names: N): Promise<PeerPerName<N>> {
    const all: Peer[] = [];
    for (const name of names) {
      const config = { labels: { name } };
      const [inviter] = all;
      const peer = inviter ? await this.invite(name, inviter, config) : await this.open(name, config);
      all.push(peer);
    }
    for (const peer of all) await waitForHolders(peer, 'default', all.length);
    await waitUntilLinked(...all);
    return all as PeerPerName<N>;
  }

  /** Runs a command with the admin token of a peer. */
  run({ name, port }: Peer, ...words: string[]): Promise<CliResult> {
    const config = withTestCluster({ name, port, dataDir: name, security: { mode: 'required' } });
    const configFile = this.#peers.write(`${name}.json`, JSON.stringify(config));
    return cli([configFile, ...words]);
  }

  getPath(file: string): string {
    return join(this.#peers.folder, file);
  }

  close(): Promise<void> {
    return this.#peers.close();
  }
}

/** Stops a peer, and waits until `witness` has no link to it. */
export async function stop(peer: Peer, witness: Peer): Promise<void> {
  const { id } = peer;
  await peer.close();
  await eventually('the link has closed', async () => {
    const rows = await witness.getPeers();
    return !rows.some((row) => row.id === id && row.direction !== null);
  });
}

export const waitForVoters = (peer: Peer, names: string): Promise<unknown> =>
  eventually(`the voters are ${names}`, async () => {
    const { voters, nextVoters } = await peer.voters({ bucket: 'locks' });
    const current = voters.map(({ name }) => name).sort();
    return !nextVoters && current.join() === names;
  });
