import type { ConfigInput, Peer } from '../../src/index.ts';
import { eventually } from './eventually.ts';
import type { PeerFixture } from './peer-fixture.ts';
import { findFreePorts } from './ports.ts';
import { Proxy } from './proxy.ts';

export interface DelayedMesh {
  readonly peers: readonly Peer[];
  /** Returns the proxies of all links of a peer. */
  readonly listLinks: (peer: Peer) => Proxy[];
}

/** Opens one peer for each config, named `peer1` and so on. Each pair of them links only through one proxy. */
export async function openDelayedMesh(
  fixture: PeerFixture,
  configs: readonly Partial<ConfigInput>[],
): Promise<DelayedMesh> {
  const ports = await findFreePorts(configs.length);
  const links = configs.map((): Proxy[] => []);
  const peers: Peer[] = [];
  for (const [i, config] of configs.entries()) {
    const proxies = await Promise.all(ports.slice(0, i).map((port) => Proxy.to(port)));
    for (const [j, proxy] of proxies.entries()) {
      fixture.track(proxy);
      links[i]?.push(proxy);
      links[j]?.push(proxy);
    }
    const peer = await fixture.open(`peer${i + 1}`, {
      port: ports[i] as number,
      // Peers also dial advertised addresses. With a dead port, no link bypasses its proxy.
      advertise: `http://127.0.0.1:${i + 1}`,
      peers: proxies.map(({ port }) => port),
      gossip: { discovery: false, dialBackoffMs: [50, 500] },
      ...config,
    });
    peers.push(peer);
  }
  for (const peer of peers) {
    await peer.whenReady();
    await eventually('the peers are in sync', async () => (await peer.checkSync()).inSync);
  }
  return { peers, listLinks: (peer) => links[peers.indexOf(peer)] ?? [] };
}

/** Returns the address for clients, because the `url` of these peers is a dead port. */
export const getUrl = ({ port }: Peer): string => `http://127.0.0.1:${port}`;
