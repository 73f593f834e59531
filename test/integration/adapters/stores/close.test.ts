import { afterEach, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { Database } from '../../../../src/index.ts';
import type { BucketSource } from '../../../../src/integrations/arguments.ts';
import { RateLimiter } from '../../../../src/integrations/rate-limit.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';

const HOUR_MS = 3_600_000;
const buckets = { default: { policy: 'counter' } } as const;
const fixture = new PeerFixture({ buckets });
afterEach(() => fixture.close());

async function holdCounts(source: BucketSource): Promise<void> {
  const limiter = new RateLimiter(source, {
    limit: 1000,
    windowMs: HOUR_MS,
    prefix: '',
    syncIntervalMs: HOUR_MS,
  });
  for (let i = 0; i < 10; i++) await limiter.consume('ada');
}

test.each<[string, (db: Database) => BucketSource]>([
  ['a client', (db) => db],
  ['its promise', (db) => Promise.resolve(db)],
  ['its bucket', (db) => db.bucket('default')],
  ['its session', (db) => db.session()],
])('close writes the counts that a rate limiter of %s holds', async (_, toSource) => {
  const peer = await fixture.openWith();
  const db = await connect(peer.url);
  await holdCounts(toSource(db));
  const before = await peer.get('ada');
  await db.close();
  expect(before).toBe(1);
  expect(await peer.get('ada')).toBe(10);
});

test('an embedded peer stores the held counts before it stops', async () => {
  const peer = await fixture.open('one');
  await holdCounts(peer);
  await peer.close();
  const restarted = await fixture.open('one');
  expect(await restarted.get('ada')).toBe(10);
});
