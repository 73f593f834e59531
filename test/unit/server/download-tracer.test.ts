import { afterEach, expect, jest, test } from '@jest/globals';
import { EventEmitter } from 'node:events';
import { PassThrough } from 'node:stream';
import type { WebSocket } from 'ws';
import { traceDownloads } from '../../../src/server/socketio/download-tracer.ts';

const MIB = 2 ** 20;

afterEach(() => void jest.restoreAllMocks());

/** Records what a traced WebSocket sends. Its client answers only in `answer`, and time passes only there. */
function createLink() {
  const clock = jest.spyOn(performance, 'now').mockReturnValue(0);
  const tcp = new PassThrough();
  const sent = { messages: 0, largestFragment: 0, lastPing: 0, enginePings: [] as string[] };
  const websocket = Object.assign(new EventEmitter(), {
    bufferedAmount: 0,
    close: () => undefined,
    ping: (payload: string) => {
      sent.lastPing = Number(payload);
    },
    send: (data: string | Uint8Array, { fin = true } = {}) => {
      if (typeof data === 'string') {
        sent.enginePings.push(data);
        return;
      }
      sent.largestFragment = Math.max(sent.largestFragment, data.length);
      if (fin) sent.messages++;
    },
  });
  traceDownloads(tcp, websocket as unknown as WebSocket, () => undefined);
  const pass = (ms: number): unknown => clock.mockReturnValue(performance.now() + ms);
  return {
    sent,
    websocket,
    write(count: number, bytes: number): void {
      for (let i = 0; i < count; i++) websocket.send(new Uint8Array(bytes));
    },
    answer(ping: number, afterMs: number): void {
      pass(afterMs);
      websocket.emit('pong', Buffer.from(String(ping)));
    },
    upload(): void {
      pass(1_000);
      tcp.emit('data', Buffer.alloc(8_000));
    },
  };
}

test.each([
  [4, MIB],
  [1, 8 * MIB],
])(
  '%i messages of %i bytes have a ping every 3 s of the slowest link, and few unanswered',
  (count, bytes) => {
    const link = createLink();
    link.write(count, bytes);
    for (let ping = 1; ping <= link.sent.lastPing; ping++) {
      expect(link.sent.lastPing - ping).toBeLessThan(56);
      link.answer(ping, 2_500);
    }
    expect(link.sent.messages).toBe(count);
    expect(link.sent.largestFragment).toBeLessThan(24_000);
  },
);

test('a value of 1 MiB leaves at once, and 100 more within two round trips of a fast link', () => {
  const link = createLink();
  link.write(101, MIB);
  expect(link.sent.messages).toBe(1);
  link.answer(link.sent.lastPing, 50);
  link.answer(link.sent.lastPing, 50);
  expect(link.sent.messages).toBe(101);
});

test('the fragments shrink again after a pause, because the link may have become slow', () => {
  const link = createLink();
  link.write(1, MIB);
  link.answer(link.sent.lastPing, 50);
  link.answer(link.sent.lastPing, 10_000);
  link.write(1, MIB);
  expect(link.sent.largestFragment).toBeLessThan(24_000);
});

test('a client whose pongs wait behind its upload keeps receiving pings', () => {
  const link = createLink();
  link.write(2, MIB);
  link.upload();
  expect(link.sent.enginePings.at(-1)).toBe('2progress');
});

test('the waiting messages leave before the WebSocket closes', () => {
  const link = createLink();
  link.write(1, 8 * MIB);
  link.write(1, MIB);
  link.websocket.close();
  expect(link.sent.messages).toBe(2);
});
