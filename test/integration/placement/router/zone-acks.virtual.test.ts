import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new PeerFixture(buildFastDefaults());
let eu1: Peer;
let us: Peer;
let plain: Peer;

beforeAll(async () => {
  eu1 = await cluster.open('eu1', { labels: { zone: 'eu', tier: 'a' } });
  const eu2 = await cluster.open('eu2', { peers: [eu1.url], labels: { zone: 'eu', tier: 'a' } });
  plain = await cluster.open('plain', { peers: [eu1.url], labels: { tier: 'a' } });
  us = await cluster.open('us', { peers: [eu1.url], labels: { zone: 'us' } });
  await eu1.createBucket('local', { on: ['tier=a'] });
  for (const peer of [eu1, eu2, plain, us]) {
    await waitForHolders(peer, 'default', 4);
    await waitForHolders(peer, 'local', 3);
  }
});
afterAll(() => cluster.close());

test('a write waits for a holder in each of two zones', async () => {
  const { ackedBy = [] } = await plain.set('k', 1, { acks: 'zones:2', timeoutMs: 20_000 });
  expect(ackedBy.map(({ name }) => name)).toEqual(
    expect.arrayContaining(['us', expect.stringMatching(/^eu/)]),
  );
  const request = { method: 'PUT', body: 'text' };
  const response = await fetch(`${us.url}/key/k?acks=zones:2&timeoutMs=20000`, request);
  expect(response.status).toBe(200);
});

test('neither two holders of one zone, nor a holder without a zone, nor a forwarding peer make a second zone', async () => {
  await us.bucket('local').set('k', 1, { acks: 'all', timeoutMs: 20_000 });
  await expect(us.bucket('local').set('k', 2, { acks: 'zones:2', timeoutMs: 500 })).rejects.toMatchObject({
    code: 'QUORUM_NOT_REACHED',
    hint: expect.stringContaining('labels of the holders are: eu.'),
  });
});

test.each(['zones:0', 'zones:', 'zones:1.5', 'zones:100'])('rejects acks: %s', async (acks) => {
  await expect(eu1.set('k', 1, { acks: acks as never })).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});
