import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { verifyBackup } from '../../../src/backup/format/read-backup.ts';
import { getKeyFilePaths } from '../../../src/security/key-files.ts';
import { streamBytes } from '../../tools/backup.ts';
import { eventually } from '../../tools/eventually.ts';
import { CLI, cli, Cluster, NODE, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
let folder: string;
beforeEach(() => {
  cluster = new Cluster();
  folder = join(cluster.folder, 'backups/');
});
afterEach(() => cluster.stop());

async function startPeer(config: object = {}): Promise<TestPeer> {
  const [port = 0] = await findFreePorts(1);
  return cluster.start('alone', { port, ...config });
}

/** Opens a proxy that stops forwarding the peer's responses after 1 MB, and returns its URL. */
async function openStallingProxy(peer: TestPeer): Promise<string> {
  const server = createServer((client) => {
    const upstream = connect(Number(new URL(peer.url).port), '127.0.0.1');
    upstream.on('data', (bytes) => {
      if (upstream.bytesRead < 1e6) client.write(bytes);
    });
    client.pipe(upstream);
    for (const socket of [client, upstream]) {
      socket.on('error', () => undefined);
      socket.on('close', () => {
        client.destroy();
        upstream.destroy();
      });
    }
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('create writes a backup that verify accepts without a peer, until it is damaged', async () => {
  const peer = await startPeer();
  await peer.set('city', 'Lyon');
  const created = await cli([peer.config, 'backup', 'create', folder, '--json']);
  expect(created).toMatchObject({ code: 0 });
  const result = JSON.parse(created.stdout) as { location: string };
  expect(result).toMatchObject({ buckets: { default: { keys: 1 } }, unreachable: [], sections: [] });
  const withKeys = await cli([peer.config, 'backup', 'create', folder, '--with-keys']);
  expect(withKeys.stderr).toMatch(/security.*INVALID_STATE/);
  await peer.kill();
  const verified = await cli(['backup', 'verify', folder, '--json']);
  expect(JSON.parse(verified.stdout)).toEqual(result);
  const truncated = readFileSync(result.location).subarray(0, -1);
  writeFileSync(result.location, truncated);
  const failed = await cli(['backup', 'verify', result.location]);
  expect(failed.code).toBe(4);
  expect(failed.stderr).toMatch(/truncated.*BACKUP_INVALID/);
}, 60_000);

test('kill -9 of the command or of the peer leaves no file that looks whole', async () => {
  const peer = await startPeer();
  for (let i = 0; i < 20; i++) await peer.set(`key-${i}`, randomBytes(100_000).toString('hex'));
  const created = await cli([peer.config, 'backup', 'create', folder]);
  expect(created.code).toBe(0);
  const [whole = ''] = readdirSync(folder);
  const original = readFileSync(join(folder, whole));
  const url = await openStallingProxy(peer);
  const countDownloads = async (): Promise<string | undefined> => {
    const response = await fetch(`${peer.url}/metrics`);
    const metrics = await response.text();
    // The value of a metric follows its labels.
    return /table="backup_downloads"\} (\d+)/.exec(metrics)?.[1];
  };

  for (const victim of ['SIGINT', 'SIGKILL', 'peer'] as const) {
    const earlierFiles = readdirSync(folder);
    const args = ['--url', url, '--timeout', '60000', 'backup', 'create', join(folder, whole)];
    const command = spawn(NODE, [CLI, ...args], { stdio: 'ignore' });
    const exited = once(command, 'exit');
    await eventually('a partial file has data', () => {
      const newFiles = readdirSync(folder).filter((name) => !earlierFiles.includes(name));
      return newFiles.some((name) => statSync(join(folder, name)).size > 0);
    });
    expect(await countDownloads()).toBe('1');
    if (victim === 'peer') await peer.kill();
    else command.kill(victim);
    await exited;
    expect(command.exitCode).not.toBe(0);
    if (victim !== 'peer') {
      await eventually('the peer ends the backup', async () => (await countDownloads()) === '0');
    }
    const current = readFileSync(join(folder, whole));
    expect(current.equals(original)).toBe(true);
  }
  const partial = readdirSync(folder).filter((name) => name !== whole);
  // Only SIGKILL prevents the command from removing its partial file, which is hidden and ends in `.tmp`.
  expect(partial).toEqual([expect.stringMatching(/^\..*\.tmp$/)]);
  const verified = await cli(['backup', 'verify', join(folder, ...partial)]);
  expect(verified.stderr).toContain('truncated');
}, 120_000);

test('only --with-keys adds security material, and only a local command adds the private key', async () => {
  const peer = await startPeer({ security: { mode: 'required' } });
  const files = getKeyFilePaths(peer.dataDir);
  const createdToken = await cli([peer.config, 'token', 'create', 'web', '--grant', 'read *:*']);
  const token = createdToken.stdout.trim();
  const fingerprint = (await cli([peer.config, 'fingerprint'])).stdout.trim();
  const remote = ['--url', peer.url, '--token-file', files.adminToken, '--fingerprint', fingerprint];
  const file = join(folder, 'one.backup');
  const takeSections = async (...args: string[]): Promise<Readonly<Record<string, string>>> => {
    expect(await cli([...args, 'backup', 'create', file])).toMatchObject({ code: 0 });
    const bytes = readFileSync(file);
    const { header } = await verifyBackup(streamBytes(bytes));
    return header.sections;
  };
  expect(await takeSections(peer.config)).toEqual({});
  const { trust = '', ...others } = await takeSections(...remote, '--with-keys');
  expect(others).toEqual({});
  expect(JSON.parse(trust)).toMatchObject({ self: fingerprint });
  expect(trust).toContain('read *:*');
  expect(trust).not.toContain(token);
  expect(await takeSections(peer.config, '--with-keys')).toEqual({
    trust,
    'private-key': readFileSync(files.key, 'utf8'),
  });
}, 120_000);
