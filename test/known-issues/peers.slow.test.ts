import { afterEach, expect } from '@jest/globals';
import type { Peer } from '../../src/index.js';
import { isCoarse, parseSession } from '../../src/model/base/session-token.js';
import { TestCluster } from '../placement/router/cluster.js';
import { record } from '../sessions/peer-pair.js';
import { eventually } from '../tools/eventually.js';
import { Proxy } from '../tools/proxy.js';
import { describeKnownIssue } from './known-issue.js';

const gossip = { discovery: false };
let peers = new TestCluster();

afterEach(async () => {
  await peers.close();
  peers = new TestCluster();
});

/** Long names make a token exceed its limits with few buckets. */
const nameBuckets = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => `b${i}-`.padEnd(40, 'x'));
const declare = (names: string[]) => Object.fromEntries(names.map((name) => [name, {}]));

const writeToAll = (peer: Peer, names: string[]): Promise<string> =>
  record(peer, (db) => Promise.all(names.map((bucket) => db.set('k', 1, { bucket }))));

/** Retries, because a peer may also refuse a session for a passing reason, such as a slow neighbour. */
const missesWrite = (peer: Peer, token: string, bucket: string | undefined): Promise<boolean> =>
  eventually('the write is missing', async () => !(await peer.session(token).has('k', { bucket }))).catch(
    () => false,
  );

describeKnownIssue(
  'whether a coarse token misses the write of a disconnected temporary peer',
  false,
  async () => {
    const names = nameBuckets(50);
    const config = { gossip, buckets: declare(names) };
    const member = await peers.open('member', [], config);
    const proxy = await Proxy.to(member.port);
    const writer = await peers.open('writer', [], { ...config, temporary: true, peers: [proxy.port] });
    await member.set('ready', true);
    await eventually('the writer has joined', () => writer.has('ready'));
    proxy.partition();
    await eventually('the writer is cut off', async () => (await member.getPeers()).length === 0);
    const token = await writeToAll(writer, names);
    expect([...parseSession(token).rows.values()].every(isCoarse)).toBe(true);
    const isMissed = await missesWrite(member, token, names[0]);
    // A temporary peer hands its writes over before it closes.
    proxy.heal();
    await writer.close().finally(() => proxy.close());
    return isMissed;
  },
);

async function writeAndPrune(member: Peer, names: string[]): Promise<string> {
  const exact = await writeToAll(member, names);
  let token = exact;
  await eventually('the token is pruned', async () => {
    const session = member.session(exact);
    await session.set('other', 1);
    token = session.sessionToken();
    return names.every((name) => !token.includes(name));
  });
  return token;
}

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

describeKnownIssue('whether a coarse token misses the write of an evicted member', false, async () => {
  const names = nameBuckets(50);
  const { member, evicted } = await evictDuringPartition(names);
  return missesWrite(member, await writeToAll(evicted, names), names[0]);
});

describeKnownIssue('whether a pruned token misses a write at an evicted member', false, async () => {
  const names = nameBuckets(25);
  const { member, evicted } = await evictDuringPartition(names);
  return missesWrite(evicted, await writeAndPrune(member, names), names[0]);
});

describeKnownIssue(
  'whether a pruned token misses a write at in-memory peers that are cut off',
  false,
  async () => {
    const names = nameBuckets(25);
    // The fault lasts until the member is declared down.
    const config = { gossip: { ...gossip, pingTimeoutMs: 120_000 }, buckets: declare(names) };
    const member = await peers.open('member', [], config);
    const proxy = await Proxy.to(member.port);
    const first = await peers.open('first', [], { ...config, storage: 'memory', peers: [proxy.port] });
    const second = await peers.open('second', [first], { ...config, storage: 'memory' });
    const early = await record(member, (db) => db.set('ready', true));
    await eventually('both have joined', () => second.session(early).has('ready'));
    await proxy.close();
    const token = await writeAndPrune(member, names);
    return missesWrite(second, token, names[0]);
  },
);
