import { expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.js';
import type { Database } from '../../../src/index.js';
import { isLong } from '../../tools/long.js';
import { Proxy } from '../../tools/proxy.js';
import { PeerFixture } from '../../tools/peer-fixture.js';

const BYTES_PER_SECOND = 20_000;
/** Longer than the probes and the pings to an owner. In a long run, also longer than Engine.IO's heartbeat. */
const TRANSFER_SECONDS = isLong ? 50 : 6;
const PHOTO = 'x'.repeat(BYTES_PER_SECOND * TRANSFER_SECONDS);
const timeoutMs = 180_000;

const CLIENTS = {
  plain: ([url]: string[]) => connect(url as string, { timeoutMs }),
  // The second endpoint responds quickly, so the client does not blame the network for a silent one.
  cluster: (endpoints: string[]) => connect({ endpoints, discover: false, timeoutMs }),
};

async function startBehindThinLinks() {
  const fixture = new PeerFixture();
  const config = { storage: 'memory' } as const;
  const peer = await fixture.openWith(config);
  await peer.set('photo', PHOTO);
  const other = await fixture.openWith({ ...config, peers: [peer.url] });
  await other.whenReady();
  const proxies = await Promise.all([peer, other].map(({ port }) => Proxy.to(port, { noDelay: true })));
  for (const proxy of proxies) proxy.bytesPerSecond = BYTES_PER_SECOND;
  return {
    proxies,
    urls: proxies.map(({ port }) => `http://127.0.0.1:${port}`),
    [Symbol.asyncDispose]: async () => {
      for (const resource of [...proxies, other, fixture]) await resource.close();
    },
  };
}

const TRANSFERS = {
  download: async (db: Database) => expect(await db.get('photo')).toHaveLength(PHOTO.length),
  upload: (db: Database) => db.set('copy', PHOTO),
};

test.concurrent.each([
  ['plain', 'download'],
  ['plain', 'upload'],
  ['cluster', 'download'],
  ['cluster', 'upload'],
] as const)(
  'a %s client with an ephemeral key keeps its connection during a slow %s',
  async (client, transfer) => {
    await using site = await startBehindThinLinks();
    await using db = await CLIENTS[client](site.urls);
    await db.set('online', true, { ephemeral: true });
    await TRANSFERS[transfer](db);
    expect(Math.max(...site.proxies.map(({ connections }) => connections))).toBe(1);
    // The first attempt of a cluster client's write expires on its way.
    const bytes = site.proxies.reduce((sum, proxy) => sum + proxy.bytes, 0);
    expect(bytes).toBeLessThan(3 * PHOTO.length);
  },
  timeoutMs,
);
