import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** How long the test counts connection attempts, in milliseconds. */
const WATCHED_MS = 2500;
/**
 * The most connection attempts that the test accepts. The default backoff starts at 0.2 s and doubles, with
 * jitter. Without backoff, a peer would dial hundreds of times.
 */
const MAX_DIALS = 10;
const LOG = { level: 'debug', format: 'json' } as const;

describe('a peer of another cluster', () => {
  const cluster = new Cluster();
  let ours: TestPeer;
  let theirs: TestPeer;

  beforeAll(async () => {
    ours = await cluster.start('ours', { port: 0, cluster: 'rumeur', log: LOG });
    theirs = await cluster.start('theirs', { port: 0, cluster: 'other', peers: [ours.url], log: LOG });
    await ours.value('addPeer', theirs.url);
    await Promise.all([ours.set('k', 'ours'), theirs.set('k', 'theirs')]);
    await eventually(
      'both peers log the mismatch',
      () => listMismatches(ours).length > 0 && listMismatches(theirs).length > 0,
    );
    await new Promise((resolve) => setTimeout(resolve, WATCHED_MS));
  });
  afterAll(() => cluster.stop());

  /** Returns the log lines about the cluster mismatch. */
  const listMismatches = ({ log }: TestPeer, level = ''): string[] =>
    log.split('\n').filter((line) => line.includes('"code":"CLUSTER_MISMATCH"') && line.includes(level));

  test('is rejected, and neither side replicates', async () => {
    for (const peer of [ours, theirs]) {
      expect(listMismatches(peer)[0]).toMatch(
        /the remote peer is in cluster '(rumeur|other)', but this peer is in '(rumeur|other)'/,
      );
      const states = (await peer.getPeers()).map(({ state }) => state);
      expect(states).toHaveLength(1);
      expect(states).not.toContain('connected');
      expect(await peer.get('k')).toBe(peer.name);
    }
  });

  test('is not dialled in a loop', () => {
    // Each peer dials the other, and a failed attempt may be logged at both ends. One peer's log can
    // therefore have four lines per round of attempts.
    for (const peer of [ours, theirs]) expect(listMismatches(peer).length).toBeLessThan(4 * MAX_DIALS);
  });

  test('causes one warning in each log', () => {
    const warningLevel = '"level":40';
    for (const peer of [ours, theirs]) expect(listMismatches(peer, warningLevel)).toHaveLength(1);
  });
});
