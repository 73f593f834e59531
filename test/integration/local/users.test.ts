/** Logins and sign-outs, with a real client and a secure peer. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { connect } from '../../../src/client/connect.ts';
import { type Peer, RumeurError } from '../../../src/index.ts';
import { type LocalBucket, type LocalOptions, openLocal } from '../../../src/local/index.ts';
import { JWT_CONFIG, JwtPeers, signer } from '../security/jwt/jwt-peers.ts';
import './fake-browser.ts';
import { synced, waitForError } from './wait-for.ts';

const BUCKET = { bucket: 'todos' };
const peers = new JwtPeers();
const opened: LocalBucket[] = [];
let peer: Peer;
let prefix: string;
let getToken: () => string | Promise<string>;

beforeAll(async () => {
  const jwt = { ...JWT_CONFIG, keyFile: peers.keyFile, grants: ['read,write todos:*'] };
  peer = await peers.open('peer', { security: { jwt }, buckets: { todos: { policy: 'leader', voters: 1 } } });
  await peer.whenReady();
});
afterAll(() => peers.close());
beforeEach(() => {
  prefix = `${randomUUID()}/`;
});
afterEach(() => Promise.all(opened.splice(0).map((local) => local.close())));

function logIn(subject: string): void {
  getToken = () => signer.sign(subject);
}

function logOut(): void {
  getToken = () => Promise.reject(new Error('logged out'));
}

async function open(options: Partial<LocalOptions> = {}, timeoutMs = 5000): Promise<LocalBucket> {
  const token = (): string | Promise<string> => getToken();
  const local = await openLocal({
    name: 'ann',
    prefix,
    connect: () => connect(peer.url, { token, timeoutMs }),
    ...BUCKET,
    ...options,
  });
  opened.push(local);
  return local;
}

async function editLoggedOut(options: Partial<LocalOptions>): Promise<LocalBucket> {
  logOut();
  const local = await open(options);
  await local.set(`${prefix}k`, 1);
  await waitForError(local, 'UNAUTHENTICATED');
  return local;
}

const read = (): Promise<unknown> => peer.get(`${prefix}k`, BUCKET);

describe('the pending writes of a shared prefix', () => {
  test.each([
    ['a copy that the user has synced', 'list', true],
    ['a new copy with the name of the user', 'urn%3Aann', false],
  ])('wait for their user in %s', async (_, name, hasSynced) => {
    logIn('urn:ann');
    if (hasSynced) await (await synced(await open({ name }))).close();
    const local = await editLoggedOut({ name });
    logIn('bob');
    await waitForError(local, 'FORBIDDEN');
    expect(await read()).toBeUndefined();
    logIn('urn:ann');
    await synced(local);
    expect(await read()).toBe(1);
  });

  test('of an unknown user wait until the application names the subject', async () => {
    const local = await editLoggedOut({ name: 'list' });
    logIn('ann');
    await waitForError(local, 'FORBIDDEN');
    expect(local.getSnapshot().error?.hint).toContain('"subject"');
    await local.close();
    await synced(await open({ name: 'list', subject: 'ann' }));
    expect(await read()).toBe(1);
  });

  test('of a new copy upload with the token of its first connection', async () => {
    const token = Promise.withResolvers<string>();
    getToken = () => token.promise;
    const local = await open({ name: 'list' });
    await local.set(`${prefix}k`, 1);
    token.resolve(signer.sign('ann'));
    await synced(local);
    expect(await read()).toBe(1);
  });
});

test('the pending writes of an unknown user upload if the prefix has the subject', async () => {
  prefix += 'ann/';
  const local = await editLoggedOut({ name: 'list' });
  logIn('ann');
  await synced(local);
  expect(await read()).toBe(1);
});

test.each<[string, () => Promise<string>]>([
  ['hangs', () => new Promise(() => undefined)],
  ['times out', () => Promise.reject(new DOMException('late', 'TimeoutError'))],
  ['reports an outage', () => Promise.reject(new RumeurError('PEER_UNREACHABLE', 'status 502'))],
])('a token function that %s is no logout', async (_, token) => {
  getToken = token;
  const local = await open({}, 100);
  await waitForError(local, 'PEER_UNREACHABLE');
  expect(local.getSnapshot().error?.message).toContain('the token function');
});

test('the edit of a user keeps the tags that the backend has set', async () => {
  logIn('ann');
  await peer.set(`${prefix}k`, 1, { ...BUCKET, tags: ['t'] });
  const local = await synced(await open());
  await local.set(`${prefix}k`, 2);
  await synced(local);
  expect(await peer.entry(`${prefix}k`, BUCKET)).toMatchObject({ value: 2, tags: ['t'] });
});

describe('a sign-out', () => {
  const listReceipts = (): Promise<string[]> =>
    peer.keys({ ...BUCKET, prefix: `${prefix}~receipt/` }).toArray();

  async function write(value: number): Promise<LocalBucket> {
    logIn('ann');
    const local = await synced(await open());
    await local.set(`${prefix}k`, value);
    return synced(local);
  }

  test('deletes the receipt', async () => {
    await (await write(1)).close({ erase: true });
    expect(await listReceipts()).toEqual([]);
  });

  test('that cannot connect leaves the receipt to the next copy', async () => {
    for (const value of [1, 2, 3]) {
      const local = await write(value);
      logOut();
      await local.close({ erase: true });
    }
    expect(await read()).toBe(3);
    expect(await listReceipts()).toHaveLength(1);
    expect((await open()).getSnapshot().entries).toEqual([]);
  });
});
