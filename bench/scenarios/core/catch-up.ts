import { setTimeout as wait } from 'node:timers/promises';
import { type JoinedPeer, BenchCluster, STATE_TIMEOUT_MS } from '../../harness/bench-cluster.ts';
import type { KeyLoad } from '../../harness/peer-driver.ts';
import { CLUSTER_SIZE, runInterleaved, WARM_UP } from './scenario.ts';

/** How long to keep counting traffic that is still in flight after all keys have arrived. */
const SETTLE_MS = 500;
/** One key in a hundred is overwritten, so that the log has obsolete writes, as a real log does. */
const OVERWRITE_STEP = 100;
const MANY_WRITERS = 10;

/** Loads keys with the prefix `w` at the first peer, and returns the resident bytes per key of the second. */
export async function loadAndMeasureMemory(cluster: BenchCluster, keys: number): Promise<number> {
  const loadUpTo = async (from: number, end: number): Promise<number> => {
    await cluster.at(0).call('load', { prefix: 'w', from, count: end - from });
    await cluster.waitForKeys(end);
    await wait(SETTLE_MS);
    return cluster.at(1).call('memory');
  };
  const warm = Math.min(WARM_UP, Math.floor(keys / 2));
  const before = await loadUpTo(0, warm);
  const after = await loadUpTo(warm, keys);
  return (after - before) / (keys - warm);
}

/**
 * Measures three things: the memory per key on a replica, the time for a peer to catch up after missing
 * writes, and the time for an empty peer to join.
 */
export const catchUp = runInterleaved('catch-up', (options, { keys, missed }) =>
  BenchCluster.with(options, CLUSTER_SIZE, async (cluster) => {
    const writer = cluster.at(0);
    const replica = cluster.at(1);
    // Of all `keys`, the missed keys and one end marker are written later.
    const load = { prefix: 'w', from: 0, count: keys - missed - 1 };
    const memory = await loadAndMeasureMemory(cluster, load.count);
    await writer.call('load', { ...load, overwriteStep: OVERWRITE_STEP });
    // Overwrites do not change the key count, so one new key marks their end.
    await writer.call('load', { prefix: 'e', from: 0, count: 1 });
    await cluster.waitForKeys(keys - missed);
    const back = await cluster.disconnectDuring(async () => {
      await writer.call('load', { prefix: 'm', from: 0, count: missed });
      await replica.call('waitForKeys', { keys, withinMs: STATE_TIMEOUT_MS });
    });
    const rejoin = await measureCatchUp(back, keys, load);
    const join = await measureCatchUp(await cluster.add(), keys, load);
    return {
      memory,
      rejoin: rejoin.ms,
      // Adds the start of the process, which lasts from `launched` to `begin`.
      rejoinFromLaunch: rejoin.ms + back.begin - back.launched,
      rejoinBytes: rejoin.bytes,
      join: join.ms,
      joinBytes: join.bytes,
    };
  }),
);

/** Measures a join to three peers whose keys were written by ten peers at the same time. */
export const joinManyWriters = runInterleaved('join-ten-writers', (options, { keys }) =>
  BenchCluster.with(options, MANY_WRITERS, async (cluster) => {
    const count = Math.ceil(keys / MANY_WRITERS);
    // Each writer also adds one key that marks the end of its overwrites.
    const total = MANY_WRITERS * (count + 1);
    await Promise.all(
      cluster.peers.map(async (peer, i) => {
        const load = { prefix: 'w', from: i * count, count };
        await peer.call('load', load);
        await peer.call('load', { ...load, overwriteStep: OVERWRITE_STEP });
        await peer.call('load', { prefix: 'e', from: i, count: 1 });
      }),
    );
    await cluster.waitForKeys(total);
    await cluster.shrinkTo(CLUSTER_SIZE);
    await wait(SETTLE_MS);
    const lastLoad = { prefix: 'w', from: (MANY_WRITERS - 1) * count, count };
    // The default name would be that of a writer that has left, and the peer would reuse its data directory.
    const joined = await cluster.add({ name: 'joiner' });
    return { join: (await measureCatchUp(joined, total, lastLoad)).ms };
  }),
);

async function measureCatchUp(
  { peer, begin, bytesBefore }: JoinedPeer,
  keys: number,
  sampled: KeyLoad,
): Promise<{ ms: number; bytes: number }> {
  const end = await peer.call('waitForKeys', { keys, withinMs: STATE_TIMEOUT_MS });
  await wait(SETTLE_MS);
  const bytes = (await peer.call('usage')).wireBytes - bytesBefore;
  await peer.call('verify', { ...sampled, overwriteStep: OVERWRITE_STEP });
  return { ms: end - begin, bytes };
}
