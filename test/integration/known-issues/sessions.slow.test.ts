import { afterEach, expect } from '@jest/globals';
import type { Peer } from '../../../src/index.js';
import { TestCluster } from '../placement/router/cluster.js';
import { declare, nameBuckets, read, writeAndPrune, writeToAll } from '../sessions/long-tokens.js';
import { hasCoarseWriters } from '../sessions/peer-pair.js';
import { eventually } from '../../tools/eventually.js';
import { Proxy } from '../../tools/proxy.js';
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
