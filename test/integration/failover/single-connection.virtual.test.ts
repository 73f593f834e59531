/** The client of a browser, which keeps one connection, against peer processes that fail. */
import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/client/connect-browser.ts';
import type { ClusterDatabase } from '../../../src/client/connect.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { eventually } from '../../tools/eventually.ts';
import { ProxiedCluster, type ProxiedPeer } from '../../tools/proxied-cluster.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new ProxiedCluster();
const track = closeAfterEach();
const SEATS = { bucket: 'seats' };

beforeAll(() => cluster.open(), 60_000);
afterAll(() => cluster.close());
beforeEach(() => cluster.heal(), 60_000);

/** Discovery is off, because a discovered address bypasses the proxy by which `findPeer` identifies a peer. */
const open = async (options?: { discover?: boolean; waitForReady?: boolean }): Promise<ClusterDatabase> =>
  track(await connect({ endpoints: cluster.endpoints, discover: false, timeoutMs: 20_000, ...options }));

const countDials = (): number => cluster.peers.reduce((sum, { front }) => sum + front.connections, 0);

/** Waits until the client has exactly one connection, and returns its peer. */
async function findPeer(db: ClusterDatabase): Promise<ProxiedPeer> {
  const findOnly = async (): Promise<ProxiedPeer | undefined> => {
    const used = (await db.endpoints()).filter(({ state }) => state !== 'idle');
    if (used.length !== 1 || used[0]?.state !== 'healthy') return undefined;
    return cluster.peers.find(({ url }) => url === used[0]?.url);
  };
  return (await eventually('one connection is left', findOnly, { withinMs: 15_000 })) as ProxiedPeer;
}

const FAULTS: Record<string, (peer: ProxiedPeer) => unknown> = {
  killed: (peer) => peer.process.kill(),
  stopped: (peer) => peer.process.kill('SIGTERM'),
  frozen: (peer) => cluster.signal(peer, 'SIGSTOP'),
  'cut off': (peer) => peer.links.forEach((link) => link.partition()),
};

test.each(Object.keys(FAULTS))(
  'writes and a view move on from a peer that is %s',
  async (fault) => {
    const db = await open();
    const view = db.view({ ...SEATS, prefix: fault });
    await view.ready;
    const peer = await findPeer(db);
    await FAULTS[fault]?.(peer);
    await db.incr(fault, 1, { ...SEATS, idempotencyKey: fault.replace(' ', '-') });
    await eventually('the view shows the write', () => view.get(fault) === 1, { withinMs: 15_000 });
    expect((await findPeer(db)).url).not.toBe(peer.url);
  },
  60_000,
);

test('an idle view leaves a peer that is cut off', async () => {
  const db = await open();
  const view = db.view({ prefix: 'idle' });
  await view.ready;
  const peer = await findPeer(db);
  FAULTS['cut off']?.(peer);
  await cluster.peers.find((other) => other !== peer)?.process.set('idle', 1);
  await eventually('the view shows the write', () => view.get('idle') === 1, { withinMs: 45_000 });
}, 60_000);

test('writes to a leader bucket through a follower need no second connection', async () => {
  const leader = await cluster.findLeader();
  leader.front.partition();
  const db = await open();
  leader.front.heal();
  const dials = countDials();
  for (let i = 0; i < 20; i++) await db.set('forwarded', i, SEATS);
  expect(countDials()).toBe(dials);
  expect((await findPeer(db)).url).not.toBe(leader.url);
}, 60_000);

test.each(['refuse', 'swallow'])(
  'connects if two of three endpoints %s connections',
  async (fault) => {
    for (const { front } of cluster.peers.slice(0, 2)) {
      if (fault === 'refuse') front.partition();
      else front.hold('both');
    }
    const db = await open({ waitForReady: false });
    await db.set('reachable', fault);
    expect((await findPeer(db)).url).toBe(cluster.endpoints[2]);
  },
  60_000,
);

test('backs off while all peers are gone, and finds the one that returns', async () => {
  const db = await open({ discover: true });
  const view = db.view({ prefix: 'offline' });
  await view.ready;
  await Promise.all(cluster.peers.map(({ process }) => process.kill()));
  await sleep(3000);
  const dials = countDials();
  await sleep(5000);
  // Each dial tries a WebSocket and then long polling, and they are at least a second apart.
  expect(countDials() - dials).toBeLessThanOrEqual(12);
  await cluster.start(cluster.peers[1] as ProxiedPeer);
  await eventually('the client has a peer', async () => (await db.endpoints())[1]?.state !== 'down', {
    withinMs: 20_000,
  });
}, 60_000);

test('a call that changes one peer reaches the first endpoint', async () => {
  const [first] = cluster.peers as [ProxiedPeer];
  first.front.partition();
  const db = await open();
  first.front.heal();
  await db.removePeer('127.0.0.1:9').catch(() => undefined);
  expect((await db.endpoints())[0]?.requests).toBe(1);
}, 60_000);
