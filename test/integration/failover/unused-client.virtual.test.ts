import { afterEach, expect, jest, test } from '@jest/globals';
import { LISTING_INTERVAL_MS } from '../../../src/client/client-limits.ts';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { PeerReporter } from '../../../src/services/status/peer-reporter.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);

const CONFIG = { storage: 'memory' } as const;
const WAIT = { withinMs: 60_000 };

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const report = jest.spyOn(PeerReporter.prototype, 'report');
/** Returns the times between the probes of a peer, in milliseconds. */
const listGaps = ({ id }: Peer): number[] => {
  const reports = report.mock.results.flatMap((result) => (result.type === 'return' ? result.value : []));
  const times = reports.filter((sent) => sent.id === id).map(({ clockMs }) => clockMs);
  return times.slice(1).map((time, i) => time - (times[i] as number));
};
const isLong = (gapMs = 0): boolean => gapMs > 0.9 * LISTING_INTERVAL_MS;

test('an unused client probes rarely, unless it has a stream, and until its next call', async () => {
  await using quietPeer = await fixture.openWith(CONFIG);
  await using watchedPeer = await fixture.openWith(CONFIG);
  await using watcher = await connect({ endpoints: [watchedPeer.url] });
  const change = watcher.watch().next();
  await using unused = await connect({ endpoints: [quietPeer.url] });

  await eventually('the probes are rare', () => listGaps(quietPeer).filter(isLong).length >= 2, WAIT);
  expect(listGaps(watchedPeer).filter(isLong)).toEqual([]);

  await unused.get('a');
  await eventually('the probes are frequent', () => !isLong(listGaps(quietPeer).at(-1)));
  await watchedPeer.set('a', 1);
  await change;
});

test('the first write of an unused client avoids a peer that has just frozen', async () => {
  await using frozenPeer = await fixture.openWith(CONFIG);
  await using healthyPeer = await fixture.openWith({ ...CONFIG, peers: [frozenPeer.url] });
  await healthyPeer.whenReady();
  const proxy = fixture.track(await Proxy.to(frozenPeer.port));
  const endpoints = [`http://127.0.0.1:${proxy.port}`, healthyPeer.url];
  await using db = await connect({ endpoints, discover: false, balance: 'round-robin' });
  await eventually('the probes are rare', () => isLong(listGaps(frozenPeer).at(-1)), WAIT);
  // The reply to that probe must reach the client before the peer freezes.
  await fetch(`http://127.0.0.1:${proxy.port}/livez`);

  proxy.hold('both');
  await Promise.all([db.set('a', 1), db.set('b', 2)]);
  proxy.heal();
  expect(await healthyPeer.getMany(['a', 'b'])).toEqual([1, 2]);
});
