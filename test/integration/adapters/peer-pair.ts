import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type ConfigInput, Peer } from '../../../src/index.js';
import { eventually } from '../../tools/eventually.js';
import { Proxy } from '../../tools/proxy.js';

/** Two in-process peers, whose only link passes through a proxy. */
export interface ProxiedPair {
  readonly peers: readonly [Peer, Peer];
  readonly proxy: Proxy;
  /** Waits until each peer has received the earlier writes of the other peer to the bucket `default`. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** @param directory where the peers store their data. Default: in memory */
export async function openPair(
  buckets: ConfigInput['buckets'] = {},
  directory?: string,
): Promise<ProxiedPair> {
  const gossip = { discovery: false, dialBackoffMs: [10, 100] } satisfies ConfigInput['gossip'];
  const config = { port: 0, log: { level: 'silent' }, gossip, buckets } as const;
  const storeAs = (name: string) =>
    directory === undefined ? ({ storage: 'memory' } as const) : { dataDir: join(directory, name) };
  const first = await Peer.open({ ...config, ...storeAs('first') });
  const proxy = await Proxy.to(first.port);
  const second = await Peer.open({ ...config, ...storeAs('second'), peers: [proxy.port] });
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
    async close() {
      await proxy.close();
      await Promise.all(peers.map((peer) => peer.close()));
    },
  };
}
