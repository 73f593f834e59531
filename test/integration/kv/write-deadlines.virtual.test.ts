/** The waits inside a write spend from the deadline of its call. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { RumeurError } from '../../../src/index.ts';
import { LocalEngine } from '../../../src/runtime/local-engine.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const TIMEOUT_MS = 300;
const buckets = { carts: { policy: 'siblings' }, visits: { policy: 'counter' } } as const;
const fixture = new PeerFixture({ buckets });

afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

async function expectRefusalAtDeadline(call: Promise<unknown>): Promise<void> {
  const startedAt = performance.now();
  await expect(call).rejects.toMatchObject({ code: 'CATCHING_UP' });
  expect(performance.now() - startedAt).toBeCloseTo(TIMEOUT_MS, -2);
}

test('a write stops waiting for the versions of its context', async () => {
  const reader = await fixture.open('reader');
  const writer = await fixture.open('writer');
  await reader.bucket('carts').set('cart', 'milk');
  const { context } = await reader.bucket('carts').siblings('cart');
  await expectRefusalAtDeadline(
    writer.bucket('carts').set('cart', 'tea', { context, timeoutMs: TIMEOUT_MS }),
  );
});

test('an increment stops waiting for the writes of its earlier attempt', async () => {
  const peer = await fixture.open('peer');
  jest.spyOn(LocalEngine.prototype, 'write').mockRejectedValue(new RumeurError('CATCHING_UP', 'in transit'));
  const options = { idempotencyKey: 'once', timeoutMs: TIMEOUT_MS };
  await expectRefusalAtDeadline(peer.bucket('visits').incr('home', 1, options));
});
