import { isDeepStrictEqual } from 'node:util';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

/** Two in-process peers, whose only link passes through a proxy. */
export interface ProxiedPair {
  readonly peers: readonly [Peer, Peer];
  readonly proxy: Proxy;
  /** Waits until each peer has received the earlier writes of the other peer to the bucket `default`. */
  sync(): Promise<void>;
  /** Closes the link, and waits until both peers have noticed. A condition in flight would fail. */
  split(): Promise<void>;
  close(): Promise<void>;
}

export async function openPair(buckets: ConfigInput['buckets'] = {}): Promise<ProxiedPair> {
  const gossip = { discovery: false, dialBackoffMs: [10, 100] } satisfies ConfigInput['gossip'];
  const fixture = new PeerFixture({ storage: 'memory', gossip, buckets });
  const first = await fixture.openWith();
  const proxy = fixture.track(await Proxy.to(first.port));
  const second = await fixture.openWith({ peers: [proxy.port] });
  const peers = [first, second] as const;
  const readVector = async (peer: Peer) => (await peer.status()).buckets['default']?.vector;
  return {
    peers,
    proxy,
    async sync() {
      await eventually('the peers have seen the same writes', async () => {
        const [firstVector, secondVector] = await Promise.all(peers.map(readVector));
        return isDeepStrictEqual({ ...firstVector }, { ...secondVector });
      });
    },
    async split() {
      proxy.partition();
      await eventually('the link has closed', async () => {
        const links = await Promise.all(peers.map((peer) => peer.getPeers()));
        return links.flat().every(({ state }) => state !== 'connected');
      });
    },
    close: () => fixture.close(),
  };
}
