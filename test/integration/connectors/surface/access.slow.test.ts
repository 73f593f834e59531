import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.js';
import { eventually } from '../../../tools/eventually.js';
import { Cluster } from '../../../tools/test-peer.js';
import { findFreePorts } from '../../../tools/ports.js';
import { SecurePeers } from '../../../tools/secure-peers.js';

jest.setTimeout(90_000);
let peers: SecurePeers;
let cluster: Cluster;
beforeEach(() => {
  peers = new SecurePeers();
  cluster = new Cluster();
});
afterEach(() => Promise.all([peers.close(), cluster.stop()]));

test('only an admin token writes or locks in the state bucket, under any of its names', async () => {
  const peer = await peers.open('one');
  const { id } = await peer.createBucket('connectors', { policy: 'leader' });
  const open = async (grant: string) => {
    const { token } = await peer.createToken('t', { grants: [grant] });
    return connect(peer.url, { token });
  };
  const writer = await open('read,write *:*');
  const admin = await open('admin connectors:*');
  try {
    for (const bucket of ['connectors', `connectors@${id}`]) {
      const forbidden = { code: 'FORBIDDEN', message: expect.stringContaining('"admin"') };
      await expect(writer.set('k', 1, { bucket })).rejects.toMatchObject(forbidden);
      await expect(writer.batch([{ key: 'k', value: 1 }], { bucket })).rejects.toMatchObject(forbidden);
      await expect(writer.clear({ all: true, bucket })).rejects.toMatchObject(forbidden);
      await expect(writer.locks.request('k', { bucket }, () => 1)).rejects.toMatchObject(forbidden);
      await eventually('the admin writes', () => admin.set('k', 2, { bucket }));
      expect(await writer.get('k', { bucket })).toBe(2);
    }
  } finally {
    await Promise.all([writer.close(), admin.close()]);
  }
});

test('a peer with the role "member" does not run connectors', async () => {
  const hq = await peers.open('hq');
  const [port = 0] = await findFreePorts(1);
  const config = { port, security: { mode: 'required' } } as const;
  const joining = await cluster.start('shop', config);
  const { invitation } = await hq.invite({ role: 'member' });
  const joined = await joining.cli('join', invitation);
  expect(joined.code).toBe(0);
  await joining.kill('SIGTERM');
  const to = { type: 'module', module: './sink.mjs' } as const;
  const shop = await cluster.start('shop', {
    ...config,
    connectors: { out: { from: { bucket: 'default' }, to } },
  });
  await eventually('the peer logs the refusal', () => shop.log.includes('cannot run connectors'), {
    withinMs: 40_000,
  });
  expect(Object.keys(await hq.buckets())).not.toContain('connectors');
});

test('a peer with the role "member" neither holds nor changes the state bucket', async () => {
  const hq = await peers.open('hq');
  const shop = await peers.open('shop');
  const { invitation } = await hq.invite({ role: 'member' });
  await shop.join(invitation);
  await hq.createBucket('connectors', { policy: 'leader' });
  await hq.createBucket('shared');
  await hq.set('k', 1, { bucket: 'shared' });
  await eventually('the shop has the catalog', async () => (await shop.get('k', { bucket: 'shared' })) === 1);
  await eventually('the admin writes', () => hq.set('k', 1, { bucket: 'connectors' }));
  await expect(shop.set('k', 2, { bucket: 'connectors' })).rejects.toMatchObject({ code: 'FORBIDDEN' });
  const { placement } = await hq.showBucket('connectors');
  expect(placement[0]?.holders.map(({ id }) => id)).toEqual([hq.id]);
});
