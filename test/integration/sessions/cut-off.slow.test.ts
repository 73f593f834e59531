import { afterEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.js';
import type { Database, Peer } from '../../../src/index.js';
import { isPruned, listWitnesses, parseSession } from '../../../src/model/base/session-token.js';
import { parseDotWriterId } from '../../../src/model/vector/dot.js';
import { TestCluster } from '../placement/router/cluster.js';
import { cli } from '../../tools/test-peer.js';
import { eventually } from '../../tools/eventually.js';
import { Proxy } from '../../tools/proxy.js';
import { getOutcomeCode } from '../../tools/voters.js';
import { declare, nameBuckets, read, writeAndPrune, writeToAll } from './long-tokens.js';
import { hasCoarseWriters, record, retryWhileBehind } from './peer-pair.js';

jest.setTimeout(120_000);
const gossip = { discovery: false };
let peers = new TestCluster();

afterEach(async () => {
  await peers.close();
  peers = new TestCluster();
});

async function expectRefused(peer: Peer, token: string, names: string[]): Promise<void> {
  expect(await getOutcomeCode(read(peer, token, names))).toBe('SESSION_BEHIND');
}

async function expectServed(peer: Peer, token: string, names: string[]): Promise<void> {
  expect(await retryWhileBehind(() => read(peer, token, names))).toBe(1);
}

test('a coarse token waits for a temporary peer, unless that peer has left cleanly since', async () => {
  const names = nameBuckets(50);
  const config = { gossip, buckets: declare(names) };
  const member = await peers.open('member', [], config);
  const proxy = await Proxy.to(member.port);
  try {
    // The first clean departure must not count as proof that the writes after the restart have arrived.
    for (const start of ['first', 'second']) {
      const writer = await peers.open('writer', [], { ...config, temporary: true, peers: [proxy.port] });
      await member.set(start, true);
      await eventually('the writer has joined', () => writer.has(start));
      proxy.partition();
      await eventually('the writer is cut off', async () => (await member.getPeers()).length === 0);
      const token = await writeToAll(writer, names);
      expect(hasCoarseWriters(token)).toBe(true);
      await expectRefused(member, token, names);
      proxy.heal();
      await member.set(`${start}-healed`, true);
      await eventually('the writer is back', () => writer.has(`${start}-healed`));
      await writer.close();
      await expectServed(member, token, names);
    }
  } finally {
    await proxy.close();
  }
});

test('a coarse token outlives a later holder of its writer id, unless it has writes of that holder', async () => {
  const names = nameBuckets(50);
  // Without announcements, no peer prunes the tokens.
  const config = { gossip: { ...gossip, durableWatermarkIntervalMs: 600_000 }, buckets: declare(names) };
  const member = await peers.open('member', [], config);
  const writer = await peers.open('writer', [member], { ...config, temporary: true });
  const { version: first } = await writer.set('first', 1);
  const written = await writeToAll(writer, names);
  await writer.close();
  const proxy = await Proxy.to(member.port);
  const borrower = await peers.open('borrower', [], { ...config, storage: 'memory', peers: [proxy.port] });
  for (const bucket of names) await eventually('the write has arrived', () => borrower.has('k', { bucket }));
  const { version: second } = await borrower.set('second', 1);
  expect(parseDotWriterId(second)).toBe(parseDotWriterId(first));
  await proxy.close();
  const lost = await writeToAll(borrower, names);
  await borrower.close();

  const continued = await record(member, async (db) => {
    await db.set('later', 1);
    await Promise.all(names.map((bucket) => db.get('k', { bucket })));
  });
  expect(hasCoarseWriters(written)).toBe(true);
  for (const token of [written, continued]) {
    expect(await eventually('the token is served', () => read(member, token, names))).toBe(1);
  }
  await expectRefused(member, lost, names);
});

test('a coarse token outlives the lender of its writer id', async () => {
  const names = nameBuckets(50);
  const config = { gossip, buckets: declare(names), storage: 'memory' } as const;
  const lender = await peers.open('lender', [], config);
  const writer = await peers.open('writer', [], config);
  const token = await writeToAll(writer, names);
  expect(hasCoarseWriters(token)).toBe(true);
  await writer.addPeer(lender.url);
  for (const bucket of names) await eventually('the write has arrived', () => lender.has('k', { bucket }));
  await writer.close();
  const proxy = await Proxy.to(lender.port);
  const survivor = await peers.open('survivor', [], { ...config, peers: [proxy.port] });
  await survivor.whenSynced();
  await expectServed(survivor, token, names);
  await proxy.close();
  await lender.close();
  // The survivor has cached its evidence, so another peer must read.
  const reader = await peers.open('reader', [survivor], config);
  expect(await eventually('the token is served', () => read(reader, token, names))).toBe(1);
});

test('a coarse token outlives a decommissioned member', async () => {
  const names = nameBuckets(50);
  const config = { gossip, buckets: declare(names) };
  const member = await peers.open('member', [], config);
  const leaver = await peers.open('leaver', [member], config);
  await eventually('both are members', () => leaver.set('ready', true, { acks: 2 }));
  const token = await writeToAll(leaver, names);
  expect(hasCoarseWriters(token)).toBe(true);
  await eventually(
    'the member has left',
    async () => (await cli(['--url', leaver.url, 'decommission'])).code === 0,
  );
  await leaver.close();
  await expectServed(member, token, names);
});

test('concurrent reads do not depend on a lost writer whose writes every member has', async () => {
  const names = nameBuckets(50);
  const config = { gossip: { ...gossip, durableWatermarkIntervalMs: 50 }, buckets: declare(names) };
  const member = await peers.open('member', [], config);
  const proxy = await Proxy.to(member.port);
  const writer = await peers.open('writer', [], { ...config, storage: 'memory', peers: [proxy.port] });
  await writeToAll(writer, names);
  for (const bucket of names) await eventually('the write has arrived', () => member.has('k', { bucket }));
  await proxy.close();
  await writer.close();
  await using client = await connect(member.url);
  let token = '';
  await eventually('the token names no writer', async () => {
    const readAll = (db: Database) => Promise.all(names.map((bucket) => db.get('k', { bucket })));
    token = await record(client, readAll);
    return !hasCoarseWriters(token);
  });
  await expectServed(member, token, names);
});

test('a coarse token includes a leader bucket', async () => {
  const names = nameBuckets(50);
  const peer = await peers.open('voter', [], { gossip, buckets: declare(names) });
  await peer.createBucket('ledger', { policy: 'leader' });
  await eventually('the bucket has a leader', () => peer.bucket('ledger').set('ready', true));
  const token = await writeToAll(peer, [...names, 'ledger']);
  expect(hasCoarseWriters(token)).toBe(true);
  await expectServed(peer, token, names);
  await expectServed(peer, token, ['ledger']);
});

async function evictDuringPartition(names: string[]): Promise<{ member: Peer; evicted: Peer }> {
  const config = { gossip: { ...gossip, durableWatermarkIntervalMs: 50 }, buckets: declare(names) };
  const member = await peers.open('member', [], config);
  const proxy = await Proxy.to(member.port);
  const evicted = await peers.open('evicted', [], { ...config, peers: [proxy.port] });
  await eventually('both are members', () => member.set('ready', true, { acks: 2 }));
  const early = await record(member, (db) => db.get('ready'));
  await eventually('both serve sessions', () => evicted.session(early).has('ready'));
  await proxy.close();
  await eventually('the peer is evicted', () =>
    member.removePeer(evicted.id, { evict: true }).then(() => true),
  );
  return { member, evicted };
}

test('a coarse token waits for an evicted member', async () => {
  const names = nameBuckets(50);
  const { member, evicted } = await evictDuringPartition(names);
  await expectRefused(member, await writeToAll(evicted, names), names);
});

test('a member that has not learned of its eviction refuses a pruned token', async () => {
  const names = nameBuckets(25);
  const { member, evicted } = await evictDuringPartition(names);
  await expectRefused(evicted, await writeAndPrune(member, names), names);
});

test.each(['disk', 'memory'] as const)(
  'in-memory peers refuse the pruned token of a %s peer before they consider it down',
  async (storage) => {
    const names = nameBuckets(25);
    const config = {
      gossip: { ...gossip, pingTimeoutMs: 120_000, durableWatermarkIntervalMs: 50 },
      buckets: declare(names),
    };
    const writer = await peers.open('writer', [], { ...config, storage });
    const proxy = await Proxy.to(writer.port);
    const first = await peers.open('first', [], { ...config, storage: 'memory', peers: [proxy.port] });
    const second = await peers.open('second', [first], { ...config, storage: 'memory' });
    const early = await record(writer, (db) => db.set('ready', true));
    await eventually('both have joined', () => second.session(early).has('ready'));
    await proxy.close();
    const token = await writeAndPrune(writer, names);
    await expectRefused(second, token, names);
    await first.addPeer(writer.url);
    await expectServed(second, token, names);
  },
);

test('a pruned row gains a new member, which then serves it alone', async () => {
  const names = nameBuckets(25);
  const config = { gossip: { ...gossip, durableWatermarkIntervalMs: 50 }, buckets: declare(names) };
  const old = await peers.open('old', [], config);
  const session = old.session(await writeAndPrune(old, names));
  const added = await peers.open('added', [old], config);
  await eventually('one row names both members', async () => {
    await session.set('tick', 1);
    const rows = [...parseSession(session.sessionToken()).rows.values()].filter(isPruned);
    return rows.every((row) => listWitnesses(row).length === 2);
  });
  await old.close();
  await expectServed(added, session.sessionToken(), names);
});
