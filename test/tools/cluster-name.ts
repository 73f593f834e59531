import { randomBytes } from 'node:crypto';
import type { ConfigInput } from '../../src/index.js';

/**
 * The cluster name of the peers that the harnesses open. Jest loads this module anew for each test file. A
 * peer of a parallel test may redial a port that the system has reused, and its other name gets it refused.
 */
export const TEST_CLUSTER = `test-${randomBytes(4).toString('hex')}`;

/** Adds {@link TEST_CLUSTER} to a config that names no cluster. */
export function withTestCluster<T extends object>(config: T & Pick<ConfigInput, 'cluster'>): T {
  const { cluster = TEST_CLUSTER } = config;
  return { ...config, cluster: typeof cluster === 'object' ? { name: TEST_CLUSTER, ...cluster } : cluster };
}
