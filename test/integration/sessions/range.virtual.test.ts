/** What a session does at the ends of its range: after ten minutes, and beyond 2 KB. */
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { io } from 'socket.io-client';
import { connect } from '../../../src/client/connect.ts';
import { type ConfigInput, type Database, type Peer, sessionFromCookie } from '../../../src/index.ts';
import { formatSession, parseSession } from '../../../src/model/base/session-token.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { declare, nameBuckets, writeToAll } from './many-buckets.ts';
import { record, retryWhileBehind } from './peer-pair.ts';
import { setSessionWait } from '../../tools/set-session-wait.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

setSessionWait(1_000);

jest.setTimeout(60_000);
const MINUTE_MS = 60_000;
const fixture = new PeerFixture();

/** The clock before a test shifts it. */
let realNow: () => number;
/** How far the clocks of the peers are ahead of `realNow`. */
let shiftMs: number;

beforeEach(() => {
  realNow = Date.now;
  shiftMs = 0;
});
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

function open(more: Partial<ConfigInput> = {}): Promise<Peer> {
  const buckets = { other: {}, visits: { policy: 'counter' } } as const;
  const config = { cluster: TEST_CLUSTER, storage: 'memory' } as const;
  return fixture.openWith({ ...config, buckets, ...more }, { clock: () => realNow() + shiftMs });
}

/** Returns a token with a write that no other peer receives. */
const loseWrite = async (): Promise<string> => record(await open(), (db) => db.set('cart', 'tea'));

const listBuckets = (token: string): string[] =>
  Array.from(parseSession(token).rows.values(), ({ bucket }) => bucket);

const shiftClientClock = (ms: number): unknown =>
  jest.spyOn(Date, 'now').mockImplementation(() => realNow() + ms);

describe('a row', () => {
  test('blocks its session for ten minutes, although the session stays in use', async () => {
    const peer = await open();
    let token = await loseWrite();
    const outcomes = [];
    for (const minutes of [0, 9, 10.1]) {
      shiftMs = minutes * MINUTE_MS;
      const session = peer.session(token);
      await session.incr('pages', 1, { bucket: 'visits' });
      outcomes.push(await session.get('cart').catch((error: unknown) => (error as { code: string }).code));
      token = session.sessionToken();
    }
    expect(outcomes).toEqual(['SESSION_BEHIND', 'SESSION_BEHIND', undefined]);
    expect(listBuckets(token)).toEqual(['visits']);
  });

  test('is not renewed by a read, and an old write adds none', async () => {
    const peer = await open();
    const unlinked = await open();
    await peer.set('k', 1);
    shiftMs = 9 * MINUTE_MS;
    const token = await record(peer, (db) => Promise.all([db.get('k'), db.keys().toArray()]));
    expect(await getOutcomeCode(unlinked.session(token).get('k'))).toBe('SESSION_BEHIND');
    shiftMs = 10.1 * MINUTE_MS;
    expect(await unlinked.session(token).get('k')).toBeUndefined();
    expect(await record(peer, (db) => Promise.all([db.get('k'), db.keys().toArray()]))).toBe('new');
    expect(peer.sessionToken()).toBe('new');
  });

  test('with a time far in the future blocks nothing, and does not move the clock', async () => {
    const peer = await open();
    const session = parseSession(await loseWrite());
    const rows = Array.from(session.rows.values(), (row) => ({ ...row, time: 2 ** 47 }));
    const forged = peer.session(formatSession(session, rows));
    const { timestamp } = await forged.set('k', 1);
    expect(parseInt(timestamp.slice(0, 12), 16)).toBeLessThanOrEqual(realNow());
    const unlinked = await open();
    expect(await getOutcomeCode(unlinked.session(forged.sessionToken()).get('k'))).toBe('SESSION_BEHIND');
  });

  test('does not end early when the session reads a write with a forged cause', async () => {
    const peer = await open();
    const honest = peer.session(await record(peer, (db) => db.set('cart', 'tea')));
    const session = parseSession(await record(peer, (db) => db.set('later', 1)));
    const rows = Array.from(session.rows.values(), (row) => ({ ...row, time: row.time - 9 * MINUTE_MS }));
    const other = await open({ peers: [peer.port] });
    await eventually('the write has arrived', async () => (await other.get('later')) === 1);
    await retryWhileBehind(() => other.session(formatSession(session, rows)).set('board', 1));
    await eventually('the forged write has arrived', async () => (await peer.get('board')) === 1);
    await retryWhileBehind(() => honest.get('board'));
    shiftMs = 2 * MINUTE_MS;
    await honest.incr('pages', 1, { bucket: 'visits' });
    const kept = [...parseSession(honest.sessionToken()).rows.values()];
    expect(kept.filter(({ bucket, isWrite }) => bucket === 'default' && isWrite)).toHaveLength(1);
  });

  test('of another cluster is refused only until it ends', async () => {
    const peer = await open({ cluster: 'another' });
    const token = await loseWrite();
    expect(await getOutcomeCode(peer.session(token).get('cart'))).toBe('SESSION_INVALID');
    shiftMs = 10.1 * MINUTE_MS;
    expect(await peer.session(token).get('cart')).toBeUndefined();
  });

  test.each([-60, 60])('holds for a client whose clock is off by %d minutes', async (minutes) => {
    const peer = await open();
    const token = await loseWrite();
    shiftClientClock(minutes * MINUTE_MS);
    await using client = await connect(peer.url, { timeoutMs: 5_000 });
    const session = client.session(token);
    await session.set('k', 1, { bucket: 'other' });
    expect(await getOutcomeCode(client.session(session.sessionToken()).get('cart'))).toBe('SESSION_BEHIND');
  });
});

test('a cause ends ten minutes after its own write, although the value is renewed', async () => {
  const writer = await open();
  const peer = await open({ peers: [writer.port] });
  await peer.whenReady();
  const token = await record(writer, (db) => db.set('record', 1));
  await eventually('the entry is written', () => peer.session(token).set('index', 1));
  const countRows = async (): Promise<number> => {
    await peer.touch('index', { ttlMs: 60 * MINUTE_MS });
    return listBuckets(await record(peer, (db) => db.get('index'))).length;
  };
  await writer.close();
  shiftMs = 9 * MINUTE_MS;
  expect(await countRows()).toBe(2);
  shiftMs = 10.1 * MINUTE_MS;
  expect(await countRows()).toBe(1);
});

test('a peer that has not caught up since its start serves no session', async () => {
  const [port = 0] = await findFreePorts(1);
  const proxy = await Proxy.to(port);
  try {
    const old = await open({ port });
    await old.set('k', 1);
    shiftMs = 60 * MINUTE_MS;
    const token = await record(old, (db) => db.get('k'));
    proxy.partition();
    const started = await open({ peers: [proxy.port], gossip: { dialBackoffMs: [10, 50] } });
    expect(await getOutcomeCode(started.session(token).get('k'))).toBe('SESSION_BEHIND');
    proxy.heal();
    await started.whenReady();
    expect(await started.session(token).get('k')).toBe(1);
  } finally {
    await proxy.close();
  }
});

describe('a cookie', () => {
  /** Serves one page, which counts a visit and reads the cart. */
  async function browse(db: Database, token: string): Promise<{ token: string; outcome: unknown }> {
    const appendHeader = jest.fn<(name: string, value: string) => void>();
    const response = { writeHead: jest.fn(), removeHeader: jest.fn(), appendHeader };
    const session = sessionFromCookie(db, { headers: { cookie: `rumeur-session=${token}` } }, response);
    await session.incr('pages', 1, { bucket: 'visits' });
    const outcome = await session.get('cart').catch((error: unknown) => (error as { code: string }).code);
    response.writeHead(200);
    const [, next = ''] = /=([^;]+)/.exec(appendHeader.mock.lastCall?.[1] ?? '') ?? [];
    return { token: next, outcome };
  }

  test('loses a row after ten minutes on the clock of the web server, although each page renews it', async () => {
    const peer = await open();
    const first = await browse(peer, await loseWrite());
    expect(first.outcome).toBe('SESSION_BEHIND');
    shiftClientClock(10.1 * MINUTE_MS);
    const second = await browse(peer, first.token);
    expect(second.outcome).toBeUndefined();
  });

  test('keeps its rows at a web server whose clock is an hour ahead', async () => {
    const peer = await open();
    const token = await loseWrite();
    shiftClientClock(60 * MINUTE_MS);
    const first = await browse(peer, token);
    const second = await browse(peer, first.token);
    expect(second.outcome).toBe('SESSION_BEHIND');
  });
});

describe('a token', () => {
  const names = nameBuckets(200);

  test('has one row after a scan, or a read of scattered keys', async () => {
    const peer = await open();
    const keys = Array.from({ length: 2_000 }, (_, i) => `key-${i}`);
    await Promise.all(keys.map((key) => peer.set(key, 1)));
    const scattered = keys.filter((_, i) => i % 3 === 0);
    const ofKeys = await record(peer, (db) => db.getMany(scattered));
    const ofScan = await record(peer, (db) => db.entries().toArray());
    expect(ofKeys.length).toBeLessThan(80);
    expect(ofScan.length).toBeLessThan(80);
  });

  test('drops reads silently, then the oldest writes with one warning', async () => {
    const peer = await open({ buckets: declare(names) });
    const onWarning = jest.fn();
    await using client = await connect(peer.url, { onWarning });
    const session = client.session();
    await writeToAll(peer, names);
    await session.set('k', 1);
    await Promise.all(names.map((bucket) => session.get('k', { bucket })));
    expect(listBuckets(session.sessionToken())).toContain('default');
    expect(onWarning).not.toHaveBeenCalled();

    for (const bucket of names) await session.set('k', 2, { bucket });
    const token = session.sessionToken();
    const kept = listBuckets(token);
    expect(token.length).toBeLessThanOrEqual(2000);
    expect(kept).toEqual(names.slice(-kept.length));

    session.sessionToken();
    const continued = client.session(token);
    await Promise.all(names.map((bucket) => continued.set('k', 3, { bucket })));
    continued.sessionToken();
    expect(onWarning.mock.calls).toMatchObject([[{ code: 'LIMIT_REACHED' }]]);
  });

  test('has at most 2 KB over HTTP and Socket.IO, after a scan of many shards', async () => {
    const peer = await open({ buckets: { wide: { shards: 128 } } });
    const keys = Array.from({ length: 500 }, (_, i) => `key-${i}`);
    await eventually('the shards serve', () =>
      Promise.all(keys.map((key) => peer.bucket('wide').set(key, 1))),
    );
    const response = await fetch(`${peer.url}/keys?bucket=wide`, { headers: { 'Rumeur-Session': 'new' } });
    const socket = io(peer.url, { transports: ['websocket'] });
    const reply = (await socket.emitWithAck('keys', { bucket: 'wide', session: 'new' })) as {
      session: string;
    };
    socket.disconnect();
    for (const token of [response.headers.get('rumeur-session') ?? '', reply.session]) {
      expect(token.length).toBeLessThanOrEqual(2000);
      expect(listBuckets(token).length).toBeGreaterThanOrEqual(45);
    }
  });
});

describe.each([
  ['exact', '2qt6i41_!default.5rjsGFdysZk04eW7PGWNj.1.1-0w8n0pa9vf9c!qoyg4q'],
  ['shortened', '2qt6i41_!*.5rjsG.1jbd6cu.1jbd6cu-0w8n0pabpfzv!dbud8k'],
])('a token of another format, %s,', (_, token) => {
  const INVALID = expect.objectContaining({ code: 'SESSION_INVALID' }) as unknown as Error;

  test('is refused by name through every interface, and changes nothing', async () => {
    const peer = await open();
    await using client = await connect(peer.url);
    expect(() => peer.session(token)).toThrow(INVALID);
    expect(() => client.session(token)).toThrow(INVALID);
    const headers = { 'Rumeur-Session': token };
    const put = await fetch(`${peer.url}/key/k`, { method: 'PUT', body: '1', headers });
    expect(await put.json()).toMatchObject({ code: 'SESSION_INVALID' });
    const stream = await fetch(`${peer.url}/changes`, { headers });
    expect(await stream.json()).toMatchObject({ code: 'SESSION_INVALID' });
    const socket = io(peer.url, { transports: ['websocket'] });
    const reply: unknown = await socket.emitWithAck('set', 'k', 1, { session: token });
    socket.disconnect();
    expect(JSON.stringify(reply)).toContain('SESSION_INVALID');
    expect(await peer.has('k')).toBe(false);
  });

  test('is deleted from the cookie, so that the next request starts a new session', async () => {
    const peer = await open();
    const response = { writeHead: jest.fn(), removeHeader: jest.fn(), appendHeader: jest.fn() };
    const request = { headers: { cookie: `rumeur-session=${token}` } };
    expect(() => sessionFromCookie(peer, request, response)).toThrow(INVALID);
    expect(response.appendHeader).toHaveBeenCalledWith('set-cookie', expect.stringContaining('=; Max-Age=0'));
  });
});
