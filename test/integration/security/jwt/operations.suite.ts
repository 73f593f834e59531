import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import type { Peer } from '../../../../src/index.ts';
import { OPERATIONS } from '../../../../src/services/dispatcher.ts';
import { call, connect as connectSocket } from '../../../tools/socket-client.ts';
import { JWT_CONFIG, JwtPeers, send, signer } from './jwt-peers.ts';

/** The test has its own list, so that a change of the product's list needs a second look. */
const ALLOWED = [
  ...['get', 'entry', 'getMany', 'keys', 'entries', 'set', 'delete', 'setMany', 'batch', 'txn'],
  ...['incr', 'decr', 'sadd', 'srem', 'smembers', 'patch', 'lostKeys', 'whoami'],
  ...['has', 'count', 'sismember', 'scard'],
  ...['watch', 'unwatch', 'publish', 'subscribe', 'unsubscribe'],
];
const REVIEWED_OPTIONS = [
  ...['max', 'clamp', 'remove', 'base', 'skipShards'],
  ...['bucket', 'raw', 'siblings', 'consistency', 'since', 'purpose', 'conflicts', 'maxValueBytes'],
  ...[
    'prefix',
    'from',
    'to',
    'after',
    'reverse',
    'limit',
    'context',
    'ifVersion',
    'ttlMs',
    'expiresAt',
    'min',
  ],
  ...['idempotencyKey', 'acks', 'timeoutMs', 'ephemeral', 'restores', 'tags', 'tag', 'lease'],
];

describe('a JWT with grants on everything', () => {
  let peers: JwtPeers;
  let peer: Peer;
  let socket: Socket;
  beforeAll(async () => {
    peers = new JwtPeers();
    const jwt = { ...JWT_CONFIG, keyFile: peers.keyFile, grants: ['read,write *:*'] };
    peer = await peers.open('a', { security: { jwt } });
    socket = await connectSocket(peer.url, { auth: { token: signer.sign('ann') } });
  });
  afterAll(async () => {
    socket.close();
    await peers.close();
  });

  test.each(OPERATIONS)('may use $name only if it is on the list', async (operation) => {
    const { name, args, http = operation.httpStream } = operation;
    const isForbidden = !ALLOWED.includes(name);
    const { error } = await call(socket, name, ...args.map(({ example }) => example));
    expect(error?.code === 'FORBIDDEN').toBe(isForbidden);
    if (http) {
      const method = 'method' in http ? http.method : 'GET';
      const response = await send(peer, signer.sign(name), http.path.replace(/\{\w+\}/, 'x'), method);
      await response.body?.cancel();
      expect(response.status === 403).toBe(isForbidden);
    }
  });

  test('gets no new option without a review of what that option opens', () => {
    const allowed = OPERATIONS.filter(({ name }) => ALLOWED.includes(name));
    const options = allowed.flatMap((operation) => Object.keys(operation.options));
    expect(new Set(options)).toEqual(new Set(REVIEWED_OPTIONS));
  });

  test.each([
    ['set', ['k', 1, { tags: ['t'] }]],
    ['set', ['k', 1, { lease: 'x' }]],
    ['batch', [[{ key: 'k', value: 1, tags: ['t'] }]]],
  ])('cannot reach cache invalidation through %s %j', async (name, args) => {
    expect(await call(socket, name, ...args)).toMatchObject({ error: { code: 'FORBIDDEN' } });
  });

  test('may repeat the tags of the version that it replaces, but not change them', async () => {
    const { version } = await peer.set('tagged', 1, { tags: ['t'] });
    const write = (tags: string[], ifVersion = version): Promise<unknown> =>
      call(socket, 'batch', [{ key: 'tagged', value: 2, tags, ifVersion }]);
    expect(await write(['t', 'u'])).toMatchObject({ error: { code: 'FORBIDDEN' } });
    expect(await write(['t'], '*')).toMatchObject({ error: { code: 'FORBIDDEN' } });
    expect(await write(['t'])).toMatchObject({ ok: true });
    expect(await write(['t'])).toMatchObject({ error: { code: 'PRECONDITION_FAILED' } });
  });

  test('may subscribe with one wildcard, but not with two', async () => {
    expect(await call(socket, 'subscribe', 'a*b')).toMatchObject({ ok: true });
    expect(await call(socket, 'subscribe', 'a*b*')).toMatchObject({ error: { code: 'FORBIDDEN' } });
  });

  test('cannot read the metrics, which count its refusals', async () => {
    expect((await send(peer, signer.sign('ann'), '/metrics')).status).toBe(403);
    expect(await peers.readMetrics(peer)).toMatch(/^rumeur_refusals_total\{code="FORBIDDEN"\} [1-9]/m);
  });
});
