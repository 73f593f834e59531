/** Each age must be right at the first query, whatever the clock and the uptime of the observer. */
import { afterEach, expect, test } from '@jest/globals';
import { DAY_MS, HOUR_MS } from '../../../src/model/base/time-units.ts';
import type { Peer } from '../../../src/index.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const waitForState = (peer: Peer, name: string, ...states: string[]): Promise<boolean> =>
  eventually(
    `${name} is ${states.join(' or ')}`,
    async () => (await peer.getPeers()).some((row) => row.name === name && states.includes(row.state)),
    { withinMs: 60_000 },
  );

async function readUnresponsiveMs(observer: Peer, name: string): Promise<number | undefined> {
  const { peers } = await observer.clusterStatus();
  return peers.find((peer) => peer.name === name)?.unresponsiveMs;
}

test('a peer that started after an outage reports its whole length', async () => {
  let offsetMs = 0;
  const clock = (): number => Date.now() + offsetMs;
  const witness = await fixture.openWith({ storage: 'memory', name: 'witness' }, { clock });
  const gone = await fixture.open('gone', { peers: [witness.url] });
  await waitForState(witness, 'gone', 'connected');
  await gone.close();
  await waitForState(witness, 'gone', 'down');
  offsetMs = HOUR_MS;
  const observer = await fixture.openWith(
    { storage: 'memory', name: 'observer', peers: [witness.url] },
    { clock },
  );
  await waitForState(observer, 'witness', 'connected');
  expect(await readUnresponsiveMs(observer, 'gone')).toBeGreaterThanOrEqual(HOUR_MS);
}, 90_000);

const testWithSignals = process.platform === 'win32' ? test.skip : test;
testWithSignals(
  'the silence of a frozen peer starts before its link closes',
  async () => {
    const cluster = new Cluster();
    try {
      const observer = await fixture.open('observer', { cluster: TEST_CLUSTER });
      const frozen = await cluster.start('frozen', { port: 0, peers: [observer.url] });
      await waitForState(observer, 'frozen', 'connected');
      process.kill(frozen.pid as number, 'SIGSTOP');
      const frozenAt = Date.now();
      for (const state of ['suspect', 'down']) {
        await waitForState(observer, 'frozen', state);
        const elapsedMs = Date.now() - frozenAt;
        // The peer does not count its own pauses, which a busy machine causes.
        expect(await readUnresponsiveMs(observer, 'frozen')).toBeGreaterThan(0.8 * elapsedMs);
      }
      await frozen.kill();
    } finally {
      await cluster.stop();
    }
  },
  120_000,
);

testWithSignals(
  'a peer that wakes up does not shorten an outage that began while it was frozen',
  async () => {
    const cluster = new Cluster();
    try {
      const observer = await fixture.open('observer', { cluster: TEST_CLUSTER });
      const frozen = await cluster.start('frozen', { port: 0, peers: [observer.url] });
      const gone = await fixture.open('gone', { cluster: TEST_CLUSTER, peers: [observer.url, frozen.url] });
      await waitForState(gone, 'frozen', 'connected');
      await waitForState(gone, 'observer', 'connected');
      process.kill(frozen.pid as number, 'SIGSTOP');
      await gone.close();
      const readOutageMs = async (): Promise<number> => (await readUnresponsiveMs(observer, 'gone')) ?? 0;
      await eventually('the outage is long', async () => (await readOutageMs()) > 9_000, {
        withinMs: 60_000,
      });
      process.kill(frozen.pid as number, 'SIGCONT');
      await eventually('the woken peer has lost its link', async () => {
        const { peers } = await observer.clusterStatus();
        return peers.find(({ name }) => name === 'frozen')?.status?.links.length === 1;
      });
      expect(await readOutageMs()).toBeGreaterThan(9_000);
    } finally {
      await cluster.stop();
    }
  },
  120_000,
);

test('a holder that has said goodbye stays unreachable after the failure detector has forgotten it', async () => {
  const gossip = { pingMs: 100, pingTimeoutMs: 500 };
  const observer = await fixture.open('observer', { gossip, storage: 'disk' });
  const gone = await fixture.open('gone', { gossip, storage: 'disk', peers: [observer.url] });
  const findHolder = async () =>
    (await observer.showBucket('default')).placement[0]?.holders.find(({ name }) => name === 'gone');
  await eventually('it is a holder', async () => (await findHolder())?.state === 'serving');
  await gone.close();
  const readOutageMs = async (): Promise<number> => (await readUnresponsiveMs(observer, 'gone')) ?? 0;
  await eventually('the verdict has expired', async () => (await readOutageMs()) > 3_000);
  expect(await findHolder()).toMatchObject({ reachable: false });
}, 60_000);

test('the commands measure ages on the clock of the peer', async () => {
  const clock = (): number => Date.now() - 3 * DAY_MS;
  const peer = await fixture.openWith(
    { storage: 'memory', name: 'late', peers: ['dns:localhost:1'] },
    { clock },
  );
  await eventually('DNS has answered', async () => (await peer.status()).dns?.[0]?.resolvedAt);
  const status = await cli(['--url', peer.url, 'status']);
  expect(status.stdout).toMatch(/address(es)?, \d+ s ago/);

  const alone = await fixture.openWith({ storage: 'memory', name: 'alone' }, { clock });
  await alone.set('k', 1, { ttlMs: HOUR_MS });
  const explanation = await cli(['--url', alone.url, 'explain', 'k']);
  expect(explanation.stdout).toContain('  expires ');
}, 60_000);
