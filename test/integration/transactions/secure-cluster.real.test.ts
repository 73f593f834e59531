import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { eventually } from '../../tools/eventually.ts';
import { connect } from '../../tools/socket-client.ts';
import { commit, interceptCommands, LINEARIZABLE } from './steps.ts';

const peers = new PeerFixture(SECURE);
let hq: Peer;
let shop: Peer;
let token = '';

beforeAll(async () => {
  hq = await peers.open('hq', { labels: { role: 'hq' } });
  shop = await peers.open('shop');
  const { invitation } = await hq.invite({ labels: { shop: 'lyon' } });
  await shop.join(invitation);
  ({ token } = await hq.createToken('till', { grants: ['read,write *:*'] }));
  await hq.createBucket('ledger', { policy: 'leader', voters: 1, on: ['role=hq'] });
  for (const name of ['stock', 'till']) {
    await eventually('hq knows the shop', () =>
      hq.createBucket(name, { policy: 'leader', voters: 1, on: ['shop=lyon'] }),
    );
    for (const peer of [hq, shop]) await waitForHolders(peer, name, ['shop']);
  }
});
afterAll(() => peers.close());

async function write(peer: Peer, key: string, ...buckets: string[]): ReturnType<typeof commit> {
  const socket = await eventually('the token is known', () => connect(peer.url, { auth: { token } }));
  const items = buckets.map((bucket) => ({ bucket, key, value: 1 }));
  return commit(socket, items).finally(() => socket.close());
}

test('each peer commits across buckets with different holders', async () => {
  for (const peer of [hq, shop]) {
    expect((await write(peer, peer.name, 'stock', 'till', 'ledger')).value).toMatchObject({ ok: true });
    expect(await hq.bucket('till').get(peer.name, LINEARIZABLE)).toBe(1);
  }
});

test('a peer finishes a transaction in a bucket that has moved to it without the decider', async () => {
  await hq.createBucket('moved', { policy: 'leader', voters: 1, on: ['role=hq'] });
  interceptCommands((command) =>
    command.do === 'finish' ? Promise.reject(new RumeurError('OUTCOME_UNKNOWN', 'lost')) : undefined,
  );
  expect((await write(hq, 'pending', 'ledger', 'moved')).error).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  await hq.updateBucket('moved', { on: ['shop=lyon'] });
  await waitForHolders(hq, 'moved', ['shop']);
  jest.restoreAllMocks();
  const read = (): Promise<unknown> => shop.bucket('moved').get('pending', LINEARIZABLE);
  expect(await eventually('the key is unlocked', read)).toBe(1);
});

test('getOrSet fails for a refused lease only if it has a value to store', async () => {
  interceptCommands((command) =>
    command.do === 'write' ? Promise.reject(new RumeurError('FORBIDDEN', 'refused')) : undefined,
  );
  const ledger = hq.bucket('ledger');
  try {
    await expect(ledger.getOrSet('missing', () => undefined)).resolves.toBeUndefined();
    await expect(ledger.getOrSet('missing', () => 1)).rejects.toMatchObject({ code: 'FORBIDDEN' });
  } finally {
    jest.restoreAllMocks();
  }
});
