import { afterAll, expect, test } from '@jest/globals';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { RateLimiter } from '../../../../src/integrations/rate-limit.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';

const HOUR_MS = 3_600_000;
const fixture = new PeerFixture();
afterAll(() => fixture.close());

test('a million distinct keys take bounded memory', async () => {
  const peer = await fixture.openWith({ storage: 'memory', buckets: { counter: { policy: 'counter' } } });
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  const expiresAt = Date.now() + HOUR_MS;
  const incr = (_key: string, value = 1) => Promise.resolve({ value, expiresAt, version: '', timestamp: '' });
  const options = { limit: 100, windowMs: HOUR_MS };
  const limiter = new RateLimiter({ ...peer.bucket('counter'), incr }, options);
  collectGarbage();
  const before = process.memoryUsage().heapUsed;
  for (let user = 0; user < 1_000_000; user++) {
    await limiter.consume(`user${user}`);
    if (user % 4 === 0) await limiter.consume(`user${user}`);
  }
  collectGarbage();
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(20_000_000);
  // The last use also keeps the limiter alive until the measurement.
  expect(await limiter.consume('user0')).toMatchObject({ allowed: true });
}, 300_000);
