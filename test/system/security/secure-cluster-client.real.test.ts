import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '../../../src/client/connect.ts';
import { trustFingerprint } from '../../../src/tls.ts';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { requireProgram } from '../../tools/programs.ts';
import { Terminal } from '../../tools/terminal.ts';

const cluster = new Cluster();
let peers: [TestPeer, TestPeer, TestPeer];
let token = '';
let fingerprint = '';
const SLOWLY = { everyMs: 250 };

async function hasCity(url: string): Promise<boolean> {
  const db = await connect(url, { token, tls: trustFingerprint(fingerprint) });
  return db.has('city').finally(() => db.close());
}

const checkConnection = (url: string): Promise<boolean> => hasCity(url).then(() => true);

beforeAll(async () => {
  const secretFile = join(cluster.folder, 'secret');
  writeFileSync(secretFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  const config = { port: 0, security: { mode: 'required' }, cluster: { secretFile } } as const;
  const [port = 0] = await findFreePorts(1);
  const first = await cluster.start('one', { ...config, port });
  // The clients' settings are older than the other two peers.
  fingerprint = (await first.cli('fingerprint', '--cluster')).stdout;
  const created = await first.cli(
    'token',
    'create',
    'web',
    '--grant',
    'read,write default:*',
    '--grant',
    'read @cluster:*',
  );
  token = created.stdout.trim();
  const start = (name: string): Promise<TestPeer> => cluster.start(name, { ...config, peers: [port] });
  peers = [first, ...(await Promise.all([start('two'), start('three')]))];
  for (const { url } of peers) {
    await eventually(`${url} accepts the client`, () => checkConnection(url), SLOWLY);
  }
});
afterAll(() => cluster.stop());

test('the client and curl verify every peer behind a load balancer that passes TCP through', async () => {
  const [port] = await findFreePorts(1);
  const servers = peers.map(({ name, url }) => `  server ${name} ${new URL(url).host}\n`).join('');
  // No certificate lists this address.
  const address = `127.0.0.9:${port}`;
  const config = `listen peers\n  mode tcp\n  maxconn 50\n  balance roundrobin\n  bind ${address}\n${servers}`;
  writeFileSync(join(cluster.folder, 'haproxy.cfg'), config);
  const haproxy = new Terminal([requireProgram('haproxy'), '-db', '-f', 'haproxy.cfg'], cluster.folder);
  try {
    await eventually('the load balancer is ready', () => checkConnection(address), SLOWLY);
    const names = new Set<string>();
    const pins = (await peers[0].cli('fingerprint', '--cluster', '--curl')).stdout.trim();
    const curl = [
      '-fsk',
      '--pinnedpubkey',
      pins,
      '-H',
      `authorization: Bearer ${token}`,
      `https://${address}/status`,
    ];
    const connections: number = peers.length;
    for (let i = 0; i < connections; i++) {
      const { stdout } = await promisify(execFile)(requireProgram('curl'), curl);
      const db = await connect(address, { token, tls: trustFingerprint(fingerprint) });
      const clientStatus = await db.status().finally(() => db.close());
      const curlStatus = JSON.parse(stdout) as { name: string };
      names.add(`client ${clientStatus.name}`);
      names.add(`curl ${curlStatus.name}`);
    }
    expect(names.size).toBe(2 * peers.length);
  } finally {
    await haproxy.kill();
  }
});

test('the cluster client refuses endpoints that do not match its trust setting', async () => {
  const endpoints = peers.map(({ url }) => url);
  for (const tls of [undefined, trustFingerprint(`cluster.${'A'.repeat(43)}`)]) {
    await expect(connect({ endpoints, token, tls })).rejects.toMatchObject({ code: 'PEER_REFUSED' });
  }
});

test('the cluster client discovers the other peers, and survives kill -9 of the anchor', async () => {
  const db = await connect({ endpoints: [peers[0].url], token, tls: trustFingerprint(fingerprint) });
  try {
    await eventually('all peers are discovered and verified', async () => {
      const healthy = (await db.endpoints()).filter(({ state }) => state === 'healthy');
      return peers.every((peer) => healthy.some(({ url }) => url === peer.url));
    });
    await db.set('city', 'Lyon');
    for (const { url } of peers) await eventually('the write has replicated', () => hasCity(url), SLOWLY);
    await peers[0].kill('SIGKILL');
    expect(await db.get('city')).toBe('Lyon');
    await eventually('the anchor is down', async () => (await db.endpoints())[0]?.state === 'down');
    await db.set('city', 'Paris');
    for (const { url } of peers.slice(1)) await checkConnection(url);
  } finally {
    await db.close();
  }
});
