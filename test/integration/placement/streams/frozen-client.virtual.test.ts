import { test } from '@jest/globals';
import { EPHEMERAL } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { waitForHolders, withPeers } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test(
  'a non-holder detects an unresponsive client whose ephemeral keys were all forwarded',
  withPeers(async (fixture) => {
    const holder = await fixture.start('holder', undefined, { labels: { role: 'data' } });
    await holder.createBucket('orders', { on: ['role=data'] });
    const other = await fixture.start('other', holder);
    await waitForHolders(other, 'orders', ['holder']);
    const { db, proxy } = await fixture.connect(other);
    await eventually('the key is written', () => db.bucket('orders').set('presence', 1, EPHEMERAL));
    proxy.hold('both');
    await eventually(
      'the key is gone',
      async () => (await holder.bucket('orders').get('presence')) === undefined,
    );
  }),
);
