import { afterEach, expect } from '@jest/globals';
import type { Peer } from '../../../src/index.js';
import { TestCluster, waitForHolders } from '../placement/router/cluster.js';
import { declare, nameBuckets, read, writeAndPrune, writeToAll } from '../sessions/long-tokens.js';
import { hasCoarseWriters } from '../sessions/peer-pair.js';
import { eventually } from '../../tools/eventually.js';
import { Proxy } from '../../tools/proxy.js';
import { SecurePeers } from '../../tools/secure-peers.js';
import { describeKnownIssue } from './known-issue.js';

const gossip = { discovery: false };
let peers = new TestCluster();

afterEach(async () => {
  await peers.close();
  peers = new TestCluster();
});

async function waitForWrites(peer: Peer, names: string[]): Promise<void> {
  for (const bucket of names) await eventually('the write has arrived', () => peer.has('k', { bucket }));
}

describeKnownIssue('a read with the coarse token of a lost writer whose writes replicated', 1, async () => {
  const names = nameBuckets(50);
  const config = { gossip, buckets: declare(names) };
  const member = await peers.open('member', [], config);
  const writer = await peers.open('writer', [], { ...config, storage: 'memory' });
  const token = await writeToAll(writer, names);
  expect(hasCoarseWriters(token)).toBe(true);
  const proxy = await Proxy.to(member.port);
  await writer.addPeer(`127.0.0.1:${proxy.port}`);
  await waitForWrites(member, names);
  await proxy.close();
  await writer.close();
  return read(member, token, names).catch(String);
});

describeKnownIssue('a read with the coarse token of a departed writer with the role member', 1, async () => {
  const names = nameBuckets(50);
  const labels = { shop: 'lyon' };
  const secure = new SecurePeers();
  try {
    const admin = await secure.open('admin', { labels });
    for (const name of names) await admin.createBucket(name, { on: ['shop=lyon'] });
    const { invitation } = await admin.invite({ role: 'member', labels });
    const invited = await secure.open('shop');
    await invited.join(invitation);
    for (const name of names) await waitForHolders(admin, name, 2);
    await invited.close();
    const writer = await secure.open('shop', { temporary: true, peers: [admin.url] });
    const token = await writeToAll(writer, names);
    expect(hasCoarseWriters(token)).toBe(true);
    await writer.close();
    await secure.open('shop', { peers: [admin.url] });
    return await read(admin, token, names).catch(String);
  } finally {
    await secure.close();
  }
});

describeKnownIssue('a read with a pruned token after a rolling restart of in-memory peers', 1, async () => {
  const names = nameBuckets(25);
  const config = { gossip, buckets: declare(names), storage: 'memory' } as const;
  const old = await peers.open('old', [], config);
  const token = await writeAndPrune(old, names);
  const replacement = await peers.open('replacement', [old], config);
  await waitForWrites(replacement, names);
  await eventually('the last write has arrived', () => replacement.has('other'));
  await old.close();
  return read(replacement, token, names).catch(String);
});
