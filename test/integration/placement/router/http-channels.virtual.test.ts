import { expect, jest, test } from '@jest/globals';
import { OriginChannel } from '../../../../src/services/placement/forwarding/origin-channel.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test('the forwarded calls of one HTTP request share one channel to their holder', async () => {
  const cluster = new PeerFixture(buildFastDefaults());
  const call = jest.spyOn(OriginChannel.prototype, 'call');
  try {
    const holder = await cluster.open('holder', { labels: { role: 'data' } });
    await holder.createBucket('events', { on: ['role=data'], shards: 4, replicas: 1 });
    await holder.bucket('events').set('a', 1);
    const other = await cluster.open('other', { peers: [holder.url] });
    await waitForHolders(other, 'events', ['holder']);
    const response = await fetch(`${other.url}/keys?bucket=events`, {
      headers: { accept: 'application/x-ndjson' },
    });
    expect(await response.text()).toContain('"a"');
    expect(call.mock.calls.length).toBeGreaterThanOrEqual(4);
    const channelIds = call.mock.contexts.map((channel) => (channel as OriginChannel).id);
    expect(new Set(channelIds).size).toBe(1);
  } finally {
    call.mockRestore();
    await cluster.close();
  }
});
