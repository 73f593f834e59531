import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { Browser, Page, WebSocketRoute } from 'playwright-core';
import { io } from 'socket.io-client';
import { connect } from '../../../src/client/connect.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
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
const getPid = (server: number): number =>
  Number(new RegExp(`chat-${server + 1} .*kill -9 (\\d+)`).exec(output)?.[1]);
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
  readonly body?: object;
}

async function call(server: number, method: string, { cookie = '', localAddress, body }: Call) {
  const headers = { cookie, 'content-type': 'application/json' };
  const target = { host: '127.0.0.1', port: ports[server], path: '/session' };
  const sent = request({ ...target, method, headers, localAddress, agent: false });
  sent.end(JSON.stringify(body));
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return response;
}

async function getUser(server: number, cookie: string): Promise<string | undefined> {
  const response = await call(server, 'GET', { cookie });
  return ((await json(response)) as { user?: string }).user;
}

/** Returns the session cookie. It retries, because a login fails during an election. */
const logIn = (server: number, user: string, cookie = ''): Promise<string> =>
  eventually(`${user} logs in`, async () => {
    const body = { user, password: 'gossip' };
    const { headers } = await call(server, 'POST', { cookie, localAddress: takeAddress(), body });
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

/** Sends the messages within one task of the page, which is faster than any user. */
const submitMessages = (page: Page, texts: readonly string[]): Promise<void> =>
  page.evaluate(`for (const text of ${JSON.stringify(texts)}) {
    document.getElementById('text').value = text;
    document.getElementById('send').click();
  }`);

const numberTexts = (word: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${word} ${i + 1}`);

/** Waits until the messages that start with `word` are stored, and are exactly these. */
const waitForMessages = (page: Page, word: string, expected: readonly string[]): Promise<unknown> =>
  eventuallyPasses(`the messages "${word}" are right`, async () => {
    const texts = await page.locator('#messages p:has-text("via chat") span').allTextContents();
    expect(texts.filter((text) => text.startsWith(word))).toEqual(expected);
  });

/** Logs in on a page whose WebSocket the test can cut, or make deaf. */
async function visitThroughRelay(server: number, user: string) {
  const context = await browser.newContext();
  const relay = { opened: Promise.resolve(), isDeaf: false, socket: undefined as WebSocketRoute | undefined };
  await context.routeWebSocket(/socket\.io/, async (socket) => {
    relay.socket = socket;
    await relay.opened;
    socket.connectToServer().onMessage((data) => relay.isDeaf || socket.send(data));
  });
  const page = await visit(server, Promise.resolve(context));
  await submitLogin(page, user);
  await page.locator('#messages p').first().waitFor();
  return { page, relay, [Symbol.asyncDispose]: () => context.close() };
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
        call(server, 'POST', { localAddress, body: { user: 'Eve', password: 'guess' } }),
      );
      const codes = (await Promise.all(attempts)).map(({ statusCode }) => statusCode);
      if (codes.includes(503)) return undefined;
      return codes.sort();
    });
    expect(statuses).toEqual([401, 401, 401, 401, 401, 429, 429, 429]);
  });

  test('a socket needs a session and the origin of the page', async () => {
    const openSocket = (cookie: string, origin: string): Promise<unknown> => {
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
    expect(await openSocket(cookie, getUrl(0))).toBe('admitted');
    expect(await openSocket(cookie, 'http://localhost:1')).toBe('refused');
    expect(await openSocket('', getUrl(0))).toBe('io server disconnect');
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

    await first.getByRole('textbox', { name: 'Message' }).fill('A private draft');
    await first.getByRole('button', { name: 'Log out' }).click();
    for (const tab of tabs) await tab.getByRole('button', { name: 'Log in' }).waitFor();
    await eventually('no cookie is left', async () => (await (await context).cookies()).length === 0);
    await waitForList(pages[0], '#users', ['Ada on chat-1', 'Bob on chat-2', '<i>Eve</i> on chat-3']);
    await (await context).close();
  }, 60_000);

  test('a broadcast shows who is typing at another process', async () => {
    const [ada, bob] = pages;
    await eventually('Bob sees it', async () => {
      await ada.getByRole('textbox', { name: 'Message' }).fill('Hm');
      return bob.getByText('Ada is typing').isVisible();
    });
  });

  test('messages that wait at a paused process keep their order', async () => {
    const texts = numberTexts('Paused', 8);
    process.kill(getPid(0), 'SIGSTOP');
    await submitMessages(pages[0], texts).finally(() => process.kill(getPid(0), 'SIGCONT'));
    for (const page of pages) await waitForMessages(page, 'Paused', texts);
  }, 60_000);

  test('a message whose reply was lost is shown once, and in its place', async () => {
    await using fay = await visitThroughRelay(0, 'Fay');
    fay.relay.isDeaf = true;
    await submitMessages(fay.page, ['Repeated 1', 'Repeated 2']);
    await pages[1].getByText('Repeated 1').waitFor();
    await submitMessages(pages[1], ['Repeated?']);
    await waitForMessages(pages[0], 'Repeated', ['Repeated 1', 'Repeated?']);
    await fay.relay.socket?.close();
    fay.relay.isDeaf = false;
    for (const page of [fay.page, ...pages]) {
      await waitForMessages(page, 'Repeated', ['Repeated 1', 'Repeated?', 'Repeated 2']);
    }
  }, 60_000);

  test('a user who was away gets every message, and keeps the place while reading', async () => {
    await using gus = await visitThroughRelay(1, 'Gus');
    const { page, relay } = gus;
    const texts = numberTexts('Missed', 60);
    const outage = Promise.withResolvers<undefined>();
    relay.opened = outage.promise;
    await relay.socket?.close();
    await page.getByRole('status').getByText('chat-2 is unreachable').waitFor();
    for (const end of [20, 40, 60]) {
      await submitMessages(pages[0], texts.slice(end - 20, end));
      await waitForMessages(pages[0], 'Missed', texts.slice(0, end));
    }
    outage.resolve(undefined);
    await waitForMessages(page, 'Missed', texts);
    expect(await page.locator('body').textContent()).not.toContain('unreachable');

    await page.reload();
    await waitForMessages(page, 'Missed', texts.slice(10));
    await page.getByRole('button', { name: 'Show earlier messages' }).click();
    await waitForMessages(page, 'Missed', texts);
    expect(await page.getByText('Show earlier messages').isVisible()).toBe(false);

    const getTop = async (text: string) => (await page.getByText(text, { exact: true }).boundingBox())?.y;
    const top = await getTop('Missed 11');
    expect(top).toBeGreaterThan(0);
    await expectDelivery(pages[0], 'While Gus reads', [page]);
    await eventuallyPasses('the text stays', async () =>
      expect(await getTop('Missed 11')).toBeCloseTo(Number(top), -1),
    );
    await expectDelivery(page, 'From Gus', pages);
    await expectDelivery(pages[0], 'To Gus', [page]);
    expect(await getTop('To Gus')).toBeLessThan(Number((await page.locator('#compose').boundingBox())?.y));

    await page.setViewportSize({ width: 320, height: 568 });
    const presence = await page.getByRole('region', { name: 'Presence' }).boundingBox();
    expect((await page.getByRole('log').boundingBox())?.height).toBeGreaterThan(3 * Number(presence?.height));
  }, 120_000);

  test('a stored message arrives without a broadcast, as after a crash of its process', async () => {
    await using db = await connect(`http://127.0.0.1:${String(ports[3])}`);
    const id = `${Date.now()}-1`;
    await db.set(`messages/${id}`, { id, nonce: '1', user: 'Hal', server: 'chat-4', text: 'Last words' });
    for (const page of pages) await waitForMessages(page, 'Last words', ['Last words']);
  }, 60_000);

  test('after kill -9, the process and its user leave the lists, and the chat continues', async () => {
    const [ada, bob, eve] = pages;
    const unsent = ['Unsent; é=1', `Unsent ${'語'.repeat(493)}`];
    const readDot = (name: string) =>
      eve.evaluate(
        `getComputedStyle(document.querySelector('#servers li:has([href="${name}"])'), '::before').backgroundColor`,
      );
    const green = await readDot(getUrl(2));
    process.kill(getPid(2), 'SIGSTOP');
    await submitMessages(eve, unsent);
    const killedAt = performance.now();
    process.kill(getPid(2), 'SIGKILL');
    for (const page of [ada, bob]) {
      await waitForList(page, '#users', ['Ada on chat-1', 'Bob on chat-2']);
      await waitForList(page, '#servers', ['chat-1', 'chat-2']);
    }
    const elapsedMs = Math.round(performance.now() - killedAt);
    process.stderr.write(`presence was right ${elapsedMs} ms after kill -9\n`);
    if (isLong) expect(elapsedMs).toBeLessThan(5000);

    await eve.getByRole('status').getByText('chat-3 is unreachable').waitFor();
    expect(await eve.getByText('not sent yet').count()).toBe(2);
    expect(await readDot(getUrl(2))).not.toBe(green);
    await eve.getByRole('textbox', { name: 'Message' }).fill('Typed after the kill');
    await eve.keyboard.press('Enter');
    await eve.getByRole('link', { name: 'chat-1' }).click();
    for (const page of pages) await waitForMessages(page, 'Unsent', unsent);
    expect(await eve.getByRole('textbox', { name: 'Message' }).inputValue()).toBe('Typed after the kill');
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
