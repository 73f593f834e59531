import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import type { LinkId } from '../../../src/model/base/ids.ts';
import { decodeMessage, encodeMessage } from '../../../src/protocol/codec.ts';
import { MalformedMessage } from '../../../src/protocol/codec/fields.ts';
import { bundleMessages, MAX_BUNDLE_BYTES, splitBundle } from '../../../src/protocol/bundles.ts';
import { LinkOutbox } from '../../../src/runtime/link-outbox.ts';
import { buildFrame, op } from '../replica/builders.ts';

const A = buildFrame(op('a', 1, 1, 'a')).bytes;
const B = buildFrame(op('a', 2, 2, 'b')).bytes;
const LARGE = buildFrame(op('a', 3, 3, 'c', 'v'.repeat(MAX_BUNDLE_BYTES))).bytes;
const PING = encodeMessage({ type: 'ping', id: 1, clock: 0 });

beforeEach(() => {
  jest.useFakeTimers();
});
afterEach(() => {
  jest.useRealTimers();
});

function createOutbox({ mayHold = true, isAwaited = false, protocol = 18 } = {}) {
  const sent: Uint8Array[][] = [];
  const outbox = new LinkOutbox(
    { send: (_link, bytes) => sent.push(splitBundle(bytes)) },
    { mayHold, getProtocol: () => protocol },
  );
  const runTurn = (writes: number, ...messages: Uint8Array[]): void => {
    const sends = messages.map((bytes) => ({ link: 1 as LinkId, bytes }));
    outbox.send({ sends, writeOutcomes: Array.from({ length: writes }, () => []) }, Date.now(), isAwaited);
  };
  return { sent, runTurn, outbox };
}

test('the messages of a turn share a socket write', () => {
  const { sent, runTurn } = createOutbox({ protocol: 19 });
  runTurn(3, A, PING, PING, B);
  expect(sent).toEqual([[A, PING, PING, B]]);
});

test('a turn with thousands of short messages sends valid bundles', () => {
  const { sent, runTurn } = createOutbox({ protocol: 19 });
  const pings = Array.from({ length: 3000 }, () => PING);
  runTurn(0, ...pings);
  expect(sent).toHaveLength(3);
  expect(sent.flat()).toEqual(pings);
});

test('with protocol 18, only consecutive pushes share a socket write', () => {
  const { sent, runTurn } = createOutbox();
  runTurn(3, A, B, PING, PING, A);
  expect(sent).toEqual([[A, B], [PING], [PING], [A]]);
});

test('under load, pushes wait for the timer or for another message', () => {
  const { sent, runTurn } = createOutbox();
  for (const push of [A, B, A]) runTurn(32, push);
  expect(sent.splice(0)).toEqual([[A]]);
  jest.runAllTimers();
  expect(sent.splice(0)).toEqual([[B, A]]);
  runTurn(32, B);
  runTurn(0, PING);
  expect(sent).toEqual([[B], [PING]]);
});

test('each key of a batch counts towards the load', () => {
  const { sent, outbox } = createOutbox();
  const results = Array.from({ length: 10 }, () => ({ found: false, cell: [] }));
  for (const bytes of [A, B, A]) {
    outbox.send({ sends: [{ link: 1 as LinkId, bytes }], writeOutcomes: [results] }, Date.now(), false);
  }
  jest.runAllTimers();
  expect(sent).toEqual([[A], [B, A]]);
});

test('pushes stop waiting for a second if the writes stop whenever they wait', () => {
  const { sent, runTurn } = createOutbox();
  const isSecondTurnHeld = (): boolean => {
    runTurn(16, A);
    sent.length = 0;
    runTurn(16, B);
    const isHeld = sent.length === 0;
    jest.advanceTimersByTime(20);
    return isHeld;
  };
  expect(Array.from({ length: 5 }, isSecondTurnHeld)).toEqual([true, true, true, false, false]);
  jest.advanceTimersByTime(1000);
  expect(isSecondTurnHeld()).toBe(true);
});

test('pushes keep waiting while the writes continue', () => {
  const { sent, runTurn } = createOutbox();
  for (let ms = 0; ms < 100; ms++) {
    runTurn(16, A);
    jest.advanceTimersByTime(1);
  }
  expect(sent.length).toBeLessThanOrEqual(11);
});

test.each([
  ['lone writes', 1, A, {}],
  ['large writes', 32, LARGE, {}],
  ['writes that a crash would lose', 32, A, { mayHold: false }],
  ['writes whose callers wait for other peers', 32, A, { isAwaited: true }],
])('%s never wait', (_name, writes, push, options) => {
  const { sent, runTurn } = createOutbox(options);
  for (let i = 0; i < 3; i++) runTurn(writes, push);
  expect(sent).toHaveLength(3);
});

function wrap(part: Uint8Array): Buffer {
  const header = Buffer.from([2, 0, 0, 0, 0]);
  header.writeUInt32LE(part.length, 1);
  return Buffer.concat([header, part]);
}

test('a bundle has the documented layout', () => {
  expect(bundleMessages([A, B])).toEqual([Buffer.concat([wrap(A), wrap(B).subarray(1)])]);
});

test.each([
  ['is empty', Buffer.from([2])],
  ['is truncated', wrap(A).subarray(0, -1)],
  ['has a trailing byte', Buffer.concat([wrap(A), Buffer.alloc(1)])],
  ['is nested', wrap(wrap(A))],
  ['has an empty message', wrap(new Uint8Array())],
  ['has too many messages', Buffer.concat([wrap(PING), ...Array(1024).fill(wrap(PING).subarray(1))])],
  ['is too large', wrap(LARGE)],
])('a bundle that %s is malformed', (_name, bytes) => {
  expect(splitBundle(bytes)[0]).toBe(bytes);
  expect(() => decodeMessage(bytes)).toThrow(MalformedMessage);
});
