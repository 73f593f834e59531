import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';

jest.setTimeout(120_000);

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

let cluster: Cluster;
/** The process groups to kill after each test. */
let groups: ChildProcess[];

beforeEach(() => {
  cluster = new Cluster();
  groups = [];
});

afterEach(async () => {
  for (const { pid, exitCode, signalCode } of groups) {
    const isRunning = exitCode === null && signalCode === null;
    if (pid !== undefined && isRunning) process.kill(-pid, 'SIGKILL');
  }
  await cluster.stop();
});

/** Starts a program in its own process group, as a shell does. */
function spawnInGroup(
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
): {
  child: ChildProcess;
  output: () => string;
  end: Promise<{ code: number | null; signal: string | null }>;
} {
  const child = spawn(process.execPath, args, {
    cwd: ROOT,
    env: { ...process.env, ...env },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  groups.push(child);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  }
  const end = once(child, 'close').then(() => ({ code: child.exitCode, signal: child.signalCode }));
  return { child, output: () => output, end };
}

/**
 * A module that makes `mkdir` wait for ever. It blocks no thread: a thread that is stuck in a system call would
 * also block `process.exit`.
 */
const ENDLESS_MKDIR = `
  import fs from 'node:fs/promises';
  import { syncBuiltinESMExports } from 'node:module';
  fs.mkdir = () => new Promise(() => {
    console.error('mkdir hangs');
    setInterval(() => {}, 1000);
  });
  syncBuiltinESMExports();`;

describe('start', () => {
  test('ignores unrelated RUMEUR_ variables, and warns about a typo', async () => {
    const env = { RUMEUR_VERSION: '1.2', RUMEUR_TOKEN: 'secret', RUMEUR_PEER: '3002' };
    const peer = cluster.configure('one', { port: 0 });
    const { output } = spawnInGroup(['cli.js', peer.config, 'start'], env);
    await eventually('the peer is ready', () => /^ready /m.test(output()));
    expect(output().match(/^warning.*/gm)).toEqual([
      'warning: ignoring the unknown variable RUMEUR_PEER; did you mean RUMEUR_PEERS?',
    ]);
  });

  test('prints one line on stdout with the OS-assigned port, and exits cleanly on Ctrl-C', async () => {
    const peer = cluster.configure('one', { port: 0 });
    const { child, output, end } = spawnInGroup(['cli.js', peer.config, 'start', '--json']);
    const ready = await eventually('the peer is ready', () =>
      output()
        .split('\n')
        .find((line) => line.includes('"ready"')),
    );
    expect(JSON.parse(ready ?? '')).toEqual({
      ready: true,
      name: 'one',
      url: expect.stringMatching(/^http:\/\/127\.0\.0\.1:\d+$/),
      id: expect.stringMatching(/^[\w-]{21}$/),
    });
    expect(await peer.cli('get', 'k')).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/port 0.*--url/),
    });
    // Ctrl-C can arrive twice, for example through npm.
    child.kill('SIGINT');
    child.kill('SIGINT');
    expect(await end).toEqual({ code: 0, signal: null });
  });

  test('exits on SIGTERM even if the store never finishes opening', async () => {
    const peer = cluster.configure('one', { port: 0 });
    const preload = `--import=data:text/javascript,${encodeURIComponent(ENDLESS_MKDIR)}`;
    const { child, end, output } = spawnInGroup([preload, 'cli.js', peer.config, 'start']);
    await eventually('the peer is stuck creating the folder', () => output().includes('mkdir hangs'));
    child.kill('SIGTERM');
    expect(await end).toEqual({ code: 4, signal: null });
  });

  test('rejects a data directory or port that is in use, and an invalid config', async () => {
    const [port = 0] = await findFreePorts(1);
    const one = await cluster.start('one', { port });
    expect(await one.cli('start')).toMatchObject({
      code: 4,
      stdout: '',
      stderr: expect.stringContaining('(IN_USE)'),
    });
    const two = cluster.configure('two', { port });
    expect(await two.cli('start')).toMatchObject({
      code: 4,
      stdout: '',
      stderr: expect.stringContaining('(IN_USE)'),
    });
    const wrong = join(cluster.folder, 'wrong.json');
    writeFileSync(wrong, '{ "port": "x", "hots": "y" }');
    const { code, stdout, stderr } = await cli([wrong, 'start']);
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
    expect(stderr.split('\n')).toEqual([
      expect.stringMatching(/wrong\.json: 2 problems \(CONFIG_INVALID\); /),
      expect.stringMatching(/^ {2}port: found "x"/),
      expect.stringMatching(/^ {2}hots: unknown field; did you mean host\?/),
      '',
    ]);
  });
});

describe('npm start', () => {
  const START = join('scripts', 'start.mjs');

  test('runs several peers, reports when they are connected, and stops them all on Ctrl-C', async () => {
    const ports = await findFreePorts(3);
    const peers = ports.map((port, i) =>
      cluster.configure(`p${i}`, { port, peers: ports.filter((other) => other !== port) }),
    );
    const { child, output, end } = spawnInGroup([START, ...peers.map(({ config }) => config)]);
    await eventually('the peers are connected', () => output().includes('all 3 peers are connected'), {
      withinMs: 60_000,
    });
    for (const name of ['p0', 'p1', 'p2']) expect(output()).toContain(`${name} | ready ${name} `);
    expect(output()).toContain('node cli.js p0 set city Lyon');
    const written = await peers[0]?.cli('set', 'city', 'Lyon');
    expect(written?.code).toBe(0);
    const processGroup = child.pid ?? 0;
    process.kill(-processGroup, 'SIGINT');
    expect(await end).toEqual({ code: 0, signal: null });
    for (const peer of peers) expect((await peer.cli('get', 'city')).code).toBe(3);
    // The shutdown was clean, so the next start logs no warning.
    await peers[0]?.start();
    expect(peers[0]?.log).not.toContain('not closed cleanly');
    expect(await peers[0]?.get('city')).toBe('Lyon');
  });

  test('stops all peers and exits with 1 when one fails to start', async () => {
    const [free = 0, taken = 0] = await findFreePorts(2);
    await cluster.start('holder', { port: taken });
    const fine = cluster.configure('fine', { port: free });
    const broken = cluster.configure('broken', { port: taken });
    const { output, end } = spawnInGroup([START, fine.config, broken.config]);
    expect(await end).toEqual({ code: 1, signal: null });
    expect(output()).toMatch(/broken \| rumeur: .*IN_USE/);
    expect(output()).toContain('broken exited with code 4; stopping the others');
    expect((await fine.cli('status')).code).toBe(3);
  });

  test('exits with 2 when a config does not exist', async () => {
    const { output, end } = spawnInGroup([START, 'nowhere']);
    expect(await end).toEqual({ code: 2, signal: null });
    expect(output()).toContain('no config "nowhere"');
  });
});
