import { afterEach, expect, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { Cluster } from '../../../tools/test-peer.ts';
import { expectAccessible, inBrowser } from './visit.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const testWithSignals = process.platform === 'win32' ? test.skip : test;

inBrowser('the console of a cluster with a faulty peer', (visit) => {
  test('lists the keys of the reachable shards, and says what an eviction loses', async () => {
    const here = await fixture.open('here');
    const gone = await fixture.open('gone', { peers: [here.url] });
    await gone.whenSynced();
    await here.createBucket('events', { shards: 16, replicas: 1 });
    const keys = Array.from({ length: 20 }, (_, i) => `k${10 + i}`);
    const kept: string[] = [];
    const { placement } = await eventually('each shard has only its assigned copy', async () => {
      const details = await here.showBucket('events');
      const copies = details.placement.flatMap(({ holders }) => holders);
      return copies.every(({ assigned, state }) => assigned && state === 'serving') && details;
    });
    const lost = placement.filter(({ holders }) => holders[0]?.name === 'gone').map(({ shard }) => shard);
    for (const key of keys) {
      await here.set(key, 1, { bucket: 'events' });
      const { shard = null } = await here.explain(key, { bucket: 'events' });
      if (!lost.includes(shard)) kept.push(key);
    }
    await gone.close();

    const page = await visit(`${here.url}/#/data/events`);
    await page.getByText('This list lacks the keys of').waitFor();
    await page.locator('td a').first().waitFor();
    expect(await page.locator('td a').allTextContents()).toEqual(kept);
    expect(await page.getByRole('alert').count()).toBe(0);
    await expectAccessible(page);

    await page.goto(`${here.url}/#/network?peer=gone`);
    await page.getByRole('button', { name: 'Evict…' }).click();
    await page.getByText(`gone has the only copy of ${lost.length} of the 16 shards of events`).waitFor();
    await page.getByRole('button', { name: 'Keep waiting' }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  }, 90_000);

  testWithSignals(
    'names a peer that keeps pausing, as doctor does',
    async () => {
      const cluster = new Cluster();
      let pausing: Promise<void> | undefined;
      const done = new AbortController();
      try {
        const [port = 0, otherPort = 0] = await findFreePorts(2);
        const steady = await cluster.start('steady', { port });
        const { pid } = await cluster.start('starved', { port: otherPort, peers: [port] });
        await cluster.converged();
        pausing = (async () => {
          while (!done.signal.aborted) {
            process.kill(pid as number, 'SIGSTOP');
            await sleep(600);
            process.kill(pid as number, 'SIGCONT');
            await sleep(300);
          }
        })();
        const page = await visit(steady.url);
        await page.getByRole('button', { name: 'starved keeps pausing' }).waitFor();
        await eventually('doctor names the peer', async () => {
          const { stdout } = await steady.cli('doctor');
          // A pause in the middle of a task counts as a block of the event loop.
          return /starved keeps pausing|event loop of starved is blocked/.test(stdout);
        });
      } finally {
        done.abort();
        await pausing;
        await cluster.stop();
      }
    },
    90_000,
  );
});
