import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { isLong } from '../../tools/long.ts';
import { createRandom } from '../../tools/seeds.ts';
import { Cluster } from '../../tools/test-peer.ts';

const KILLS = isLong ? 200 : 3;
const SELLERS = 4;
const MAX_KILL_DELAY_MS = 40;
const buckets = { stock: { policy: 'counter' }, points: { policy: 'counter' } } as const;

const cluster = new Cluster();
afterAll(() => cluster.stop());

/** Each seller has its own counters, so that the commits of several overlap. */
async function readBooks(db: Database): Promise<{ orders: number; stock: number; points: number }> {
  const consistency = 'stale';
  const sum = async (bucket: string): Promise<number> => {
    const rows = await db.entries<number>({ bucket, consistency }).toArray();
    return rows.reduce((total, { value }) => total + Math.abs(value), 0);
  };
  return { orders: await db.count({ consistency }), stock: await sum('stock'), points: await sum('points') };
}

test(
  `${KILLS} kills of a selling till leave orders, stock and points equal, at the till and at the office`,
  async () => {
    const random = createRandom();
    const office = await cluster.start('office', { port: 0, buckets });
    const till = cluster.configure('till', { port: 0, peers: [office.url], buckets });
    await using officeDb = await connect(office.url);
    let started = 0;
    let acknowledged = 0;
    for (let kills = 0; ; kills++) {
      await till.start();
      await using db = await connect(till.url, { failFast: true });
      const books = await readBooks(db);
      const { orders } = books;
      expect(books).toEqual({ orders, stock: orders, points: orders });
      expect(orders).toBeGreaterThanOrEqual(acknowledged);
      // Half of the kills hit a till that is still sending its earlier sales.
      if (kills === KILLS || random.integer(0, 1) === 0) {
        await eventuallyPasses('the office has the same books', async () => {
          expect(await readBooks(officeDb)).toEqual(books);
        });
      }
      if (kills === KILLS) break;
      const firstSale = Promise.withResolvers<unknown>();
      const sell = async (seller: number): Promise<never> => {
        for (;;) {
          const sale = db.atomic().set(`order${started++}`, { seller });
          sale
            .incr(`product${seller}`, -1, { bucket: 'stock' })
            .incr(`card${seller}`, 1, { bucket: 'points' });
          await sale.commit({ acks: seller % 2 === 0 ? 1 : undefined });
          acknowledged++;
          firstSale.resolve(seller);
        }
      };
      const selling = Promise.allSettled(Array.from({ length: SELLERS }, (_, seller) => sell(seller)));
      await firstSale.promise;
      await sleep(random.integer(0, MAX_KILL_DELAY_MS));
      await till.kill();
      await selling;
    }
  },
  60_000 + KILLS * 15_000,
);
