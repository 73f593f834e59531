/** The drivers for Better Auth and NestJS in examples/drivers, with the real packages. */
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { type ChildProcess, fork } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { io } from 'socket.io-client';
import { withTestCluster } from '../../tools/cluster-name.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Postgres } from '../../tools/postgres.ts';
import { Proxy } from '../../tools/proxy.ts';
import { stopProcess } from '../../tools/stop-process.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';

const PACKAGES = [
  // Otherwise npm resolves each of the frameworks that Better Auth lists as an optional peer.
  '--legacy-peer-deps',
  '@nestjs/cache-manager@12.0.6',
  '@nestjs/common@12.9.0',
  '@nestjs/core@12.9.0',
  '@nestjs/platform-express@12.9.0',
  '@nestjs/platform-socket.io@12.9.0',
  '@nestjs/throttler@6.8.0',
  '@nestjs/websockets@12.9.0',
  'better-auth@1.7.33',
  'cache-manager@7.2.12',
  'keyv@5.6.0',
  'pg@8.23.1',
  'reflect-metadata@0.2.2',
  'rxjs@7.8.2',
];
/** The rate limit of both libraries in drivers/app.mjs. */
const LIMIT = 5;
const LONG_NAME = 'x'.repeat(1100);

jest.setTimeout(120_000);

interface App {
  readonly child: ChildProcess;
  readonly url: string;
}

const postgres = new Postgres();
const children: ChildProcess[] = [];
let project: UserProject;
/** The processes that receive requests, in turn. */
let apps: App[];
let requestCount = 0;

beforeAll(async () => {
  project = await createUserProject(PACKAGES, join(ROOT, 'test/system/stacks/drivers'));
  await cp(join(project.directory, 'node_modules/rumeur/examples/drivers'), project.directory, {
    recursive: true,
  });
  await postgres.start();
}, INSTALL_TIMEOUT_MS);
afterAll(async () => {
  await postgres.stop();
  await project.remove();
});

/** Processes with the same port share one peer. */
function startApp(port: number, peers: number[], advertisedPort = port): Promise<App> {
  const leader = { policy: 'leader', voters: peers.length };
  const config = withTestCluster({
    port,
    peers,
    advertise: `http://127.0.0.1:${advertisedPort}`,
    dataDir: `data/${port}-of-${peers.length}`,
    buckets: { auth: leader, throttler: leader },
    // On a busy machine, a needless election would fail the counts in flight.
    leader: { electionTimeoutMs: peers.length > 1 ? 3000 : 500 },
    log: { level: 'silent' },
  });
  const child = fork('app.mjs', [JSON.stringify(config), postgres.url], {
    cwd: project.directory,
    execArgv: [],
  });
  children.push(child);
  return new Promise((resolve, reject) => {
    child.once('message', (url: string) => resolve({ child, url }));
    child.once('exit', (code) => reject(new Error(`the application exited with ${String(code)}`)));
  });
}

const killApps = () => Promise.all(children.splice(0).map((child) => stopProcess(child, 'SIGKILL')));

/** Sends a request to the next process. By default, it has its own client address, which Better Auth limits. */
function send(path: string, headers: Record<string, string> = {}, body?: object): Promise<Response> {
  requestCount++;
  const { url } = apps[requestCount % apps.length] as App;
  const address = `10.0.${requestCount >> 8}.${requestCount % 256}`;
  return fetch(url + path, {
    headers: {
      origin: 'http://app.example',
      'content-type': 'application/json',
      connection: 'close',
      'x-forwarded-for': address,
      ...headers,
    },
    redirect: 'manual',
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });
}

const startCall = (method: string, ...args: unknown[]): Promise<Response> =>
  send(`/call/${method}?args=${encodeURIComponent(JSON.stringify(args))}`);

async function call(method: string, ...args: unknown[]): Promise<unknown> {
  const response = await startCall(method, ...args);
  return response.json();
}

/** Sends 30 requests at once, and returns how many responses have each status. */
async function countStatuses(path: string, headers?: Record<string, string>): Promise<object> {
  const responses = await Promise.all(Array.from({ length: 30 }, () => send(path, headers)));
  const counts: Record<number, number> = {};
  for (const { status } of responses) counts[status] = (counts[status] ?? 0) + 1;
  return counts;
}

async function waitUntilReady(): Promise<void> {
  await Promise.all(apps.map(() => call('db/whenReady')));
  for (const bucket of ['auth', 'throttler']) {
    await eventually('each process reaches the leader', async () => {
      const reads = apps.map(() => call('db/get', 'none', { bucket, consistency: 'linearizable' }));
      return (await Promise.all(reads)).every((value) => value === null);
    });
  }
}

async function requestMagicLink(email: string): Promise<string> {
  const { status, headers } = await send('/api/auth/sign-in/magic-link', {}, { email });
  expect(status).toBe(200);
  return `/api/auth/magic-link/verify?token=${String(headers.get('x-token'))}`;
}

describe('on three linked peers', () => {
  let proxies: Proxy[] = [];

  /** Without a delay, replication is faster than the next request, and a wrong driver passes too. */
  function delayLinks(delayMs: number): void {
    for (const proxy of proxies) proxy.delayMs = delayMs;
  }

  beforeAll(async () => {
    const ports = await findFreePorts(3);
    proxies = await Promise.all(ports.map((port) => Proxy.to(port, { noDelay: true })));
    const peers = proxies.map(({ port }) => port);
    apps = await Promise.all(ports.map((port, index) => startApp(port, peers, peers[index])));
    await eventually('each peer has both links', async () => {
      const lists = (await Promise.all(apps.map(() => call('db/getPeers')))) as { state: string }[][];
      return lists.flat().filter(({ state }) => state === 'connected').length === 6;
    });
    await waitUntilReady();
    expect(await call('auth/runMigrations')).toBeNull();
  });
  afterEach(() => delayLinks(0));
  afterAll(async () => {
    await killApps();
    await Promise.all(proxies.map((proxy) => proxy.close()));
  });

  test.each([
    ['the storage of Better Auth', 'storage', 'delete'],
    ['the cache of NestJS', 'cache', 'del'],
  ])('the next process sees a save and a delete in %s', async (_name, target, remove) => {
    delayLinks(100);
    // Each round starts at another process.
    for (const value of ['a', 'b', 'c']) {
      await call(`${target}/set`, 'cart', value);
      expect(await call(`${target}/get`, 'cart')).toBe(value);
      await call(`${target}/${remove}`, 'cart');
      expect(await call(`${target}/get`, 'cart')).toBeNull();
    }
  });

  describe('Better Auth', () => {
    test('the next process sees a login and a logout', async () => {
      for (let round = 0; round < 3; round++) {
        const email = `user${round}@example.com`;
        const login = await send(await requestMagicLink(email));
        const [cookie = ''] = String(login.headers.get('set-cookie')).split(';');
        const afterLogin = await send('/api/auth/get-session', { cookie });
        expect(await afterLogin.json()).toMatchObject({ user: { email } });
        await send('/api/auth/sign-out', { cookie }, {});
        const afterLogout = await send('/api/auth/get-session', { cookie });
        expect(await afterLogout.json()).toBeNull();
      }
    });

    test('a magic link that reaches all processes at once logs in once', async () => {
      const emails = Array.from({ length: 60 }, (_, index) => `racer${index}@example.com`);
      for (const link of await Promise.all(emails.map(requestMagicLink))) {
        const responses = await Promise.all(apps.map(() => send(link)));
        expect(responses.map(({ status }) => status).sort()).toEqual([200, 302, 302]);
        expect(responses.filter(({ headers }) => headers.has('set-cookie'))).toHaveLength(1);
      }
    });

    test('the rate limit is exact', async () => {
      const counts = await countStatuses('/api/auth/ok', { 'x-forwarded-for': '192.0.2.1' });
      expect(counts).toEqual({ 200: LIMIT, 429: 30 - LIMIT });
    });

    test('a long path or token is no server error', async () => {
      expect((await send(`/api/auth/${LONG_NAME}`)).status).toBe(404);
      expect((await send(`/api/auth/magic-link/verify?token=${LONG_NAME}`)).status).toBe(302);
    });

    test('values and counters expire', async () => {
      expect(await call('storage/set', 'brief-value', 'text', 0.2)).toBeNull();
      expect(await call('storage/increment', 'brief-counter', 0.2)).toBe(1);
      for (const key of ['brief-value', 'brief-counter']) {
        await eventually(`${key} has expired`, async () => (await call('storage/get', key)) === null);
      }
    });
  });

  describe('NestJS', () => {
    test('the interceptor caches a long path for all processes', async () => {
      const path = `/cached/${LONG_NAME}`;
      const page = await (await send(path)).text();
      // The interceptor does not await its save.
      await eventually('each process has the page', async () => {
        return !(await Promise.all(apps.map(() => call('cache/get', path)))).includes(null);
      });
      for (const response of await Promise.all(apps.map(() => send(path)))) {
        expect(await response.text()).toBe(page);
      }
    });

    test.each([
      ['a block that outlasts the window', '/long-block/a', 10],
      ['a long key', `/long-block/${LONG_NAME}`, 10],
      ['no block', '/no-block', 1],
    ])('the throttler is exact with %s', async (_name, path, blockedHours) => {
      expect(await countStatuses(path)).toEqual({ 200: LIMIT, 429: 30 - LIMIT });
      const { headers } = await send(path);
      expect(Number(headers.get('retry-after')) / 3600).toBeCloseTo(blockedHours, 1);
    });

    test('a short block ends although requests continue, and a new window starts', async () => {
      await eventually('the block starts', async () => (await send('/short-block')).status === 429);
      await eventually('the block ends', async () => (await send('/short-block')).status === 200);
      const { headers } = await send('/short-block');
      expect(Number(headers.get('x-ratelimit-remaining'))).toBe(LIMIT - 2);
    });

    test('a broadcast of a gateway reaches the clients of all processes', async () => {
      const sockets = apps.map(({ url }) =>
        io(`${url}/chat`, { transports: ['websocket'], ackTimeout: 10_000 }),
      );
      try {
        const heard = sockets.map((socket) => {
          const messages: number[] = [];
          socket.on('said', (message: number) => messages.push(message));
          return messages;
        });
        for (const socket of sockets) {
          await eventually(
            'the gateway sees all clients',
            async () => (await socket.emitWithAck('count')) === 3,
          );
        }
        for (const [index, socket] of sockets.entries()) socket.emit('say', index);
        await eventuallyPasses('each client has each message', () => {
          for (const messages of heard) expect(messages.toSorted()).toEqual([0, 1, 2]);
        });
      } finally {
        for (const socket of sockets) socket.close();
      }
    });

    test('a shutdown closes the database after the hooks of the application', async () => {
      const { child } = apps.pop() as App;
      child.kill('SIGTERM');
      await eventually('the process has exited by itself', () => child.exitCode === 0);
      expect(await call('cache/get', 'stopped')).toBe(child.pid);
    });
  });
});

describe('on one shared peer', () => {
  afterAll(killApps);

  test('after a kill of the owner, saves and deletes are repeated, and counts are not', async () => {
    const [port] = (await findFreePorts(1)) as [number];
    const owner = await startApp(port, [port]);
    apps = [await startApp(port, [port])];
    await waitUntilReady();
    expect(await call('storage/set', 'logout', 'text')).toBeNull();

    // The frozen owner answers nothing, so each call is in flight at the kill.
    owner.child.kill('SIGSTOP');
    const [save, deletion, cacheSave, ...counts] = await Promise.all([
      startCall('storage/set', 'login', 'text'),
      startCall('storage/delete', 'logout'),
      startCall('cache/set', 'page', 'text'),
      startCall('storage/increment', 'attempts', 60),
      startCall('throttler/increment', 'attempts', 60_000, LIMIT, 0, 'default'),
    ]);
    // After one more request, the process has sent the calls.
    await send('/');
    await stopProcess(owner.child, 'SIGKILL');

    expect(await save.json()).toBeNull();
    expect(await deletion.json()).toBeNull();
    expect(await cacheSave.json()).toBe('text');
    for (const count of counts) expect(await count.json()).toEqual({ error: 'OUTCOME_UNKNOWN' });
    expect(await call('storage/get', 'login')).toBe('text');
    expect(await call('storage/get', 'logout')).toBeNull();
    expect(await call('cache/get', 'page')).toBe('text');
  });
});
