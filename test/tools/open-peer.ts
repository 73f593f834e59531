import type { ConfigInput } from '../../src/index.ts';
import { Cluster } from './test-peer.ts';

/**
 * Starts a standalone peer in a child process. Used by test suites that can run against any server that
 * implements the Socket.IO API.
 */
export async function openPeerProcess(
  config: Partial<ConfigInput> = {},
): Promise<{ url: string; stop(): Promise<void> }> {
  const cluster = new Cluster();
  const { url } = await cluster.start('alone', { port: 0, log: { level: 'fatal' }, ...config });
  return { url, stop: () => cluster.stop() };
}
