import { afterAll, expect, test } from '@jest/globals';
import type { Status } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Cluster } from '../../tools/test-peer.ts';

const PEERS = 6;
const LINKS = (PEERS * (PEERS - 1)) / 2;
const ROUNDS = 4;
const IDLE_MS = 1000;
/** For each link and second. */
const MAX_IDLE_BYTES = 200;

const cluster = new Cluster();
afterAll(() => cluster.stop());

/** Returns a function that reads how much a counter has grown since now, at all peers together. */
async function track(name: keyof Status['counters']): Promise<() => Promise<number>> {
  const sum = async (): Promise<number> => {
    const statuses = await Promise.all(cluster.peers.map((peer) => peer.status()));
    return statuses.reduce((total, { counters }) => total + Number(counters[name]), 0);
  };
  const start = await sum();
  return async () => (await sum()) - start;
}

test('peer processes with one seed each form a full mesh, push each write once, and then fall quiet', async () => {
  const ports = await findFreePorts(PEERS);
  for (const [index, port] of ports.entries()) {
    await cluster.start(`peer${index}`, { port, peers: ports.slice(0, index).slice(-1) });
  }
  for (const peer of cluster.peers) await peer.connected(PEERS - 1);
  await cluster.converged();

  const countPushes = await track('pushesReceived');
  const countDuplicates = await track('pushesDuplicate');
  for (let round = 0; round < ROUNDS; round++) {
    for (const peer of cluster.peers) await peer.set(peer.name, round);
  }
  await cluster.converged();
  expect(await countPushes()).toBe(ROUNDS * PEERS * (PEERS - 1));
  expect(await countDuplicates()).toBe(0);

  await eventually('the traffic is low', async () => {
    const countBytes = await track('bytesSent');
    await new Promise((resolve) => setTimeout(resolve, IDLE_MS));
    return (await countBytes()) / LINKS < MAX_IDLE_BYTES;
  });
}, 120_000);
