import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
let hq: Peer;
let office: Peer;
let secret = '';

beforeAll(async () => {
  hq = await peers.open('hq', { labels: { role: 'hq' } });
  office = await peers.openInvited('office', hq);
  const created = await hq.createBucket('secret', { on: ['role=hq'] });
  secret = `secret@${created.id}`;
  await hq.bucket('secret').set('k', 'canary');
  await waitForHolders(office, 'secret', ['hq']);
});
afterAll(() => peers.close());

test('a peer forwards a call within the grants of its client', async () => {
  const { token } = await office.createToken('reader', { grants: ['read secret:k'] });
  await using client = await connect(office.url, { token });
  expect(await client.bucket('secret').get('k')).toBe('canary');
  await expect(client.bucket(secret).get('other')).rejects.toMatchObject({ code: 'FORBIDDEN' });
});
