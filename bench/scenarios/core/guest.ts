import { BenchCluster, STATE_TIMEOUT_MS } from '../../harness/bench-cluster.ts';
import { median } from '../../harness/stats.ts';
import { runInterleaved } from './scenario.ts';

const FEED_KEYS = { prefix: 'f', from: 0, count: 11 };
const FEED_SAMPLES = 5;

/** Measures what an embedded peer costs its application: the event loop delay of a join, and a small feed. */
export const guest = runInterleaved('guest', (options, { keys }) =>
  BenchCluster.with(options, 1, async (cluster) => {
    const load = { prefix: 'w', from: 0, count: keys };
    await cluster.at(0).call('load', load);
    await cluster.at(0).call('load', FEED_KEYS);
    const { peer } = await cluster.add({ beforeOpen: (joiner) => joiner.call('startLoopDelay') });
    await peer.call('waitForKeys', { keys: keys + FEED_KEYS.count, withinMs: STATE_TIMEOUT_MS });
    const delay = await peer.call('stopLoopDelay');
    await peer.call('verify', load);
    const firstFeed = await peer.call('readFeed', FEED_KEYS);
    const feeds: number[] = [];
    while (feeds.length < FEED_SAMPLES) feeds.push(await peer.call('readFeed', FEED_KEYS));
    return { delayP99: delay.p99Ms, delayMax: delay.maxMs, firstFeed, feed: median(feeds) };
  }),
);
