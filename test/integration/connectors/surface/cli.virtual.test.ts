/** The config, the `connector` command, the metrics and `doctor`. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectorStatus } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { CLI, cli, Cluster, NODE, type TestPeer } from '../../../tools/test-peer.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { FILE, readTarget, waitForTarget, writeFileSink } from './file-sink.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(120_000);
let cluster: Cluster;
let port: number;
const inFolder = (name: string): string => join(cluster.folder, name);
beforeEach(async () => {
  cluster = new Cluster();
  [port = 0] = await findFreePorts(1);
  writeFileSink(cluster.folder);
});
afterEach(() => cluster.stop());

const waitForStatus = (peer: TestPeer, name: string, fields: Partial<ConnectorStatus>): Promise<unknown> =>
  eventually(
    `the status of ${name}`,
    async () => {
      const result = await peer.cli('connector', 'status', name, '--json');
      expect(JSON.parse(result.stdout)).toMatchObject(fields);
      return true;
    },
    { withinMs: 40_000, everyMs: 250 },
  );

test('a peer runs its connectors, and an operator sees and controls them', async () => {
  writeFileSync(inFolder('strict'), '');
  const peer = await cluster.start('one', { port, connectors: { file: FILE } });
  await peer.set('a', 1);
  await peer.set('bad', 2);
  await waitForTarget(cluster.folder, 'a', 2);
  await waitForStatus(peer, 'file', { state: 'streaming', runner: 'one', deadLetters: 1 });
  expect((await peer.cli('connector', 'list')).stdout).toMatch(/^file +streaming +default +module +one /m);
  expect((await peer.cli('connector', 'status')).stdout).toMatch(
    /dead letter default bad: .*refuses this key/,
  );
  const metrics = await fetch(`${peer.url}/metrics`);
  expect(await metrics.text()).toContain('rumeur_connector_dead_letters{connector="file"} 1');
  expect((await peer.cli('doctor')).stdout).toContain('(CONNECTOR_DEAD_LETTERS)');
  expect((await peer.cli('connector', 'remove', 'file')).stderr).toContain('(INVALID_STATE)');
  expect((await peer.cli('connector', 'pause', 'typo')).code).toBe(1);

  rmSync(inFolder('strict'));
  await peer.cli('connector', 'retry', 'file');
  await waitForStatus(peer, 'file', { deadLetters: 0 });
  await peer.cli('connector', 'pause', 'file');
  await waitForStatus(peer, 'file', { state: 'paused' });
  expect((await peer.cli('connector', 'retry', 'file')).stderr).toContain('is paused');
  await peer.cli('connector', 'resume', 'file');
  await waitForStatus(peer, 'file', { state: 'streaming' });

  writeFileSync(inFolder('target.json'), '{"a":7,"bad":4,"extra":1}');
  expect(await peer.cli('connector', 'verify', 'file')).toMatchObject({
    code: 4,
    stdout: expect.stringContaining('2 differences'),
  });
  expect((await peer.cli('connector', 'verify', 'file', '--repair')).code).toBe(0);
  await waitForTarget(cluster.folder, 'a', 2);
  await eventually('the extra key is deleted', () => !('extra' in readTarget(cluster.folder)));
  expect(await peer.kill('SIGTERM')).toBe(0);
});

test('a broken connector stops neither the peer nor another connector', async () => {
  const broken = { ...FILE, transform: './absent.mjs' };
  const peer = await cluster.start('one', { port, connectors: { broken, file: FILE } });
  await peer.set('a', 1);
  await waitForTarget(cluster.folder, 'a', 2);
  await eventually('doctor names the module', async () => {
    const { stdout } = await peer.cli('doctor');
    return /absent\.mjs[^]*CONNECTOR_FAILING/.test(stdout);
  });
});

test('an invalid definition fails at startup, without printing its password', async () => {
  const url = 'postgres://user:s3cr3t@localhost/shop';
  for (const file of [url, { from: {}, to: url }]) {
    const peer = cluster.configure('one', { port, connectors: { file: file as never } });
    const { code, stderr } = await peer.cli('start');
    expect(code).toBe(2);
    expect(stderr.includes('CONFIG_INVALID')).toBe(true);
    expect(stderr.includes('s3cr3t')).toBe(false);
  }
});

test('`connector run` delivers from a secure peer, and `remove` forgets the connector', async () => {
  const peer = await cluster.start('one', { port, security: { mode: 'required' } });
  writeFileSync(inFolder('connectors.json'), JSON.stringify({ connectors: { file: FILE } }));
  expect((await cli(['--url', peer.url, 'connector', 'run'])).stderr).toContain('--file');
  const runner = spawn(NODE, [CLI, peer.config, 'connector', 'run', '--file', inFolder('connectors.json')], {
    stdio: 'ignore',
  });
  try {
    await peer.cli('set', 'a', '4');
    await waitForTarget(cluster.folder, 'a', 8);
    await waitForStatus(peer, 'file', { state: 'streaming' });
    runner.kill('SIGTERM');
    await once(runner, 'exit');
    expect(runner.exitCode).toBe(0);
  } finally {
    runner.kill('SIGKILL');
  }
  await waitForStatus(peer, 'file', { state: 'stopped' });
  expect((await peer.cli('doctor')).stdout).toContain('(CONNECTOR_STOPPED)');
  expect((await peer.cli('connector', 'remove', 'file')).code).toBe(0);
  expect((await peer.cli('connector', 'list', '--json')).stdout).toBe('[]\n');
});
