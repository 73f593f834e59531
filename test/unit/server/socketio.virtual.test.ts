import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { Socket as TcpSocket } from 'node:net';
import type { Socket } from 'socket.io-client';
import { WebSocket } from 'ws';
import { type EventsFixture, startEvents } from '../../tools/events-server.ts';
import {
  call,
  collect,
  connect,
  disconnected,
  callForError,
  nextEvent,
  setReading,
  callForValue,
} from '../../tools/socket-client.ts';
import { eventually } from '../../tools/eventually.ts';
import { longTest } from '../../tools/long.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const MEBIBYTE = 2 ** 20;
const WEBSOCKET = { transports: ['websocket'] };

/** Polls once per turn of the event loop, for a condition that emits no event. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
}

let cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const close of cleanups.reverse()) await close();
  cleanups = [];
});

async function start(...options: Parameters<typeof startEvents>): Promise<EventsFixture> {
  const server = await startEvents(...options);
  cleanups.push(() => server.stop());
  return server;
}

async function client(
  server: EventsFixture,
  options: Parameters<typeof connect>[1] = WEBSOCKET,
): Promise<Socket> {
  const socket = await connect(server.url, options);
  cleanups.push(() => {
    socket.disconnect();
    return Promise.resolve();
  });
  return socket;
}

test('writes the acks of concurrent requests to the socket together', async () => {
  const server = await start();
  const socket = await client(server);
  const writev = jest.spyOn(TcpSocket.prototype, '_writev');
  await Promise.all(Array.from({ length: 50 }, (_, i) => call(socket, 'set', `k${i}`, i)));
  const { port } = new URL(server.url);
  const writes = (writev.mock.contexts as TcpSocket[]).filter(({ localPort }) => localPort === Number(port));
  writev.mockRestore();
  expect(writes.length).toBeGreaterThan(0);
  expect(writes.length).toBeLessThan(25);
});

describe('limits', () => {
  test('rejects a client above the limit with a reason, and accepts one after another has left', async () => {
    const server = await start({ clients: 2 });
    const first = await client(server);
    const other = await client(server, {});
    for (const socket of [first, other]) await callForValue(socket, 'get', 'a');
    await expect(connect(server.url)).rejects.toMatchObject({
      message: expect.stringMatching(/^OVERLOADED: .*2 clients/),
      data: { code: 'OVERLOADED', message: expect.any(String), hint: expect.any(String) },
    });
    expect(server.events.clients).toBe(2);
    first.disconnect();
    await until(() => server.events.clients === 1);
    const newcomer = await client(server);
    expect(await callForValue(newcomer, 'get', 'a')).toBeNull();
  });

  test('evicts an idle client to admit a new one', async () => {
    const server = await start({ clients: 2 });
    const silent = await client(server);
    const active = await client(server);
    await callForValue(active, 'get', 'a');
    await eventually('a new client connects', () => client(server).catch(() => undefined));
    await until(() => !silent.connected);
    expect(active.connected).toBe(true);
  });

  test('evicts a connection that never completes the handshake', async () => {
    const server = await start({ clients: 1 });
    const silent = Array.from({ length: 101 }, () => {
      const ws = new WebSocket(`${server.url}/socket.io/?EIO=4&transport=websocket`);
      ws.on('error', () => undefined);
      return ws;
    });
    cleanups.push(() => {
      for (const ws of silent) ws.terminate();
      return Promise.resolve();
    });
    await Promise.all(silent.map((ws) => once(ws, 'message')));
    await eventually('a client connects', () => client(server).catch(() => undefined));
  });

  test('keeps request capacity for other clients when one client floods the peer', async () => {
    const server = await start({ pendingWrites: 5 });
    const greedy = await client(server);
    const modest = await client(server);
    const release = server.service.holdDisk();
    const requests = [1, 2, 3, 4, 5].map((i) => call(greedy, 'set', `g${i}`, i));
    await call(greedy, 'status');
    requests.push(call(modest, 'set', 'm', 1));
    release();
    const acks = await Promise.all(requests);
    const codes = acks.map(({ error }) => error?.code ?? 'OK');
    expect(codes).toEqual(['OK', 'OK', 'OK', 'OVERLOADED', 'OVERLOADED', 'OK']);
  });

  test('disconnects the slowest readers when the total backlog is too large, and serves the others', async () => {
    const server = await start({ unreadBytes: 8 * MEBIBYTE });
    const reader = await client(server);
    await callForValue(reader, 'set', 'a', 'x'.repeat(MEBIBYTE - 2));
    for (let i = 0; i < 10; i++) {
      const slow = await client(server);
      setReading(slow, false);
      for (let j = 0; j < 5; j++) slow.emit('get', 'a', () => undefined);
      expect(await call(reader, 'get', 'a')).toMatchObject({ found: true });
    }
    await until(() => server.events.clients < 6);
    expect(reader.connected).toBe(true);
    expect(server.reports).toContainEqual({ code: 'OVERLOADED', event: 'responses' });
  });

  test('limits the pending requests of a client', async () => {
    const server = await start({ requestsPerClient: 2 });
    const socket = await client(server);
    const release = server.service.holdDisk();
    const writes = [call(socket, 'set', 'a', 1), call(socket, 'set', 'b', 2)];
    expect(await callForError(socket, 'set', 'c', 3)).toMatchObject({
      code: 'OVERLOADED',
      hint: expect.any(String),
    });
    const other = await client(server);
    const elsewhere = call(other, 'set', 'd', 4);
    release();
    expect(await Promise.all([...writes, elsewhere])).toMatchObject([
      { ok: true },
      { ok: true },
      { ok: true },
    ]);
    expect(await callForValue(socket, 'keys')).toEqual(['a', 'b', 'd']);
  });

  test('limits the bytes of pending writes, but allows a single large write', async () => {
    const server = await start({ clientBufferBytes: 1000 });
    const socket = await client(server);
    const release = server.service.holdDisk();
    const large = call(socket, 'set', 'large', 'x'.repeat(5000));
    expect(await callForError(socket, 'set', 'small', 'x')).toMatchObject({ code: 'OVERLOADED' });
    release();
    expect(await large).toMatchObject({ ok: true });
    expect(await call(socket, 'set', 'small', 'x')).toMatchObject({ ok: true });
  });

  test('limits the watches of a client', async () => {
    const server = await start({ watchesPerClient: 2 });
    const socket = await client(server);
    const { id } = (await callForValue(socket, 'watch')) as { id: string };
    await callForValue(socket, 'watch');
    expect(await callForError(socket, 'watch')).toMatchObject({ code: 'LIMIT_REACHED' });
    await callForValue(socket, 'unwatch', id);
    await callForValue(socket, 'watch');
    expect(server.service.watches.size).toBe(2);
  });

  test('ends the watches of a client that does not read its changes, and notifies it', async () => {
    const server = await start({ clientBufferBytes: MEBIBYTE });
    const slow = await client(server);
    const writer = await client(server);
    const ids = [await callForValue(slow, 'watch'), await callForValue(slow, 'watch', { prefix: 'a' })];
    await callForValue(writer, 'watch', { prefix: 'none of these' });
    setReading(slow, false);
    const value = 'x'.repeat(MEBIBYTE - 2);
    let writes = 0;
    while (server.service.watches.size > 1 && writes < 100) {
      await callForValue(writer, 'set', 'a', value);
      writes++;
    }
    expect(writes).toBeLessThan(100);
    expect(server.service.watches.size).toBe(1);
    const failures = collect(slow, 'failed', 2);
    setReading(slow, true);
    const error = {
      code: 'WATCH_OVERFLOW',
      message: expect.any(String),
      hint: expect.any(String),
      details: { cursor: 'start' },
    };
    expect(await failures).toEqual(
      ids.map((watch) => ({ event: 'watch', id: (watch as { id: string }).id, error })),
    );
    expect(await call(slow, 'watch')).toMatchObject({ ok: true });
  });

  test('rejects requests from a client that does not read its responses', async () => {
    const server = await start({ clientBufferBytes: MEBIBYTE });
    const slow = await client(server);
    await callForValue(slow, 'set', 'a', 'x'.repeat(MEBIBYTE - 2));
    setReading(slow, false);
    const responses = Array.from({ length: 100 }, () => call(slow, 'get', 'a'));
    const bystander = await client(server);
    await callForValue(bystander, 'status');
    setReading(slow, true);
    const all = await Promise.all(responses);
    const refused = all.filter(({ error }) => error?.code === 'OVERLOADED').length;
    expect(refused).toBeGreaterThan(50);
    expect(all.filter(({ ok }) => ok)).toHaveLength(100 - refused);
    expect(await call(slow, 'get', 'a')).toMatchObject({ found: true });
  });

  longTest('disconnects a client that does not read its rejections', async () => {
    const server = await start({ clientBufferBytes: 1000, valueBytes: 1000 });
    const slow = await client(server);
    for (let i = 0; i < 20; i++) server.service.injectRaw(`large${i}`, `"${'x'.repeat(MEBIBYTE)}"`);
    setReading(slow, false);
    const gone = disconnected(slow);
    for (let i = 0; i < 4; i++) slow.emit('entries', { prefix: 'large' }, () => undefined);
    for (let i = 0; i < 150_000; i++) slow.emit('get', 'a', { wrong: 1 });
    await until(() => server.events.clients === 0);
    setReading(slow, true);
    await gone;
  });

  test('ends a page at the byte limit, and resumes on the next page', async () => {
    const server = await start();
    const socket = await client(server);
    const names = Array.from({ length: 20 }, (_, i) => `k${String(i).padStart(2, '0')}`);
    for (const name of names) server.service.injectRaw(name, `"${'x'.repeat(MEBIBYTE)}"`);
    server.service.injectRaw('z', `"${'x'.repeat(9 * MEBIBYTE)}"`);
    const seen: string[] = [];
    const sizes: number[] = [];
    let after: string | undefined;
    do {
      const options = after === undefined ? {} : { after };
      const page = await call(socket, 'entries', options);
      const rows = page.value as { key: string }[];
      seen.push(...rows.map(({ key }) => key));
      sizes.push(rows.length);
      after = page.after;
      if (after === undefined) {
        expect(page.more).toBeUndefined();
      } else {
        expect(page.more).toBe(true);
        expect(after).toBe(seen.at(-1));
      }
    } while (after !== undefined);
    expect(seen).toEqual([...names, 'z']);
    // Seven rows fit in a page. The row `z` exceeds the limit, so it gets a page of its own.
    expect(sizes).toEqual([7, 7, 6, 1]);
    expect(await call(socket, 'keys')).toEqual({ ok: true, value: [...names, 'z'] });
  });
});

describe('a connection that ends', () => {
  test('stops its watches, and lets its pending writes complete', async () => {
    const server = await start();
    const socket = await client(server);
    await callForValue(socket, 'watch');
    await callForValue(socket, 'watch', { prefix: 'a' });
    const release = server.service.holdDisk();
    socket.emit('set', 'a', 1);
    socket.emit('set', 'b');
    await nextEvent(socket, 'failed');
    socket.disconnect();
    await until(() => server.events.clients === 0);
    expect(server.service.watches.size).toBe(0);
    release();
    const other = await client(server);
    expect(await callForValue(other, 'keys')).toEqual(['a']);
    expect(server.reports).toEqual([]);
  });

  test('is closed when the client only leaves the namespace', async () => {
    const server = await start();
    const socket = await client(server);
    const { engine } = socket.io;
    const closed = new Promise((resolve) => engine.once('close', resolve));
    const disconnectPacket = '1';
    engine.write(disconnectPacket);
    await closed;
  });
});

describe('internal errors', () => {
  test('an exception or rejection in a service causes a reported INTERNAL error', async () => {
    const server = await start();
    const socket = await client(server);
    server.service.getPeers = () => {
      throw new TypeError('a bug');
    };
    server.service.addPeer = () => Promise.reject(new TypeError('another'));
    expect(await callForError(socket, 'getPeers')).toEqual({ code: 'INTERNAL', message: 'a bug' });
    expect(await callForError(socket, 'addPeer', 3001)).toEqual({ code: 'INTERNAL', message: 'another' });
    expect(server.reports.map(({ event }) => event)).toEqual(['getPeers', 'addPeer']);
  });
});

describe('close', () => {
  test('completes pending requests and rejects new ones', async () => {
    const server = await start();
    const socket = await client(server);
    const polling = await client(server, { transports: ['polling'] });
    const release = server.service.holdDisk();
    const write = call(socket, 'set', 'a', 1);
    await callForValue(socket, 'status');
    const gone = [disconnected(socket), disconnected(polling)];
    const closed = server.events.close(10_000);
    expect(await callForError(socket, 'get', 'a')).toMatchObject({
      code: 'OVERLOADED',
      message: 'this peer is stopping',
    });
    expect(await callForError(socket, 'unknown')).toMatchObject({ code: 'OVERLOADED' });
    await expect(connect(server.url, WEBSOCKET)).rejects.toThrow();
    release();
    expect(await write).toMatchObject({ ok: true });
    await Promise.all([...gone, closed]);
    expect(server.events.clients).toBe(0);
  });

  test('does not wait beyond the grace period', async () => {
    const server = await start();
    const socket = await client(server);
    const stuck = await client(server);
    setReading(stuck, false);
    const release = server.service.holdDisk();
    const write = call(socket, 'set', 'a', 1);
    write.catch(() => undefined);
    await callForValue(socket, 'status');
    const gone = disconnected(socket);
    await server.events.close(50);
    await gone;
    release();
    setReading(stuck, true);
    await disconnected(stuck);
  });
});

describe('the server', () => {
  const handshake = '/socket.io/?EIO=4&transport=polling';

  test('sends CORS headers only to allowed origins', async () => {
    const headers = { origin: 'https://shop.example' };
    const closed = await start();
    const refused = await fetch(closed.url + handshake, { headers });
    expect(refused.headers.get('access-control-allow-origin')).toBeNull();
    const opened = await start({}, ['https://shop.example']);
    const allowed = await fetch(opened.url + handshake, { headers });
    expect(allowed.headers.get('access-control-allow-origin')).toBe('https://shop.example');
    const foreign = await fetch(opened.url + handshake, { headers: { origin: 'https://evil.example' } });
    expect(foreign.headers.get('access-control-allow-origin')).toBeNull();
  });

  test('serves the browser client, and ignores other paths', async () => {
    const server = await start();
    const bundle = await fetch(`${server.url}/socket.io/socket.io.js`);
    expect(bundle.status).toBe(200);
    expect(await bundle.text()).toContain('Socket.IO');
    expect((await fetch(server.url)).status).toBe(404);
  });

  test('has one namespace', async () => {
    const server = await start();
    await expect(connect(`${server.url}/other`)).rejects.toThrow('Invalid namespace');
  });
});
