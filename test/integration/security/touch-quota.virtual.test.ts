import { afterEach, expect, test } from '@jest/globals';
import type { ConfigInput } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { type Ack, call, callForValue, connect } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LARGE = 'x'.repeat(10_000);
const MEMBERS = Array.from({ length: 20 }, (_, i) => String(i).padEnd(500, 'x'));
const LEADER = { buckets: { default: { policy: 'leader', voters: 1 } } } as const;

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

/** Returns the errors of 20 touches of `key` that reach the peer together with an earlier write. */
async function touchAfter(config: Partial<ConfigInput>, [event, ...args]: [string, ...unknown[]]) {
  const peer = await peers.open('a', { ...config, limits: { token: { bytesPerSecond: 20_000 } } });
  const { token } = await peer.createToken('site', { grants: ['read,write default:*'] });
  // A library client would wait for the write before it sends a `touch` of the same key.
  const socket = peers.track(await connect(peer.url, { auth: { token }, transports: ['polling'] }));
  await callForValue(socket, 'set', 'key', []);
  // While this request is in flight, the next calls gather in one request.
  socket.emit('whoami');
  const written = callForValue(socket, event, ...args);
  const touch = (i: number): Promise<Ack> => call(socket, 'touch', 'key', { ttlMs: 60_000 + i });
  const replies = await Promise.all(Array.from({ length: 20 }, (_, i) => touch(i)));
  await written;
  return replies.flatMap(({ error }) => (error ? [error.code] : []));
}

test.each<[string, Partial<ConfigInput>, [string, ...unknown[]]]>([
  ['set', {}, ['set', 'key', LARGE]],
  ['batch', {}, ['batch', [{ key: 'key', value: LARGE }]]],
  ['set in a leader bucket', LEADER, ['set', 'key', LARGE]],
  ['sadd in a leader bucket', LEADER, ['sadd', 'key', MEMBERS]],
  ['transaction', LEADER, ['txn', [{ key: 'key', value: LARGE }]]],
])('the byte quota stops the touches that follow a large %s', async (_name, config, write) => {
  expect(await touchAfter(config, write)).toContain('RATE_LIMITED');
});

test('a touch does not pay for the large write of another key', async () => {
  expect(await touchAfter({}, ['set', 'other', LARGE])).toEqual([]);
});
