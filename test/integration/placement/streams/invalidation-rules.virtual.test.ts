/** An invalidation reaches an older write in transit, whatever becomes of the invalidating peer. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import type { Database } from '../../../../src/index.ts';
import { readTableSize, waitForValue, withFixture } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

async function writeStaleValue(db: Database, bucket = 'default'): Promise<void> {
  await db.set('stale', 1, { bucket, tags: ['t'] });
  // Peers correct their clocks by a measured offset, which is inexact on a busy machine.
  const later = Date.now() + 500;
  await eventually('the clock advances', () => Date.now() > later);
}

test(
  'a rule survives a restart, spares later writes, and is hidden from readers',
  withFixture(async (fixture) => {
    const config = { dataDir: join(fixture.folder, 'peer') };
    const writer = await fixture.openPeer();
    await writeStaleValue(writer);
    const earlier = await fixture.openPeer(config);
    await earlier.invalidate({ tag: 't' });
    await earlier.set('fresh', 1, { tags: ['t'] });
    await earlier.close();
    const restarted = await fixture.openPeer(config);
    expect(await readTableSize(restarted, 'invalidation_rules_bytes')).toBeGreaterThan(0);
    expect(await readTableSize(restarted, 'idempotency_bytes')).toBe(0);
    await restarted.addPeer(writer.url);
    await waitForValue(writer, 'stale', undefined);
    expect(await restarted.keys().toArray()).toEqual(['fresh']);
  }),
);

test(
  'a rule moves with its bucket',
  withFixture(async (fixture) => {
    const configFor = (site: string) => ({ dataDir: join(fixture.folder, site), labels: { site } });
    const next = await fixture.openPeer(configFor('next'));
    const { peer: former } = await fixture.openBehindProxy(next, configFor('former'));
    const writer = await fixture.openPeer({ ...configFor('writer'), peers: [next.url, former.url] });
    const options = { bucket: 'cache' };
    await former.createBucket('cache', { on: ['site=former', 'site=writer'] });
    const waitForHolder = ({ id }: { id: string }) =>
      eventually('the copy serves', async () => {
        const { placement } = await former.showBucket('cache');
        const holders = placement[0]?.holders ?? [];
        return holders.some((holder) => holder.id === id && holder.state === 'serving');
      });
    await waitForHolder(writer);
    await writer.close();
    await former.close();
    await next.close();

    const alone = await fixture.openPeer(configFor('writer'));
    await writeStaleValue(alone, 'cache');
    await alone.close();

    const giver = await fixture.openPeer(configFor('former'));
    await giver.invalidate({ ...options, tag: 't' });
    await giver.set('fresh', 1, { ...options, tags: ['t'] });
    const taker = await fixture.openPeer({ ...configFor('next'), peers: [giver.url] });
    await giver.updateBucket('cache', { on: ['site=next', 'site=writer'] });
    await eventually(
      'the rule arrives',
      async () => (await readTableSize(taker, 'invalidation_rules_bytes')) > 0,
    );
    await giver.close();

    const returned = await fixture.openPeer({ ...configFor('writer'), peers: [taker.url] });
    await eventually('only the later write remains', async () => {
      const keys = await returned.keys(options).toArray();
      return keys.join() === 'fresh';
    });
  }),
);
