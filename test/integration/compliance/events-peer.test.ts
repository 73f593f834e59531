import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConfigInput, Peer } from '../../../src/index.js';
import { isLong } from '../../tools/long.js';
import { describePolicies } from './events-policies.suite.js';
import { describeBadInput } from './events-bad-input.suite.js';
import { describeEvents, type EventsUnderTest } from './events.suite.js';

async function openPeer(config: Partial<ConfigInput> = {}): Promise<EventsUnderTest> {
  const dataDir = await mkdtemp(join(tmpdir(), 'rumeur-events-'));
  const peer = await Peer.open({ port: 0, dataDir, log: { level: 'silent' }, ...config });
  const stop = async (): Promise<void> => {
    await peer.close();
    await rm(dataDir, { recursive: true });
  };
  return { url: peer.url, stop };
}

describeEvents('a peer on disk', openPeer);
// Slow down tombstone GC, so that the tombstones of removed set members survive the whole test, even on a
// busy machine.
const SLOW_GC = { gossip: { durableWatermarkIntervalMs: 600_000 } };
describePolicies('a peer on disk', (config) => openPeer({ ...SLOW_GC, ...config }));
if (isLong) describePolicies('a peer in memory', (config) => openPeer({ storage: 'memory', ...config }));
describeBadInput('a peer on disk', openPeer);
