import { expect, test } from '@jest/globals';
import { MAX_TOKENS } from '../../../../src/model/security/trust-store.ts';
import { DAY_MS, TrustCluster } from '../../../simulation/trust/trust-cluster.ts';

test('only valid tokens count against the limit, and the limit refuses only tokens', () => {
  const cluster = new TrustCluster();
  const { root } = cluster;
  const { state } = root;
  const first = cluster.issue(root);
  for (let i = 1; i < MAX_TOKENS; i++) cluster.issue(root, DAY_MS);
  const wasRebuilt = root.state !== state;
  expect(wasRebuilt).toBe(false);
  expect(() => cluster.issue(root)).toThrow(expect.objectContaining({ code: 'LIMIT_REACHED' }));
  expect(cluster.meet(cluster.createStore(), root, 'secret')).toBe('accepted');
  cluster.revoke(root, first);
  expect(() => cluster.issue(root)).not.toThrow();
  cluster.now += DAY_MS;
  expect(() => cluster.issue(root)).not.toThrow();
});
