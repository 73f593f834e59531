import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { Browser, Page } from 'playwright-core';
import { io } from 'socket.io-client';
import { eventually } from '../../tools/eventually.ts';
import { isLong } from '../../tools/long.ts';
import { ROOT } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { launchChromium } from './chromium.ts';
import { expectAccessible } from './console/visit.ts';

const ALL = [0, 1, 2];
const USERS = ['Ada', 'Bob', '<i>Eve</i>'];
const folder = mkdtempSync(join(tmpdir(), 'rumeur-chat-'));
const pageErrors: string[] = [];
let browser: Browser;
let launcher: ChildProcess;
let ports: number[];
let output = '';
let lastAddress = 1;

const getUrl = (server: number): string => `http://localhost:${String(ports[server])}`;
/** The login limit counts by address, so each client gets its own. */
const takeAddress = (): string => `127.0.0.${++lastAddress}`;

/** Starts the example in its own process group, as a terminal does. */
async function startChat(): Promise<void> {
  const from = output.length;
  const env = { ...process.env, CHAT_PORTS: ports.slice(0, 3).join(), CHAT_PEERS: ports.slice(3).join() };
  launcher = spawn(process.execPath, [join(ROOT, 'examples/chat/start.mjs')], {
    cwd: folder,
    env,
    detached: true,
  });
  for (const stream of [launcher.stdout, launcher.stderr]) {
    stream?.setEncoding('utf8').on('data', (text: string) => (output += text));
  }
  await eventually('the chat starts', () => /Ctrl-C|did not start/.test(output.slice(from)), {
    withinMs: 60_000,
  });
  for (const server of ALL) expect(output.slice(from)).toContain(getUrl(server));
}

interface Call {
  readonly cookie?: string;
  readonly localAddress?: string;
}

/** Sends the headers of a request. The returned function sends the body and waits for the response. */
function open(server: number, method: string, path: string, { cookie = '', localAddress }: Call = {}) {
  const headers = { cookie, 'content-type': 'application/json', expect: '100-continue' };
  const sent = request({
    host: '127.0.0.1',
    port: ports[server],
    method,
    path,
    headers,
    localAddress,
    agent: false,
  });
  const responded = once(sent, 'response') as Promise<[IncomingMessage]>;
  const finish = async (body?: object): Promise<IncomingMessage> => {
    sent.end(JSON.stringify(body));
    return (await responded)[0];
  };
  return { accepted: once(sent, 'continue'), finish };
}

async function getUser(server: number, cookie: string): Promise<string | undefined> {
  const response = await open(server, 'GET', '/session', { cookie }).finish();
  return ((await json(response)) as { user?: string }).user;
}

/** Returns the session cookie. It retries, because a login fails during an election. */
const logIn = (server: number, user: string, cookie = ''): Promise<string> =>
  eventually(`${user} logs in`, async () => {
    const login = open(server, 'POST', '/session', { cookie, localAddress: takeAddress() });
    const { headers } = await login.finish({ user, password: 'gossip' });
    return headers['set-cookie']?.[0]?.split(';')[0] ?? '';
  });

const waitForUser = (cookie: string, user: string | undefined): Promise<unknown> =>
  Promise.all(
    ALL.map((server) =>
      eventually(`the user is ${String(user)}`, async () => (await getUser(server, cookie)) === user),
    ),
  );

async function visit(server: number, context = browser.newContext()): Promise<Page> {
  const page = await (await context).newPage();
  page.setDefaultTimeout(20_000);
  page.on('pageerror', (error) => pageErrors.push(String(error.stack)));
  await page.goto(getUrl(server));
  return page;
}

async function submitLogin(page: Page, user: string): Promise<void> {
  await page.getByLabel('Name').fill(user);
  await page.getByLabel('Password').fill('gossip');
  await eventually(`${user} logs in`, async () => {
    const responded = page.waitForResponse((response) => response.request().method() === 'POST');
    await page.getByRole('button', { name: 'Log in' }).click();
    return (await responded).ok();
  });
}

const waitForList = (page: Page, list: string, expected: readonly string[]): Promise<unknown> =>
  eventually(`${list} is right`, async () => {
    const items = await page.locator(`${list} li`).allTextContents();
    expect(items.sort()).toEqual(expected.toSorted());
    return true;
  });

async function expectDelivery(sender: Page, text: string, receivers: readonly Page[]): Promise<void> {
  await sender.getByRole('textbox', { name: 'Message' }).fill(text);
  await sender.getByRole('button', { name: 'Send' }).click();
  for (const page of receivers) await page.getByRole('log').getByText(text, { exact: true }).waitFor();
}

describe('examples/chat', () => {
  const pages = [] as unknown as [Page, Page, Page];

  beforeAll(async () => {
    // Chromium opens ports too, so it starts before the free ports are chosen.
    browser = await launchChromium();
    ports = await findFreePorts(6);
    await startChat();
  }, 90_000);

  afterAll(async () => {
    if (launcher.exitCode === null) process.kill(-Number(launcher.pid), 'SIGKILL');
    await browser.close();
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    expect(pageErrors).toEqual([]);
  });

  test('a login is valid at once at the other processes, and replaces the session id', async () => {
    const cookie = await logIn(0, 'Ada');
    expect(await Promise.all([getUser(1, cookie), getUser(2, cookie)])).toEqual(['Ada', 'Ada']);

    const first = await logIn(0, 'Ada');
    const second = await logIn(0, 'Bob', first);
    await waitForUser(second, 'Bob');
    await waitForUser(first, undefined);
  });

  test('the login limit counts the attempts at all processes', async () => {
    const statuses = await eventually('eight attempts finish without an election', async () => {
      const localAddress = takeAddress();
      const attempts = [0, 1, 2, 0, 1, 2, 0, 1].map((server) =>
        open(server, 'POST', '/session', { localAddress }).finish({ user: 'Eve', password: 'guess' }),
      );
      const codes = (await Promise.all(attempts)).map(({ statusCode }) => statusCode);
      if (codes.includes(503)) return undefined;
      return codes.sort();
    });
    expect(statuses).toEqual([401, 401, 401, 401, 401, 429, 429, 429]);
  });

  test('a request that saves the session after a logout does not undo the logout', async () => {
    const cookie = await logIn(0, 'Ada');
    await waitForUser(cookie, 'Ada');
    // These requests load the session and then wait for their bodies.
    const saves = ALL.map((server) => open(server, 'PUT', '/session/draft', { cookie }));
    await Promise.all(saves.map(({ accepted }) => accepted));
    await waitForUser(cookie, 'Ada');

    expect((await open(0, 'DELETE', '/session', { cookie }).finish()).statusCode).toBe(204);
    await waitForUser(cookie, undefined);
    for (const [server, { finish }] of saves.entries()) {
      // The status proves that the request had loaded the session before the logout.
      expect((await finish({ draft: 'late' })).statusCode).toBe(204);
      // A peer's writes replicate in order, so the late save arrives before this login.
      await waitForUser(await logIn(server, 'Bob'), 'Bob');
    }
    for (const server of ALL) expect(await getUser(server, cookie)).toBeUndefined();
  });

  test('a socket needs a session and the origin of the page', async () => {
    const connect = (cookie: string, origin: string): Promise<unknown> => {
      const extraHeaders = { cookie, origin };
      const socket = io(getUrl(0), {
        transports: ['websocket'],
        extraHeaders,
        reconnection: false,
        forceNew: true,
      });
      return new Promise((resolve) => {
        socket.onAny(() => resolve('admitted'));
        socket.on('disconnect', resolve).on('connect_error', () => resolve('refused'));
      }).finally(() => socket.close());
    };
    const cookie = await logIn(0, 'Ada');
    expect(await connect(cookie, getUrl(0))).toBe('admitted');
    expect(await connect(cookie, 'http://localhost:1')).toBe('refused');
    expect(await connect('', getUrl(0))).toBe('io server disconnect');
  });

  test('a message reaches the users of all three processes, as plain text', async () => {
    for (const [server, user] of USERS.entries()) {
      const page = await visit(server);
      await page.getByText(`Served by chat-${server + 1}`).waitFor();
      if (server === 0) await expectAccessible(page);
      await submitLogin(page, user);
      pages.push(page);
    }
    const online = USERS.map((user, server) => `${user} on chat-${server + 1}`);
    for (const page of pages) await waitForList(page, '#users', online);
    for (const [server, page] of pages.entries()) await expectDelivery(page, `<img src=x> ${server}`, pages);
    await expectAccessible(pages[0]);
  }, 90_000);

  test('a logout disconnects the sockets of the session at every process', async () => {
    const context = browser.newContext();
    const first = await visit(0, context);
    await submitLogin(first, 'Dan');
    const cookies = await (await context).cookies();
    await waitForUser(cookies.map(({ name, value }) => `${name}=${value}`).join('; '), 'Dan');
    const tabs = [first, await visit(1, context), await visit(2, context)];
    await eventually(
      'Dan is online three times',
      async () => (await first.locator('#users').getByText('Dan').count()) === 3,
    );

    await first.getByRole('button', { name: 'Log out' }).click();
    for (const tab of tabs) await tab.getByRole('button', { name: 'Log in' }).waitFor();
    await waitForList(pages[0], '#users', ['Ada on chat-1', 'Bob on chat-2', '<i>Eve</i> on chat-3']);
    await (await context).close();
  }, 60_000);

  test('after kill -9, the process and its user leave the lists, and the chat continues', async () => {
    const [ada, bob, eve] = pages;
    const pid = Number(/chat-3 .*kill -9 (\d+)/.exec(output)?.[1]);
    const killedAt = performance.now();
    process.kill(pid, 'SIGKILL');
    for (const page of [ada, bob]) {
      await waitForList(page, '#users', ['Ada on chat-1', 'Bob on chat-2']);
      await waitForList(page, '#servers', ['chat-1', 'chat-2']);
    }
    const elapsedMs = Math.round(performance.now() - killedAt);
    process.stderr.write(`presence was right ${elapsedMs} ms after kill -9\n`);
    if (isLong) expect(elapsedMs).toBeLessThan(5000);

    await eve.getByRole('status').getByText('chat-3 is unreachable').waitFor();
    await eve.getByRole('link', { name: 'chat-1' }).click();
    await waitForList(bob, '#users', ['Ada on chat-1', '<i>Eve</i> on chat-1', 'Bob on chat-2']);
    await expectDelivery(eve, 'I am back', pages);
    await logIn(1, 'Dan');
  }, 60_000);

  test('Ctrl-C stops every process, and the job runs once even after a restart', async () => {
    const interrupt = async (): Promise<void> => {
      process.kill(-Number(launcher.pid), 'SIGINT');
      // The servers share the launcher's pipes, so `close` also waits for them.
      expect(await once(launcher, 'close')).toEqual([0, null]);
    };
    await eventually('the job has run', () => output.includes('ran the nightly job'));
    await interrupt();
    await Promise.all(browser.contexts().map((context) => context.close()));
    // Each process checks whether the job is due before it reports that it is ready.
    await startChat();
    await interrupt();

    const days = [...output.matchAll(/ran the nightly job for (\S+)/g)].map(([, day]) => day);
    // The job may repeat only after a failure, which an election can cause.
    const failures = output.split('The nightly job failed').length - 1;
    const repeats = days.length - new Set(days).size;
    expect(repeats).toBeLessThanOrEqual(failures);
  }, 120_000);
});
