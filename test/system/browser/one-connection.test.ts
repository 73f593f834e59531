import { expect, test } from '@jest/globals';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { eventually } from '../../tools/eventually.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { launchChromium } from './chromium.ts';
import { serveClient } from './serve-client.ts';

const track = closeAfterEach();

test('a page with three endpoints holds one connection, before and after a failover', async () => {
  const site = await serveClient();
  const cluster = new Cluster();
  track({ close: () => cluster.stop().finally(() => site.close()) });
  const config = { port: 0, allowedOrigins: [site.origin] };
  const first = await cluster.start('a', config);
  const others = ['b', 'c'].map((name) => cluster.start(name, { ...config, peers: [first.url] }));
  const peers = [first, ...(await Promise.all(others))];
  for (const peer of peers) await peer.connected(2);

  const browser = track(await launchChromium());
  const page = await browser.newPage();
  const openPorts = new Set<string>();
  let dials = 0;
  page.on('websocket', (socket) => {
    const { port } = new URL(socket.url());
    dials++;
    openPorts.add(port);
    socket.on('close', () => openPorts.delete(port));
  });
  await page.goto(site.origin);
  await page.evaluate(`(async () => {
    const { connect } = await import('/connect.js');
    window.db = await connect({ endpoints: ${JSON.stringify(peers.map(({ url }) => url))} });
    window.view = db.view();
    await view.ready;
    await db.set('before', 1);
  })()`);
  await page.waitForFunction(`view.get('before') === 1`);
  expect(dials).toBe(1);

  await cluster.converged();
  const used = peers.find(({ url }) => openPorts.has(new URL(url).port));
  await used?.kill();
  await peers.find((peer) => peer !== used)?.set('after', 2);
  await page.waitForFunction(`view.get('after') === 2`);
  await eventually('one connection is left', () => openPorts.size === 1);
}, 60_000);
