import { randomBytes } from 'node:crypto';
import type { ConfigInput } from '../../src/index.ts';

/**
 * The cluster name of the peers that the harnesses open. Jest evaluates this module once per test file. A
 * peer of a parallel test that redials a reused port is therefore refused.
 */
export const TEST_CLUSTER = `test-${randomBytes(4).toString('hex')}`;

/** Adds {@link TEST_CLUSTER} to a config that names no cluster. */
export function withTestCluster<T extends object>(config: T & Pick<ConfigInput, 'cluster'>): T {
  const { cluster = TEST_CLUSTER } = config;
  if (typeof cluster !== 'object') return { ...config, cluster };
  return { ...config, cluster: { name: TEST_CLUSTER, ...cluster } };
}
