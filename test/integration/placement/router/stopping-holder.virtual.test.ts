import { expect, test } from '@jest/globals';
// Otherwise the holder would stop while the first call still waits for this module.
import '../../../../src/services/placement/forwarding/forwarder.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { Proxy } from '../../../tools/proxy.ts';
import { getOutcomeCode } from '../../../tools/voters.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { waitUntilLinked } from '../../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test.each([0, 1])(
  'a write that crosses the shutdown of its holder, after %i others, is applied once',
  async (earlierCalls) => {
    await using fixture = new PeerFixture({ gossip: { discovery: false } });
    const labels = { tier: 'data' };
    const holder = await fixture.open('holder', { labels });
    const proxy = fixture.track(await Proxy.to(holder.port));
    const front = await fixture.open('front', { peers: [proxy.port] });
    await waitUntilLinked(front, holder);
    await front.createBucket('hits', { policy: 'counter', on: ['tier=data'] });
    await waitForHolders(front, 'hits', 1);
    const hits = front.bucket('hits');
    if (earlierCalls > 0) await hits.incr('page');

    proxy.hold('towards');
    const outcome = getOutcomeCode(hits.incr('page', 1, { timeoutMs: 60_000 }));
    await holder.close();
    await fixture.open('holder', { labels, peers: [front.url] });
    expect(await outcome).toBe('done');
    expect(await hits.get('page')).toBe(earlierCalls + 1);
  },
  90_000,
);
