import { afterEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);
const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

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
