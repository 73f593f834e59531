/** Each case counts what remains after its subject is gone. A fix must add a wait for its clean-up here. */
import { afterAll, expect } from '@jest/globals';
import { computeDigest } from '../../../src/model/security/key-fingerprint.js';
import { TestCluster } from '../placement/router/cluster.js';
import { createTrustStore } from '../../simulation/security/handshake.js';
import { BUCKET, op, push, TestReplica } from '../../unit/replica/builders.js';
import { describeKnownIssue } from './known-issue.js';

const peers = new TestCluster();
afterAll(() => peers.close());

describeKnownIssue('the number of ids of departed writers without any key', 0, () => {
  const subject = new TestReplica({ durable: true });
  const link = subject.connect('B');
  const write = op('a', 1, 0, 'k');
  const tombstone = op('a', 2, 1, 'k', null);
  subject.receive(link, push(write, tombstone));
  subject.advance(120_000);
  expect(subject.storage.get(BUCKET, 'k')).toEqual([]);
  return subject.bucket.vector.size;
});

describeKnownIssue('the number of security records of an expired token', 0, () => {
  const store = createTrustStore('a');
  const before = store.records.length;
  const subject = computeDigest('old');
  store.declare({ kind: 'token', subject, name: 'old', grants: [], createdAt: 0, expiresAt: 1 });
  return store.records.length - before;
});

describeKnownIssue('the number of catalog statements of a deleted bucket', 0, async () => {
  const peer = await peers.open('a');
  await peer.createBucket('old');
  await peer.deleteBucket('old');
  const response = await fetch(`${peer.url}/metrics`);
  const metrics = await response.text();
  const match = /rumeur_table_size\{.*"catalog_statements".*\} (\d+)/.exec(metrics);
  expect(match).not.toBeNull();
  return Number(match?.[1]);
});
