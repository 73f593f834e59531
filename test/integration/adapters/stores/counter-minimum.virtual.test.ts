/** The options `min` and `clamp` of `incr`, on which refunds rely. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { http } from '../../../tools/voters.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  peer = await fixture.openWith({ storage: 'memory' });
});
afterAll(() => fixture.close());

describe.each(['counter', 'leader'] as const)('in a %s bucket', (policy) => {
  let bucket: ReturnType<Peer['bucket']>;
  beforeAll(async () => {
    await peer.createBucket(policy, { policy });
    bucket = peer.bucket(policy);
  });

  test('concurrent decrements stop at the minimum', async () => {
    await bucket.incr('a', 5);
    const results = await Promise.all(
      [-3, -3, -3].map((by) => bucket.incr('a', by, { min: 0, clamp: true })),
    );
    expect(results.map(({ value }) => value)).toEqual([2, 0, 0]);
  });

  test('a negative minimum works over HTTP', async () => {
    const [, body] = await http('POST', `${peer.url}/key/b/decr?bucket=${policy}&min=-2&clamp`, 5);
    expect(body).toMatchObject({ value: -2 });
  });

  test('a retry must have the same minimum', async () => {
    const send = (min: number) => bucket.incr('c', 1, { min, clamp: true, idempotencyKey: 'once' });
    await send(7);
    expect(await send(7)).toMatchObject({ value: 7 });
    await expect(send(8)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  });

  test('the minimum must be an integer', async () => {
    await expect(bucket.incr('d', 1, { min: 0.5 })).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  });
});
