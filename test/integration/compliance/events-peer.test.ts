import type { ConfigInput } from '../../../src/index.ts';
import { isLong } from '../../tools/long.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { describePolicies } from './events-policies.suite.ts';
import { describeBadInput } from './events-bad-input.suite.ts';
import { describeEvents, type EventsUnderTest } from './events.suite.ts';

async function openPeer(config: Partial<ConfigInput> = {}): Promise<EventsUnderTest> {
  const fixture = new PeerFixture();
  const peer = await fixture.openWith({ dataDir: fixture.folder, ...config });
  const stop = (): Promise<void> => fixture.close();
  return { url: peer.url, stop };
}

describeEvents('a peer on disk', openPeer);
// Slow down tombstone GC, so that the tombstones of removed set members survive the whole test, even on a
// busy machine.
const SLOW_GC = { gossip: { durableWatermarkIntervalMs: 600_000 } };
describePolicies('a peer on disk', (config) => openPeer({ ...SLOW_GC, ...config }));
if (isLong) describePolicies('a peer in memory', (config) => openPeer({ storage: 'memory', ...config }));
describeBadInput('a peer on disk', openPeer);
