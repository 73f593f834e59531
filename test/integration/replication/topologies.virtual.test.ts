import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { sampleRows } from '../../tools/long.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Topologies of five peers. Item i of a topology lists the indexes of the peers that peer i dials. */
const TOPOLOGIES: Readonly<Record<string, readonly (readonly number[])[]>> = {
  'full mesh': [[], [0], [0, 1], [0, 1, 2], [0, 1, 2, 3]],
  line: [[], [0], [1], [2], [3]],
  ring: [[], [0], [1], [2], [3, 0]],
  star: [[], [0], [0], [0], [0]],
  triangle: [[], [0], [0, 1], [2], [3]],
};

interface LinkEnd {
  readonly from: string;
  readonly to: string;
  readonly pushesSent: number;
  readonly deltasSent: number;
}

describe('one write reaches all peers and crosses no link twice', () => {
  const cluster = new Cluster();
  const peers: TestPeer[] = [];
  beforeAll(async () => {
    const gossip = { discovery: false, antiEntropyMs: [50, 50] as [number, number] };
    for (const name of ['one', 'two', 'three', 'four', 'five']) {
      peers.push(await cluster.start(name, { port: 0, gossip }));
    }
  });
  afterAll(() => cluster.stop());

  test.each(sampleRows(Object.entries(TOPOLOGIES), 2))('%s of five peers', async (name, dials) => {
    await onEveryLink('addPeer', peers, dials);
    const degrees = countDegrees(dials);
    await Promise.all(peers.map((peer, i) => peer.connected(degrees[i] ?? 0)));
    // Let the peers converge before writing. Otherwise the initial sync on a new link could deliver the write
    // a second time.
    await cluster.converged();

    await peers[2]?.set('MonChamp', name);
    for (const peer of peers) {
      await eventually('the value has arrived', async () => (await peer.get('MonChamp')) === name);
    }
    await cluster.converged();

    const ends = await linkEnds(peers);
    expect(ends).toHaveLength(2 * dials.flat().length);
    for (const end of ends) expect(end.pushesSent).toBeLessThanOrEqual(1);
    const total = ends.reduce((sum, { pushesSent, deltasSent }) => sum + pushesSent + deltasSent, 0);
    expect(total).toBeGreaterThanOrEqual(4);

    await waitForTenRounds(peers);
    expect(await linkEnds(peers)).toEqual(ends);

    await onEveryLink('removePeer', peers, dials);
    await Promise.all(peers.map((peer) => peer.connected(0)));
  });
});

/** Adds or removes every link of a topology. The same five peers are reused for all topologies. */
async function onEveryLink(
  event: 'addPeer' | 'removePeer',
  peers: readonly TestPeer[],
  dials: readonly (readonly number[])[],
): Promise<void> {
  for (const [i, targets] of dials.entries()) {
    for (const target of targets) await peers[i]?.value(event, peers[target]?.url);
  }
}

function countDegrees(dials: readonly (readonly number[])[]): number[] {
  const degrees = dials.map((targets) => targets.length);
  for (const target of dials.flat()) degrees[target] = (degrees[target] ?? 0) + 1;
  return degrees;
}

/** Returns what each peer has sent over each of its links. */
async function linkEnds(peers: readonly TestPeer[]): Promise<LinkEnd[]> {
  const ends = await Promise.all(
    peers.map(async (peer) => {
      const { peers: others } = await peer.status();
      return others.flatMap(({ id, traffic }) =>
        traffic
          ? [{ from: peer.id, to: id, pushesSent: traffic.pushesSent, deltasSent: traffic.deltasSent }]
          : [],
      );
    }),
  );
  return ends.flat();
}

/** Waits until every link has had at least ten more anti-entropy rounds. */
async function waitForTenRounds(peers: readonly TestPeer[]): Promise<void> {
  const before = await Promise.all(peers.map((peer) => rounds(peer)));
  await eventually('ten further rounds on every link', async () => {
    const now = await Promise.all(peers.map((peer) => rounds(peer)));
    for (const [i, links] of now.entries()) {
      for (const [id, count] of links) {
        const countBefore = before[i]?.get(id) ?? 0;
        if (count < countBefore + 10) return false;
      }
    }
    return true;
  });
}

/** Returns the number of completed anti-entropy rounds on each link, keyed by the remote peer's id. */
async function rounds(peer: TestPeer): Promise<Map<string, number>> {
  const { peers } = await peer.status();
  const counts = new Map<string, number>();
  for (const { id, traffic } of peers) {
    if (traffic) counts.set(id, traffic.rounds);
  }
  return counts;
}
