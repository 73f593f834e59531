import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type ConnectOptions, type Database } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { eventually, eventuallyPasses } from '../../../tools/eventually.ts';
import { call, callForValue, connect as connectSocket, nextEvent } from '../../../tools/socket-client.ts';
import { JwtPeers, refusal, signer } from './jwt-peers.ts';

/** On a busy machine, a shorter token can expire before its client has connected. */
const SHORT = { ttlMs: 6000 };
const hang = (): Promise<string> => new Promise(() => undefined);
const fail = (): Promise<string> => Promise.reject(new Error('logged out'));
const signExpired = (subject: string): string => signer.sign(subject, { ttlMs: -1 });
const switchSubject = (): string => signer.sign('intruder');

const KINDS = ['one-url', 'cluster'];

// The cases of a test mostly wait for an expiry, so they run concurrently, each with its own subject.
describe('the token function of a client', () => {
  const clients: Database[] = [];
  let peers: JwtPeers;
  let peer: Peer;
  let other: Peer;
  beforeAll(async () => {
    peers = new JwtPeers();
    peer = await peers.open('a');
    other = await peers.openInvited('b', peer);
  });
  afterAll(async () => {
    await Promise.all(clients.map((db) => db.close()));
    await peers.close();
  });

  async function open(kind: string, options: ConnectOptions) {
    const endpoints = [peer.url, other.url];
    const db = await (kind === 'cluster' ? connect({ endpoints, ...options }) : connect(peer.url, options));
    clients.push(db);
    return db;
  }

  /** @param delayMs when the function has the next token, relative to the expiry */
  async function checkContinuity(kind: string, delayMs: number): Promise<void> {
    const subject = `${kind}.${delayMs}`;
    let current = '';
    let renewAt = 0;
    const token = (): string => {
      if (Date.now() < renewAt) return current;
      current = signer.sign(subject, SHORT);
      renewAt = Date.now() + SHORT.ttlMs + delayMs;
      return current;
    };
    const onWarning = jest.fn();
    const db = await open(kind, { token, onWarning });
    const prefix = `users/${subject}/n/`;
    const online = `users/${subject}/online`;
    const { version } = await db.set(online, true, { ephemeral: true });
    const watch = db.watch({ prefix });
    const feed = db.changes({ prefix, since: 'start' });
    const messages = db.subscribe(`${prefix}*`);
    await feed.next();
    await db.set(`users/${subject}/started`, true);
    const until = Date.now() + 2.5 * SHORT.ttlMs;
    const writes = [];
    while (Date.now() < until) {
      const index: number = writes.length;
      writes.push(db.set(`users/${subject}/own/${index}`, index));
      await peer.set(prefix + String(index).padStart(3, '0'), index);
      await peer.publish(`${prefix}news`, index);
      await sleep(150);
    }
    await Promise.all(writes);
    for (const index of writes.keys()) {
      expect((await watch.next()).value).toMatchObject({ value: index });
      expect((await messages.next()).value).toMatchObject({ message: index });
    }
    const missing = new Set<unknown>(writes.keys());
    for await (const { value } of feed) {
      missing.delete(value);
      if (missing.size === 0) break;
    }
    expect(await peer.entry(online)).toMatchObject({ version });
    expect(onWarning).not.toHaveBeenCalled();
  }

  test('keeps calls, streams and ephemeral keys, even if it has the next token only after the expiry', async () => {
    await Promise.all(
      KINDS.flatMap((kind) => [checkContinuity(kind, -SHORT.ttlMs), checkContinuity(kind, 200)]),
    );
  }, 60_000);

  async function checkFailure(
    kind: string,
    reason: string,
    broken: (subject: string) => string | Promise<string>,
  ): Promise<void> {
    const subject = `${kind}.${broken.name}`;
    const token = jest.fn((): string | Promise<string> => signer.sign(subject, SHORT));
    const startedAt = Date.now();
    const db = await open(kind, { token, timeoutMs: 4000, onWarning: () => undefined });
    const online = `users/${subject}/online`;
    await db.set(online, true, { ephemeral: true });
    const onStatus = jest.fn();
    const change = db.watch({ prefix: `users/${subject}/n/`, onStatus }).next();
    token.mockImplementation(() => broken(subject));
    // A function that fails may recover, so its streams wait. A token that is refused ends them.
    const mayRecover = reason === 'token-function';
    if (mayRecover) {
      await eventually('the token has expired', () => onStatus.mock.calls.length > 0, { withinMs: 30_000 });
    } else {
      await expect(change).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    }
    // Each peer closes its connection at its own time. Until then, it rejects a call as `expired`.
    await eventually('no connection is left', async () => {
      const endpoints = await db.endpoints();
      return endpoints.every(({ state }) => state === 'down');
    });
    await expect(db.get('motd')).rejects.toMatchObject(refusal(reason));
    await eventually('the key is released', async () => !(await peer.has(online)));
    const seconds = (Date.now() - startedAt) / 1000;
    expect(token.mock.calls.length).toBeLessThan(2 * seconds);

    token.mockImplementation(() => signer.sign(subject));
    await eventuallyPasses('the client has recovered', () => db.get('motd'));
    await eventually('the key is back', () => peer.has(online));
    if (!mayRecover) return;
    await peer.set(`users/${subject}/n/after`, 1);
    expect((await change).value).toMatchObject({ value: 1 });
  }

  test('causes a named error and no hot loop while it is broken', async () => {
    const checks = KINDS.flatMap((kind) => [
      checkFailure(kind, 'token-function', fail),
      checkFailure(kind, 'token-function', hang),
      checkFailure(kind, 'expired', signExpired),
      checkFailure(kind, 'subject-changed', switchSubject),
    ]);
    await Promise.all(checks);
  }, 60_000);

  test.each(KINDS)('makes the connect of a %s client fail by name', async (kind) => {
    for (const token of [fail, hang, () => ({}) as string]) {
      await expect(open(kind, { token, timeoutMs: 100 })).rejects.toMatchObject(refusal('token-function'));
    }
    await expect(open(kind, { token: () => signer.sign('ann', { ttlMs: -1 }) })).rejects.toMatchObject(
      refusal('expired'),
    );
  });
});

describe('a client whose token has expired', () => {
  let peers: JwtPeers;
  let peer: Peer;
  let offsetMs = 0;
  beforeAll(async () => {
    peers = new JwtPeers();
    const limits = { subject: { bytesPerSecond: 2 ** 30 } };
    peer = await peers.open('a', { limits }, { clock: () => Date.now() + offsetMs });
  });
  afterAll(() => peers.close());

  async function connectAndExpire(refresh: boolean) {
    const auth = { token: signer.sign('ann', { ttlMs: offsetMs + 60_000 }), refresh };
    const socket = await connectSocket(peer.url, { auth, transports: ['websocket'] });
    await callForValue(socket, 'watch', { prefix: 'users/ann/' });
    offsetMs += 60_000;
    return socket;
  }

  // This test comes first, because the second peer can join only while the clocks agree.
  test('keeps a watch that resumes on a suspended connection, until its token function recovers', async () => {
    const other = await peers.openInvited('b', peer);
    const sign = (): string => signer.sign('eve', { ttlMs: offsetMs + 60_000 });
    const token = jest.fn<() => string | Promise<string>>(sign);
    const endpoints = [peer.url, other.url];
    await using db = await connect({
      endpoints,
      token,
      discover: false,
      balance: 'round-robin',
      onWarning: () => undefined,
    });
    const listDown = async () => (await db.endpoints()).filter(({ state }) => state === 'down');
    await eventuallyPasses('both peers are up', async () => {
      expect(await listDown()).toEqual([]);
    });
    const changes = Promise.allSettled(endpoints.map(() => db.watch({ prefix: 'users/eve/n/' }).next()));
    await db.set('users/eve/started', true);

    token.mockImplementation(fail);
    offsetMs += 60_000;
    await other.close();
    await eventually('no connection is left', async () => (await listDown()).length === endpoints.length);
    token.mockImplementation(sign);
    await peer.set('users/eve/n/after', 1);
    expect(await changes).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
  });

  test.each(KINDS)('gets a named error from its feed, as a %s client with a fixed token', async (kind) => {
    const token = signer.sign('fixed', { ttlMs: offsetMs + 60_000 });
    const endpoints = [peer.url];
    await using db = await (kind === 'cluster'
      ? connect({ endpoints, token })
      : connect(peer.url, { token }));
    const feed = db.changes({ prefix: 'users/fixed/', since: 'start' });
    await feed.next();
    offsetMs += 60_000;
    await expect(feed.next()).rejects.toMatchObject(refusal('expired'));
  });

  test('is disconnected if it does not refresh', async () => {
    const socket = await connectAndExpire(false);
    expect(await nextEvent(socket, 'failed')).toMatchObject({ error: refusal('expired') });
  });

  test('can neither read nor write with the token of another subject', async () => {
    const socket = await connectAndExpire(true);
    const onChange = jest.fn();
    socket.on('change', onChange);
    socket.on('token', (answer: (token: string) => void) => answer(signer.sign('bob')));
    await peer.set('users/ann/secret', 1);
    expect(await call(socket, 'set', 'users/ann/k', 1)).toMatchObject({ error: refusal('subject-changed') });
    expect(await peer.has('users/ann/k')).toBe(false);
    expect(onChange).not.toHaveBeenCalled();
  });

  test('cannot make the peer hold more than its share of requests', async () => {
    const socket = await connectAndExpire(true);
    const value = 'x'.repeat(1_000_000);
    const calls = Array.from({ length: 24 }, () => call(socket, 'set', 'users/ann/big', value));
    const outcomes = await Promise.allSettled(calls);
    const held = outcomes.filter(({ status }) => status === 'fulfilled');
    expect(held.length).toBeLessThan(20);
    expect(await peers.readTableSize(peer, 'jwt_held_bytes')).toBe(0);
  });
});
