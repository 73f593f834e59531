/** The command, as a process, checks the ports and files of its machine. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { getFinding, waitForCodes } from './helpers.ts';

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

test('reports a port that another program holds', async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  try {
    const peer = cluster.configure('one', { port: (server.address() as AddressInfo).port });
    const report = await waitForCodes(peer, 'PORT_UNAVAILABLE');
    expect(report.passed).not.toContain('disk');
  } finally {
    server.close();
  }
});

test('reports a data directory that is a file, or that belongs to another cluster', async () => {
  const [port = 0] = await findFreePorts(1);
  writeFileSync(join(cluster.folder, 'file'), '');
  await waitForCodes(
    cluster.configure('file', { port, dataDir: 'file' }),
    'DATA_DIR_UNUSABLE',
    'PEER_NOT_RUNNING',
  );
  const peer = await cluster.start('one', { port });
  await peer.set('k', 1);
  await peer.kill();
  await waitForCodes(peer, 'PEER_NOT_RUNNING');
  const renamed = cluster.configure('one', { port, cluster: 'other' });
  const report = await waitForCodes(renamed, 'DATA_DIR_UNUSABLE', 'PEER_NOT_RUNNING');
  expect(getFinding(report, 'DATA_DIR_UNUSABLE')?.message).toContain('belongs to cluster');
});
