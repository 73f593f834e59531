/** The time targets and the limits of ephemeral keys. These tests need a quiet machine. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { EPHEMERAL, readTableSize, waitForValue, withFixture } from './fixture.ts';

async function measureMs(what: string, wait: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await wait();
  const ms = Math.round(performance.now() - start);
  process.stdout.write(`${what}: ${ms} ms\n`);
  return ms;
}

test.each([
  ['SIGKILL', 2_500],
  ['SIGSTOP', 5_000],
] as const)(
  'after %s, the keys of a host are gone at its neighbour within %i ms, and elsewhere within 5 s',
  (signal, maxMs) =>
    withFixture(async (fixture) => {
      const cluster = new Cluster();
      fixture.track({ close: () => cluster.stop() });
      const host = await cluster.start('host', { port: 0, gossip: { discovery: false } });
      const neighbour = await fixture.openPeer({ peers: [host.url], gossip: { dialBackoffMs: undefined } });
      const { peer: indirect } = await fixture.openBehindProxy(neighbour);
      await host.value('set', 'k', 1, EPHEMERAL);
      await waitForValue(indirect, 'k', 1);
      process.kill(host.pid as number, signal);
      const [near, far] = await Promise.all([
        measureMs(`${signal}, neighbour`, () => waitForValue(neighbour, 'k', undefined)),
        measureMs(`${signal}, two hops away`, () => waitForValue(indirect, 'k', undefined)),
      ]);
      await host.kill();
      expect(near).toBeLessThan(maxMs);
      expect(far).toBeLessThan(5_000);
    })(),
);

test(
  'the keys of an unresponsive client are gone within 5 s',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    const { db, proxy } = await fixture.connect(peer);
    await db.set('k', 1, EPHEMERAL);
    proxy.hold('both');
    const elapsedMs = await measureMs('client', () => waitForValue(peer, 'k', undefined));
    expect(elapsedMs).toBeLessThan(5_000);
  }),
);

test(
  'clients that write up to their limit and close leave no key behind, beyond the limit of their host',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer({ dataDir: join(fixture.folder, 'a') });
    for (let client = 0; client < 20; client++) {
      const db = await connect(peer.url);
      for (let i = 0; i < 10_000; i += 1_000) {
        await Promise.all(
          Array.from({ length: 1_000 }, (_, j) => db.set(`${client}/${i + j}`, 1, EPHEMERAL)),
        );
      }
      await expect(db.set('one more', 1, EPHEMERAL)).rejects.toMatchObject({ code: 'LIMIT_REACHED' });
      await db.close();
    }
    // The tombstones stay for an hour, so that an owner that reconnects can recreate its keys.
    await eventually('the keys are gone', async () => {
      const bucket = (await peer.status()).buckets['default'];
      return bucket?.keys === 0;
    });
    await eventually('no host is tracked', async () => (await readTableSize(peer, 'ephemeral_hosts')) === 0);
    expect(await readTableSize(peer, 'ephemeral_keys')).toBe(0);
  }),
  1_800_000,
);
