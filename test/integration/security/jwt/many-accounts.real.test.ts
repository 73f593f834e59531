import { afterAll, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../../../src/client/connect.ts';
import { getKeyFilePaths } from '../../../../src/security/key-files.ts';
import { closeAfterEach } from '../../../tools/close-after-each.ts';
import { Cluster } from '../../../tools/test-peer.ts';
import { JWT_CONFIG, signer } from './jwt-peers.ts';

const MAX_ACCOUNTS = 200;
const cluster = new Cluster();
const track = closeAfterEach();
afterAll(() => cluster.stop());

const listLongKeys = (prefix: string): [string, number][] =>
  Array.from({ length: 1000 }, (_, i) => [`${prefix}${i}`.padEnd(900, 'x'), 1]);

test('many accounts cannot fill the heap for the backend, and can still delete', async () => {
  writeFileSync(join(cluster.folder, 'app.pub'), signer.pem);
  const peer = cluster.configure('a', { port: 0, security: { jwt: { ...JWT_CONFIG, keyFile: 'app.pub' } } });
  peer.env = { NODE_OPTIONS: '--max-old-space-size=128' };
  await peer.start();
  // A client on the same machine needs no TLS.
  const open = async (token: string) => track(await connect(peer.url.replace('https:', 'http:'), { token }));
  const fill = async (): Promise<void> => {
    for (let account = 0; account < MAX_ACCOUNTS; account++) {
      const db = await open(signer.sign(`mal${account}`));
      await db.setMany(listLongKeys(`users/mal${account}/`));
    }
  };
  await expect(fill()).rejects.toMatchObject({ code: 'MEMORY_FULL' });

  const backend = await open(readFileSync(getKeyFilePaths(peer.dataDir).adminToken, 'utf8').trim());
  for (let round = 0; round < 5; round++) await backend.setMany(listLongKeys(`orders/${round}.`));
  const first = await open(signer.sign('mal0'));
  await first.batch(listLongKeys('users/mal0/').map(([key]) => ({ key, deleted: true })));
});
