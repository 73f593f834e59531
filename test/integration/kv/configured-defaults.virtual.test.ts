/** The config fields `buckets.<name>.acks` and `buckets.<name>.consistency`. */
import { afterEach, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { parseConfig, toConfigInput } from '../../../src/config/config.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { http } from '../../tools/voters.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

/** Only a numeric quorum names the peers that have the write. */
async function countAcks(write: Promise<{ ackedBy?: readonly unknown[] }>): Promise<number | undefined> {
  return (await write).ackedBy?.length;
}

async function openPair(buckets: ConfigInput['buckets']): Promise<[configured: Peer, other: Peer]> {
  const other = await fixture.open('other', { labels: { role: 'holder' } });
  const configured = await fixture.open('configured', { peers: [other.url], buckets });
  await waitUntilLinked(configured, other);
  await eventually('the peers are in sync', async () => (await configured.checkSync()).inSync);
  return [configured, other];
}

test('`acks` applies to each interface of this peer, and to no other peer', async () => {
  const [configured, other] = await openPair({ default: { acks: 2 } });
  const client = fixture.track(await connect(configured.url));
  expect(await countAcks(configured.set('a', 1))).toBe(2);
  expect(await countAcks(client.set('a', 1))).toBe(2);
  const [, body] = await http('PUT', `${configured.url}/key/a`, { value: 1 });
  expect(body['ackedBy']).toHaveLength(2);
  expect(await countAcks(other.set('a', 1))).toBeUndefined();
});

test('a call outranks its handle, which outranks the config', async () => {
  const [configured] = await openPair({ default: { acks: 3 } });
  const handle = configured.bucket('default', { acks: 'visible' });
  await expect(configured.set('a', 1)).rejects.toMatchObject({ code: 'QUORUM_NOT_REACHED' });
  expect(await countAcks(handle.set('a', 1))).toBeUndefined();
  expect(await countAcks(handle.set('a', 1, { acks: 2 }))).toBe(2);
}, 30_000);

test('an entry with only these fields defines no bucket, and follows a call to its holder', async () => {
  const [configured, other] = await openPair({ placed: { acks: 2 }, sharded: { acks: 2 } });
  expect(Object.keys(await configured.buckets())).toEqual(['default']);
  await other.createBucket('placed', { policy: 'lww', on: ['role=holder'] });
  await other.createBucket('sharded', { policy: 'lww', shards: 2, replicas: 2 });
  await eventually('both peers hold the shards', async () => {
    return (await countAcks(configured.set('a', 1, { bucket: 'sharded' }))) === 2;
  });
  const forwarded = configured.set('a', 1, { bucket: 'placed' });
  await expect(forwarded).rejects.toMatchObject({ code: 'QUORUM_NOT_REACHED' });
}, 30_000);

test('`consistency` applies to reads, unless the call sets it', async () => {
  const [port = 0, absentPort = 0] = await findFreePorts(2);
  const buckets = {
    default: { policy: 'leader', voters: [port, absentPort], consistency: 'stale' },
  } as const;
  const peer = await fixture.open('voter', { port, buckets });
  expect(await peer.get('a')).toBeUndefined();
  await expect(peer.get('a', { consistency: 'linearizable' })).rejects.toMatchObject({ code: 'NOT_LEADER' });
}, 30_000);

test('a write with a condition accepts `stale`, and no other consistency', async () => {
  const peer = await fixture.openWith({ buckets: { hits: { policy: 'counter' }, tags: { policy: 'set' } } });
  const stale = { consistency: 'stale' } as const;
  await peer.set('a', 1, { ...stale, ifVersion: null });
  const second = peer.bucket('default', stale).set('a', 2, { ifVersion: null });
  await expect(second).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' });
  expect(await peer.incr('a', 1, { ...stale, bucket: 'hits' })).toMatchObject({ value: 1 });
  expect(await peer.bucket('tags', stale).sadd('a', 'x', stale)).toBe(1);
  const linearizable = peer.set('a', 3, { consistency: 'linearizable' as 'stale' });
  await expect(linearizable).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});

test('the fields stay out of the definitions, which an invitation passes on', () => {
  const buckets = { carts: { policy: 'siblings', acks: 1 }, later: { consistency: 'stale' } };
  const config = parseConfig({ port: 0, buckets });
  expect(config.buckets).toEqual({ default: { policy: 'lww' }, carts: { policy: 'siblings' } });
  expect(parseConfig(toConfigInput(config))).toEqual(config);
});

test.each([
  [{ acks: 0 }, /buckets\.default\.acks: found 0, expected a number from 1/],
  [{ acks: 'most' }, /buckets\.default\.acks: found "most"/],
  [{ consistency: 'linearizable' }, /buckets\.default\.consistency: .* only with the policy "leader"/],
])('refuses %j', (fields, message) => {
  expect(() => parseConfig({ port: 0, buckets: { default: fields } })).toThrow(message);
});
