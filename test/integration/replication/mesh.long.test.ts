import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Random } from '../../../src/model/base/random.js';
import { eventually } from '../../tools/eventually.js';
import type { TestPeer } from '../../tools/test-peer.js';
import { type Counts, countLinks, minus, sumCounts } from '../../torture/mesh/write-cost.js';
import { LogEvents } from '../../torture/mesh/log-events.js';
import { Mesh } from '../../torture/mesh/mesh.js';

/** A small cluster. `npm run torture -- mesh` runs a larger test with 20 peers. */
const PEERS = 6;
const ROUNDS = 4;
const IDLE_MS = 1000;
const MAX_IDLE_BYTES = 200;
/** The timeout is generous, because other tests may compete for the CPU. */
const WITHIN_MS = 30_000;
const TEST_MS = 90_000;

describe('peer processes that join one by one, each with a single seed', () => {
  let mesh: Mesh;

  beforeAll(async () => {
    mesh = await Mesh.open({ peers: PEERS, storage: 'disk', random: Random.fromNumber(1) });
    for (const peer of mesh.peers) await peer.start();
  }, TEST_MS);
  afterAll(() => mesh.close());

  const counts = async (): Promise<Counts> => {
    const statuses = await mesh.statuses();
    return sumCounts(statuses.map(({ counters }) => counters));
  };

  const writeAll = async (prefix: string, peers: readonly TestPeer[]): Promise<void> => {
    for (let round = 0; round < ROUNDS; round++) {
      for (const peer of peers) await peer.set(`${prefix} ${peer.name}`, round);
    }
  };

  test(
    'form a full mesh through gossip',
    async () => {
      await mesh.waitForMesh(WITHIN_MS);
    },
    TEST_MS,
  );

  test(
    'push each write to each peer exactly once, and send little traffic when idle',
    async () => {
      const before = await counts();
      await writeAll('once', mesh.peers);
      await mesh.waitForConvergence(WITHIN_MS);
      const written = await counts();
      const { writes = 0, pushesReceived, pushesDuplicate } = minus(written, before);
      expect(writes).toBe(ROUNDS * PEERS);
      expect({ pushesReceived, pushesDuplicate }).toEqual({
        pushesReceived: writes * (PEERS - 1),
        pushesDuplicate: 0,
      });

      // Poll, because traffic stays high for a while as the peers announce and compare the new writes.
      await eventually(
        'the traffic is low',
        async () => {
          const idle = await counts();
          const from = performance.now();
          await new Promise((resolve) => setTimeout(resolve, IDLE_MS));
          const { bytesSent = 0 } = minus(await counts(), idle);
          const seconds = (performance.now() - from) / 1000;
          const bytesPerSecondPerLink = bytesSent / seconds / countLinks(PEERS);
          return bytesPerSecondPerLink < MAX_IDLE_BYTES;
        },
        { withinMs: WITHIN_MS },
      );
    },
    TEST_MS,
  );

  test(
    're-form the mesh and converge after kill -9 of two peers under load',
    async () => {
      const events = new LogEvents(mesh.peers);
      const victims = mesh.peers.slice(1, 3);
      await Promise.all(victims.map((peer) => peer.kill('SIGKILL')));
      await writeAll('without them', mesh.running);
      await Promise.all(victims.map((peer) => peer.start()));
      await writeAll('with them', mesh.peers);
      await mesh.waitForConvergence(WITHIN_MS);
      await mesh.waitForMesh(WITHIN_MS);
      expect(await mesh.listReports(['suspect', 'down'])).toEqual([]);
      expect(LogEvents.findErrors(mesh.peers)).toEqual([]);
      // Each killed peer reconnects to every other peer, including the other killed peer.
      expect(events.counts()['connected']).toBeLessThanOrEqual(2 * countLinks(PEERS));
    },
    TEST_MS,
  );
});
