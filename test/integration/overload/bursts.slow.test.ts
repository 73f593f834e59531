import { describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { connect } from '../../../src/client/connect.js';
import { type Database, openShared } from '../../../src/index.js';
import { closeAfterEach } from '../../tools/close-after-each.js';
import { EmbeddedPeers } from '../../tools/embedded-peers.js';
import { isLong } from '../../tools/long.js';

/** More than `limits.pendingWrites`. */
const CALLS = isLong ? 100_000 : 12_000;
const timeoutMs = 120_000;

const track = closeAfterEach();
const peers = new EmbeddedPeers();
const startPeer = () => peers.start('a');

const INTERFACES: Record<string, () => Promise<Database>> = {
  embedded: startPeer,
  remote: async () => connect((await startPeer()).url, { timeoutMs }),
  cluster: async () => connect({ endpoints: [(await startPeer()).url], timeoutMs }),
  shared: () =>
    openShared({ port: 0, dataDir: join(peers.folder, 'a'), log: { level: 'fatal' } }, { timeoutMs }),
};

const repeatAtOnce = <T>(length: number, call: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, index) => call(index)));

describe.each(Object.entries(INTERFACES))('the %s database', (_name, open) => {
  test(
    'completes a burst of writes, and one of large reads',
    async () => {
      const db = track(await open());
      await repeatAtOnce(CALLS, (index) => db.set(`key${index}`, index));
      expect(await db.get(`key${CALLS - 1}`)).toBe(CALLS - 1);
      const page = 'x'.repeat(50_000);
      await db.set('page', page);
      const pages = await repeatAtOnce(600, () => db.get('page'));
      expect(pages.every((value) => value === page)).toBe(true);
    },
    timeoutMs,
  );
});

test('an embedded peer stores the calls that still wait when it closes', async () => {
  const peer = await peers.start('a', { limits: { pendingWrites: 40 } });
  const writes = repeatAtOnce(100, (index) => peer.set(`key${index}`, index));
  await Promise.all([writes, peer.close()]);
  const reopened = await startPeer();
  expect(await reopened.get('key99')).toBe(99);
});

test('a process of openShared is not held to the watches of one client', async () => {
  const dataDir = join(peers.folder, 'a');
  const db = track(
    await openShared({ port: 0, dataDir, log: { level: 'fatal' }, limits: { watchesPerClient: 1 } }),
  );
  await expect(repeatAtOnce(3, (index) => db.subscribe(`room${index}`).ready)).resolves.toHaveLength(3);
});
