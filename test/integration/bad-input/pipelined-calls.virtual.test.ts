/** A packet of calls passes no check that its calls would fail one by one. */
import { expect, jest, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Socket } from 'socket.io-client';
import { LIBRARY_HANDSHAKE, SESSION_EVENT } from '../../../src/contract/client-handshake.ts';
import {
  CALLS_EVENT,
  MAX_PACKET_CALLS,
  REPLIES_EVENT,
  type ReplyPacket,
} from '../../../src/contract/pipelining.ts';
import type { ConfigInput } from '../../../src/index.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { formatSession, parseSession } from '../../../src/model/base/session-token.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { type Ack, call, connect, disconnected, nextEvent } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const track = closeAfterEach();

async function start(config: Partial<ConfigInput> = {}) {
  const peers = track(new PeerFixture(SECURE));
  const peer = await peers.open('a', config);
  const { token } = await peer.createToken('web', { grants: ['read,write default:web/*'] });
  const auth = { ...LIBRARY_HANDSHAKE, timeoutMs: 10_000, token };
  const socket = await connect(`http://127.0.0.1:${peer.port}`, { transports: ['websocket'], auth });
  const readAuditLog = (kind: string): unknown[] => {
    const text = readFileSync(join(peers.folder, 'a', 'audit', `${kind}.ndjson`), 'utf8');
    return text
      .trim()
      .split('\n')
      .map((line): unknown => JSON.parse(line));
  };
  return { peer, socket, readAuditLog };
}

/** Sends one packet, in which the id of a call is its index. Returns the replies in their order of arrival. */
async function sendCalls(socket: Socket, calls: readonly unknown[][]): Promise<Map<number, Ack>> {
  const bodies = new Map<number, Ack>();
  socket.on(REPLIES_EVENT, ({ replies }: ReplyPacket) => {
    for (const [id, body] of replies) bodies.set(id, body as Ack);
  });
  socket.emit(
    CALLS_EVENT,
    calls.map(([event, ...payload], id) => [id, event, {}, ...payload]),
  );
  await eventually('each call has a reply', () => bodies.size === calls.length);
  socket.off(REPLIES_EVENT);
  return bodies;
}

async function sendForCodes(socket: Socket, calls: readonly unknown[][]): Promise<string[]> {
  const bodies = await sendCalls(socket, calls);
  return calls.map((_, id) => bodies.get(id)?.error?.code ?? 'OK');
}

const repeat = <T>(item: T, length = MAX_PACKET_CALLS): T[] => Array.from({ length }, () => item);

test('a malformed, nested or forbidden call fails alone, and the audit log has each call', async () => {
  const { peer, socket, readAuditLog } = await start({ audit: { level: 'reads' } });
  const cases: [string, unknown[]][] = [
    ['OK', ['set', 'web/1', '1']],
    ['FORBIDDEN', ['set', 'secret', '1']],
    ['ARGUMENT_INVALID', ['get']],
    ['ARGUMENT_INVALID', ['get', ...repeat(0, 200_000)]],
    ['VALUE_INVALID', ['set', 'web/2', '{']],
    ['ARGUMENT_INVALID', []],
    ['ARGUMENT_INVALID', [{ toString: 0 }]],
    ['ARGUMENT_INVALID', ['seen', {}]],
    ['ARGUMENT_INVALID', [CALLS_EVENT, [[99, 'set', {}, 'web/nested', '1']]]],
    ['OK', ['get', 'web/1']],
    ['OK', ['set', 'web/3', '1']],
  ];
  const calls = cases.map(([, event]) => event);
  expect(await sendForCodes(socket, calls)).toEqual(cases.map(([code]) => code));
  expect(await peer.keys().toArray()).toEqual(['web/1', 'web/3']);
  await peer.close();
  expect(readAuditLog('writes')).toMatchObject(repeat({ act: 'set' }, 3));
  expect(readAuditLog('reads')).toMatchObject([{ act: 'get' }]);
  expect(readAuditLog('refusals')).toMatchObject([{ act: 'set' }]);
});

test('a malformed or oversized packet is refused, and none of its calls runs', async () => {
  const { peer, socket } = await start();
  const write = [1, 'set', {}, 'web/1', '1'];
  const binary = [2, 'set', {}, 'web/2', Buffer.of(1)];
  const tooMany = repeat(write, MAX_PACKET_CALLS + 1);
  for (const list of [null, {}, [], [null], [[write]], [write.slice(1)], [write, binary], tooMany]) {
    const failure = nextEvent(socket, 'failed');
    socket.emit(CALLS_EVENT, list);
    expect(await failure).toMatchObject({ event: CALLS_EVENT, error: { code: 'ARGUMENT_INVALID' } });
  }
  expect(await call(socket, CALLS_EVENT, [write])).toMatchObject({ error: { code: 'ARGUMENT_INVALID' } });
  const closed = disconnected(socket);
  socket.emit(CALLS_EVENT, repeat([1, 'set', {}, 'web/1', '1'.repeat(1_000_000)], 18));
  await closed;
  expect(await peer.keys().toArray()).toEqual([]);
});

test('each call counts against the rate limit, and so does a refused packet', async () => {
  const { socket } = await start({ limits: { token: { operationsPerSecond: 1 } } });
  const startedAt = performance.now();
  expect(await sendForCodes(socket, repeat(['get', 'web/1'], 4))).toEqual(repeat('OK', 4));
  // The quota allows two calls at once.
  expect(performance.now() - startedAt).toBeGreaterThan(2000);
  const refusals = await Promise.all(repeat([]).map((list) => call(socket, CALLS_EVENT, list)));
  expect(refusals.map(({ error }) => error?.code)).toContain('RATE_LIMITED');
});

test('each call counts against the limit on pending requests', async () => {
  const { socket } = await start({ limits: { token: { pendingRequests: 2 } } });
  const stuck = ['set', 'web/1', '1', { acks: 2, timeoutMs: 200 }];
  const replies = await sendCalls(socket, [stuck, stuck, ['whoami']]);
  expect([...replies.keys()]).toEqual([0, 1, 2]);
  expect(replies.get(2)).toMatchObject({ ok: true });
});

test('the replies to the first calls of a packet count against the bandwidth of the later ones', async () => {
  const { peer, socket } = await start({ limits: { token: { bytesPerSecond: 20_000 } } });
  await peer.set('web/1', 'x'.repeat(170_000));
  // The first reply uses the quota of more seconds than a call may wait.
  const codes = await sendForCodes(socket, repeat(['get', 'web/1']));
  expect(new Set(codes)).toEqual(new Set(['OK', 'RATE_LIMITED']));
});

test('the calls of a packet wait while their replies fill the backlog', async () => {
  const { peer, socket } = await start({ limits: { token: { bytesPerSecond: 2 ** 40 } } });
  await peer.set('web/1', 'x'.repeat(1_000_000));
  const codes = await sendForCodes(socket, repeat(['get', 'web/1']));
  expect(new Set(codes)).toEqual(new Set(['OK']));
});

test('a call that waits for the disk does not delay the reply to a later one', async () => {
  const { socket } = await start();
  const firstPacket = nextEvent(socket, REPLIES_EVENT);
  await sendCalls(socket, [['set', 'web/1', '1'], ['whoami']]);
  expect(await firstPacket).toMatchObject({ replies: [[1, { ok: true }]] });
});

test('a session update during a transaction cannot keep its keys locked', async () => {
  const { peer } = await start();
  const buckets = ['left', 'right'];
  for (const name of buckets) {
    await peer.createBucket(name, { policy: 'leader' });
    await eventually('the bucket has a leader', () => peer.bucket(name).set('k', 0));
  }
  const { token } = await peer.createToken('bank', { grants: buckets.map((name) => `read,write ${name}:*`) });
  const auth = { ...LIBRARY_HANDSHAKE, timeoutMs: 10_000, token };
  const socket = await connect(`http://127.0.0.1:${peer.port}`, { transports: ['websocket'], auth });
  const session = parseSession(peer.sessionToken());
  const forged = [...session.rows.values()].map((row) => ({ ...row, writerId: 'f'.repeat(21) as WriterId }));
  const items = buckets.map((bucket) => ({ bucket, key: 'n', incr: 1 }));
  // The first transaction loads the coordinator. The next one then prepares before the update arrives.
  expect(await sendForCodes(socket, [['txn', items, {}]])).toEqual(['OK']);

  const codes = sendForCodes(socket, [['txn', items, {}]]);
  socket.emit(SESSION_EVENT, { added: formatSession(session, forged) });

  expect(await codes).toEqual(['OK']);
  for (const name of buckets) expect(await peer.bucket(name).get('n')).toBe(2);
});

test('a call with an invalid header fails alone', async () => {
  const { peer, socket } = await start();
  const headers = [null, 'web/1', { notAfter: '1' }, { requires: 'luck' }];
  const packet = nextEvent(socket, REPLIES_EVENT);
  socket.emit(
    CALLS_EVENT,
    headers.map((header, id) => [id, 'set', header, 'web/1', '1']),
  );
  const replies = headers.map((_, id) => [id, { error: { code: 'ARGUMENT_INVALID' } }]);
  expect(await packet).toMatchObject({ replies });
  expect(await peer.has('web/1')).toBe(false);
});
