/** The peer that issues a token lacks the hand-in record of its writer, and the next holder of the id crashes. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Database, Peer } from '../../../src/index.js';
import { parseDotWriterId } from '../../../src/model/vector/dot.js';
import { TestCluster } from '../placement/router/cluster.js';
import { eventually } from '../../tools/eventually.js';
import { Proxy } from '../../tools/proxy.js';
import { getOutcomeCode } from '../../tools/voters.js';
import { declare, nameBuckets, read, writeToAll } from './long-tokens.js';
import { hasCoarseWriters, record } from './peer-pair.js';

jest.setTimeout(120_000);
const names = nameBuckets(50);
// Without announcements, no peer prunes the tokens.
const config = { gossip: { discovery: false, durableWatermarkIntervalMs: 600_000 }, buckets: declare(names) };
let peers: TestCluster;
let member: Peer;
let writer: Peer;
let writerId: string;

beforeEach(async () => {
  peers = new TestCluster();
  member = await peers.open('member', [], config);
  writer = await peers.open('writer', [member], { ...config, temporary: true });
  const { version } = await writer.set('first', 1);
  writerId = parseDotWriterId(version);
});
afterEach(() => peers.close());

const readAll = (db: Database) => Promise.all(names.map((bucket) => db.get('k', { bucket })));
const scanAll = (db: Database) => Promise.all(names.map((bucket) => db.keys({ bucket }).toArray()));

async function waitForWrites(peer: Peer): Promise<void> {
  for (const bucket of names) await eventually('the write has arrived', () => peer.has('k', { bucket }));
}

/** Opens a peer that has the member's writes. Closing the proxy cuts it off. */
async function join(name: string): Promise<{ peer: Peer; proxy: Proxy }> {
  const proxy = await Proxy.to(member.port);
  const peer = await peers.open(name, [], { ...config, storage: 'memory', peers: [proxy.port] });
  await waitForWrites(peer);
  await peer.whenSynced();
  return { peer, proxy };
}

async function issueWithoutRecord(action: (session: Database) => Promise<unknown>): Promise<string> {
  const { peer: issuer, proxy } = await join('issuer');
  await proxy.close();
  await writer.close();
  await issuer.set('after-the-hand-in', 1);
  const token = await record(issuer, action);
  expect(hasCoarseWriters(token)).toBe(true);
  return token;
}

/** Returns the next holder of the writer id, which is cut off for good. */
async function loseNextHolder(): Promise<Peer> {
  const { peer: borrower, proxy } = await join('borrower');
  const { version } = await borrower.set('second', 1);
  expect(parseDotWriterId(version)).toBe(writerId);
  await proxy.close();
  return borrower;
}

async function expectServed(token: string): Promise<void> {
  expect(await eventually('the token is served', () => read(member, token, names))).toBe(1);
}

test('a token of reads is served', async () => {
  await writeToAll(writer, names);
  const token = await issueWithoutRecord(readAll);
  await loseNextHolder();
  await expectServed(token);
});

test('a token of scans is served, although the issuer never received the replaced writes', async () => {
  await writeToAll(writer, names);
  await waitForWrites(member);
  await writeToAll(member, names);
  const token = await issueWithoutRecord(scanAll);
  await loseNextHolder();
  await expectServed(token);
});

test('a token is served, although the issuer never received a cause that it names', async () => {
  const cause = await record(writer, (db) => db.set('replaced', 1));
  await eventually('the cause is replaced', () => member.session(cause).set('replaced', 2));
  await writeToAll(writer, names);
  const token = await issueWithoutRecord(async (db) => {
    await db.get('replaced');
    await readAll(db);
  });
  await loseNextHolder();
  await expectServed(token);
});

test.each([
  ['read', readAll],
  ['scanned', scanAll],
])('a token is refused if its session has %s one lost write of the next holder', async (_, action) => {
  await writeToAll(writer, names);
  await writer.close();
  const borrower = await loseNextHolder();
  await borrower.set('k', 2, { bucket: names[0] });
  const token = await record(borrower, action);
  expect(hasCoarseWriters(token)).toBe(true);
  expect(await getOutcomeCode(read(member, token, names))).toBe('SESSION_BEHIND');
});
