import { expect, test } from '@jest/globals';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { callForValue, connect } from '../../tools/socket-client.ts';

// This file has no other test, so that the transaction is the first one of its modules.
test("a plain client's set does not overtake the first transaction of a peer", async () => {
  await using fixture = new PeerFixture();
  const peer = await fixture.open('one', { buckets: { default: { policy: 'leader', voters: 1 } } });
  await peer.set('key', 'initial');
  const socket = fixture.track(await connect(peer.url, { transports: ['polling'] }));
  await Promise.all([
    // While this request is in flight, the next calls gather in one request.
    callForValue(socket, 'whoami'),
    callForValue(socket, 'txn', [{ key: 'key', value: 'earlier' }]),
    callForValue(socket, 'set', 'key', 'later'),
  ]);
  expect(await peer.get('key', { consistency: 'linearizable' })).toBe('later');
});
