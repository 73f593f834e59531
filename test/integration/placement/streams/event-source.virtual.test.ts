import { afterEach, expect, test } from '@jest/globals';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(buildFastDefaults());
afterEach(() => peers.close());

test('an EventSource that reconnects while no holder runs receives status 200', async () => {
  const gateway = await peers.open('gateway');
  const holder = await peers.open('holder', { peers: [gateway.url], labels: { role: 'store' } });
  await holder.createBucket('orders', { on: ['role=store'] });
  await waitForHolders(gateway, 'orders', ['holder']);
  let cursor = '';
  for await (const item of gateway.changes({ bucket: 'orders', since: 'start' })) {
    cursor = item.cursor ?? '';
    break;
  }
  await holder.close();
  const headers = { accept: 'text/event-stream', 'last-event-id': cursor };
  const response = await fetch(`${gateway.url}/changes?bucket=orders`, { headers });
  expect(response.status).toBe(200);
  expect(await response.text()).toContain('BUCKET_UNAVAILABLE');
}, 90_000);
