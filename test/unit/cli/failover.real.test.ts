import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Server } from 'socket.io';
import { eventually } from '../../tools/eventually.ts';
import { CLI, cli, type CliResult, Cluster, NODE, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { Terminal } from '../../tools/terminal.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { FakePeer } from '../../tools/fake-peer.ts';

const cluster = new Cluster();
const tokenFile = join(cluster.folder, 'token');
const cleanups: (() => unknown)[] = [];
/** A secure cluster. `one` is the only voter, so no test waits for an election. */
let one: TestPeer;
let two: TestPeer;
let three: TestPeer;
let credentials: string[] = [];
/** Nothing listens on this port, which is outside the range that the system assigns. */
const DEAD = '127.0.0.1:1';

const getPort = ({ url }: TestPeer): number => Number(new URL(url).port);
const run = (urls: string, ...words: string[]): Promise<CliResult> =>
  cli(['--url', urls, ...credentials, ...words]);

function startInTerminal(urls: string, ...words: string[]): Terminal {
  const terminal = new Terminal([NODE, CLI, '--url', urls, ...credentials, ...words], cluster.folder);
  cleanups.push(() => terminal.kill());
  return terminal;
}

async function startProxy(peer: TestPeer): Promise<Proxy> {
  const proxy = await Proxy.to(getPort(peer));
  cleanups.push(() => proxy.close());
  return proxy;
}

beforeAll(async () => {
  const [port = 0] = await findFreePorts(1);
  const secretFile = join(cluster.folder, 'secret');
  writeFileSync(secretFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  const config = {
    security: { mode: 'required' },
    cluster: { secretFile },
    buckets: { locks: { policy: 'leader', voters: [port] } },
  } as const;
  one = await cluster.start('one', { ...config, port });
  const fingerprint = (await one.cli('fingerprint', '--cluster')).stdout.trim();
  credentials = ['--token-file', tokenFile, '--fingerprint', fingerprint];
  await one.cli('token', 'create', 'web', '--grant', 'read,write *:*', '--out', tokenFile);
  [two, three] = await Promise.all([
    cluster.start('two', { ...config, port: 0, peers: [port] }),
    cluster.start('three', { ...config, port: 0, peers: [port] }),
  ]);
  for (const { url } of [two, three]) {
    await eventually(`${url} accepts the token`, async () => (await run(url, 'whoami')).code === 0, {
      everyMs: 250,
    });
  }
});
afterEach(() => Promise.all(cleanups.splice(0).map((cleanup) => cleanup())));
afterAll(() => cluster.stop());

test('a secure peer prints an https URL when it is ready', () => {
  expect(one.url).toMatch(/^https:/);
});

test('a command skips dead and frozen endpoints without waiting for their timeout', async () => {
  const frozen = await startProxy(two);
  frozen.hold('both');
  const more = ['--url', three.url, '--timeout', '3600000'];
  const written = await run(`${DEAD}, ${frozen.port}`, ...more, 'set', 'city', 'Lyon');
  expect(written).toMatchObject({
    stdout: 'OK\n',
  });
  const env = { RUMEUR_URL: `${DEAD},${three.url}` };
  expect(await cli([...credentials, 'get', 'city'], { env })).toMatchObject({ stdout: 'Lyon\n' });
});

test('a command reports the failure of each endpoint, and a refusal decides the exit code', async () => {
  expect(await run(`${DEAD},127.0.0.1:2`, 'get', 'city')).toMatchObject({
    code: 3,
    stderr: expect.stringMatching(
      /all 2 endpoints failed: .*:1: connection refused; .*:2: connection refused/,
    ),
  });
  const wrongFingerprint = `cluster.${'A'.repeat(43)}`;
  const refusal = await run(`${DEAD},${one.url}`, '--fingerprint', wrongFingerprint, 'whoami');
  expect(refusal).toMatchObject({
    code: 4,
    stderr: expect.stringMatching(/did not prove that it is a member/),
  });
  expect((await run(`${one.url},`, 'whoami')).code).toBe(2);
});

test.each([
  ['set', 'k', '1'],
  ['incr', 'k'],
])('%s is not repeated at another endpoint after its reply is lost', async (...words) => {
  // A server stops when it receives a request.
  const receivers = new Set<number>();
  const ports = await Promise.all(
    [0, 1].map(async (index) => {
      const http = createServer().listen(0, '127.0.0.1');
      await once(http, 'listening');
      const server = new Server(http, { path: '/rumeur/socket.io/' });
      cleanups.push(() => server.close());
      server.on('connection', (socket) =>
        socket.onAny(() => {
          receivers.add(index);
          void server.close();
        }),
      );
      return (http.address() as AddressInfo).port;
    }),
  );
  const result = await cli(['--url', ports.join(), '--timeout', '2500', ...words]);
  expect(result.code).toBe(3);
  expect(receivers.size).toBe(1);
});

test('watch moves on from a peer that stops right after the handshake', async () => {
  const healthy = await cluster.start('healthy', { port: 0 });
  const toHealthy = await startProxy(healthy);
  toHealthy.partition();
  const stopping = new FakePeer();
  stopping.report = { ...stopping.report, identity: { name: TEST_CLUSTER, peerIds: [] } };
  stopping.onCalls = () => {
    toHealthy.heal();
    void stopping.close();
  };
  const address = await stopping.listen();
  const watch = new Terminal([NODE, CLI, '--url', `${address},${toHealthy.port}`, 'watch'], cluster.folder);
  cleanups.push(() => watch.kill());
  await watch.waitForOutput(` at http://127.0.0.1:${toHealthy.port}`);
});

test('lock renews at another endpoint after its connection is lost', async () => {
  const proxies = [await startProxy(one), await startProxy(one)] as const;
  const urls = proxies.map(({ port }) => port).join();
  proxies[1].partition();
  // The job runs for longer than the TTL, so the lock must be renewed.
  const command = startInTerminal(
    urls,
    'lock',
    'job',
    '--bucket',
    'locks',
    '--ttl',
    '9s',
    '--',
    'sh',
    '-c',
    'echo started; sleep 9',
  );
  await command.waitForOutput('started');
  proxies[1].heal();
  proxies[0].partition();
  expect((await command.ended).code).toBe(0);
});

test('watch and subscribe move on from a frozen peer and from a killed peer', async () => {
  const toTwo = await startProxy(two);
  const toThree = await startProxy(three);
  const toOne = await startProxy(one);
  // Each endpoint becomes reachable only when it is needed, so the order of the moves is certain.
  for (const proxy of [toThree, toOne]) proxy.partition();
  const urls = [toTwo, toThree, toOne].map(({ port }) => port).join();
  const watch = startInTerminal(urls, 'watch', 'w');
  const subscribe = startInTerminal(urls, 'subscribe', 'news');
  const waitUntilAt = async ({ port }: Proxy): Promise<void> => {
    for (const command of [watch, subscribe]) await command.waitForOutput(` at https://127.0.0.1:${port}`);
  };
  await waitUntilAt(toTwo);
  await one.cli('set', 'w1', '1');
  await watch.waitForOutput('set w1 1');

  toTwo.hold('both');
  await one.cli('set', 'w2', '2');
  toThree.heal();
  await waitUntilAt(toThree);

  await three.kill('SIGKILL');
  await one.cli('set', 'w3', '3');
  toOne.heal();
  await waitUntilAt(toOne);
  await watch.waitForOutput('set w3 3');
  expect(watch.text.match(/^set .*/gm)).toEqual(['set w1 1', 'set w2 2', 'set w3 3']);
  await eventually('a message arrives', async () => {
    await one.cli('publish', 'news', '1');
    return subscribe.text.includes('news 1');
  });
});
