/** A peer serves a token from its own vector, whatever has become of the peers that made the writes. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { parseDotWriterId } from '../../../src/model/vector/dot.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { buildFastDefaults, FAST_GOSSIP, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { declare, nameBuckets, readAll, waitForWrites, writeToAll } from './many-buckets.ts';
import { record, retryWhileBehind } from './peer-pair.ts';
import { setSessionWait } from '../../tools/set-session-wait.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

setSessionWait(1_000);

jest.setTimeout(90_000);
const names = nameBuckets(50);
const ones = names.map(() => 1);
const config = { gossip: { ...FAST_GOSSIP, discovery: false }, buckets: declare(names) };
const inMemory = { ...config, storage: 'memory' } as const;
let peers: PeerFixture;

beforeEach(() => {
  peers = new PeerFixture(buildFastDefaults());
});
afterEach(() => peers.close());

test('a token outlives a lost writer whose writes have replicated', async () => {
  const member = await peers.open('member', config);
  const writer = await peers.open('writer', inMemory);
  const token = await writeToAll(writer, names);
  expect(await getOutcomeCode(readAll(member, token, names))).toBe('SESSION_BEHIND');
  const proxy = await Proxy.to(member.port);
  await writer.addPeer(`127.0.0.1:${proxy.port}`);
  await waitForWrites(member, names);
  await proxy.close();
  await writer.close();
  expect(await readAll(member, token, names)).toEqual(ones);
});

test('a token outlives an evicted member whose writes have replicated', async () => {
  const member = await peers.open('member', config);
  const evicted = await peers.open('evicted', { peers: [member.url], ...config });
  await eventually('both are members', () => member.set('ready', true, { acks: 2 }));
  const token = await writeToAll(evicted, names);
  await waitForWrites(member, names);
  await evicted.close();
  await eventually('the peer is evicted', () =>
    member.removePeer(evicted.id, { evict: true }).then(() => true),
  );
  expect(await readAll(member, token, names)).toEqual(ones);
});

test('a token outlives a rolling restart of in-memory peers', async () => {
  const old = await peers.open('old', inMemory);
  const token = await writeToAll(old, names);
  const replacement = await peers.open('replacement', { peers: [old.url], ...inMemory });
  await replacement.whenReady();
  await old.close();
  expect(await readAll(replacement, token, names)).toEqual(ones);
});

test('a lost write of a reused writer id blocks only the sessions that have seen it', async () => {
  const member = await peers.open('member', config);
  const writer = await peers.open('writer', { peers: [member.url], ...config, temporary: true });
  const { version: first } = await writer.set('first', 1);
  const ofFirstHolder = await writeToAll(writer, names);
  await writer.close();
  const proxy = await Proxy.to(member.port);
  const borrower = await peers.open('borrower', { ...inMemory, peers: [proxy.port] });
  await borrower.whenReady();
  await waitForWrites(borrower, names);
  const { version: second } = await borrower.set('second', 1);
  expect(parseDotWriterId(second)).toBe(parseDotWriterId(first));
  await proxy.close();
  await borrower.set('k', 2, { bucket: names[0] });
  const ofRead = await record(borrower, (db) => db.get('k', { bucket: names[0] }));
  const ofScan = await record(borrower, (db) => db.keys({ bucket: names[0] }).toArray());
  await borrower.close();

  expect(await readAll(member, ofFirstHolder, names)).toEqual(ones);
  expect(await getOutcomeCode(readAll(member, ofRead, names))).toBe('SESSION_BEHIND');
  expect(await getOutcomeCode(readAll(member, ofScan, names))).toBe('SESSION_BEHIND');
});

test('a session reads its latest writes at every peer while the shards move', async () => {
  const first = await peers.open('first');
  await first.createBucket('events', { shards: 8, replicas: 1 });
  await waitForHolders(first, 'events', 1);
  const second = await peers.open('second', { peers: [first.url] });
  let token = 'new';
  let round = 0;
  const stale: string[] = [];
  await eventually('some shards have moved', async () => {
    round++;
    const [writer, reader] = round % 2 === 0 ? [first, second] : [second, first];
    const key = `key-${round % 16}`;
    const session = writer.session(token);
    const written = await session.set(key, round, { bucket: 'events' }).catch(() => undefined);
    if (!written) return false;
    token = session.sessionToken();
    const read = () => reader.session(token).get(key, { bucket: 'events' });
    // A holder may be unavailable for a moment, but must not return an older value.
    const value = await retryWhileBehind(read).catch(() => round);
    if (value !== round) stale.push(`${key} is ${JSON.stringify(value)} instead of ${round}`);
    const { placement } = await first.showBucket('events');
    const holders = placement.map(({ holders }) => holders.map(({ name }) => name).join());
    return round > 32 && holders.includes('second');
  });
  expect(stale).toEqual([]);
});
