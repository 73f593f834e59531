import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/client/connect.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { JWT_CLAIMS, JwtSigner } from '../../tools/jwt-signer.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { launchChromium } from './chromium.ts';
import { serveClient } from './serve-client.ts';

const TTL_MS = 3000;
const track = closeAfterEach();

test("a user cannot read another's keys, and a feed misses nothing across an expiry", async () => {
  const site = await serveClient();
  const cluster = new Cluster();
  track({ close: () => cluster.stop().finally(() => site.close()) });
  const signer = new JwtSigner();
  writeFileSync(join(cluster.folder, 'app.pub'), signer.pem);
  const jwt = { ...JWT_CLAIMS, keyFile: 'app.pub', grants: ['read,write default:{sub}/*'] };
  const peer = await cluster.start('a', { port: 0, allowedOrigins: [site.origin], security: { jwt } });
  // A client on the same machine needs no TLS.
  const url = peer.url.replace('https:', 'http:');
  const annElsewhere = track(await connect(url, { token: signer.sign('ann') }));
  const bob = track(await connect(url, { token: signer.sign('bob') }));
  await bob.set('bob/secret', 1);

  const browser = track(await launchChromium());
  const page = await browser.newPage();
  await page.route('**/token', (route) => route.fulfill({ body: signer.sign('ann', { ttlMs: TTL_MS }) }));
  await page.goto(site.origin);
  const refusals = await page.evaluate(`(async () => {
    const { connect } = await import('/connect.js');
    const token = () => fetch('/token').then((reply) => reply.text());
    const clients = [await connect('${url}', { token }), await connect({ endpoints: ['${url}'], token })];
    window.seen = [[], []];
    clients.forEach(async (db, index) => {
      for await (const { key } of db.changes({ prefix: 'ann/', since: 'start' })) {
        if (key) seen[index].push(key);
      }
    });
    const reads = clients.flatMap((db) => [db.get('bob/secret'), db.changes({ since: 'start' }).next()]);
    const codes = await Promise.all(reads.map((read) => read.catch(({ code }) => code)));
    const reply = await fetch('${url}/key/bob%2Fsecret', { headers: { authorization: 'Bearer ${signer.sign('ann')}' } });
    return [...codes, (await reply.json()).code];
  })()`);
  expect(refusals).toEqual(Array(5).fill('FORBIDDEN'));

  const written: string[] = [];
  const until = Date.now() + 2 * TTL_MS;
  while (Date.now() < until) {
    const key = `ann/${written.length}`;
    await annElsewhere.set(key, 1);
    written.push(key);
    await sleep(50);
  }
  await page.waitForFunction(`seen.every((keys) => keys.length >= ${written.length})`);
  for (const keys of await page.evaluate<string[][]>('seen')) {
    expect(keys.toSorted()).toEqual(written.toSorted());
  }
});
