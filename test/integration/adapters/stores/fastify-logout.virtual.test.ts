import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { BucketSource } from '../../../../src/integrations/arguments.ts';
import {
  RumeurSessionStore,
  type SessionStoreOptions,
} from '../../../../src/integrations/fastify-session.ts';
import { openVoters } from '../../../tools/voters.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { openPair } from '../peer-pair.ts';
import { createApp, LATE_REGENERATIONS, LATE_SAVES, logIn, LOGOUTS, type SessionApp } from './fastify-app.ts';
import { openSharedTwice } from './shared-peer.ts';
import { eventually } from '../../../tools/eventually.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** The databases of two servers. */
interface Deployment {
  readonly first: BucketSource;
  readonly second: BucketSource;
  readonly options?: SessionStoreOptions;
  partition?(): void;
  /** Heals the partition, and waits for the replication. */
  sync?(): Promise<void>;
  close(): Promise<unknown>;
}

const CONFIG = { storage: 'memory' } as const;

const fixture = new PeerFixture();
afterAll(() => fixture.close());

const DEPLOYMENTS: Record<string, () => Promise<Deployment>> = {
  async 'one server'() {
    const peer = await fixture.openWith(CONFIG);
    return { first: peer, second: peer, close: () => peer.close() };
  },
  async 'a sharded bucket, embedded and remote'() {
    const peer = await fixture.openWith(CONFIG);
    await peer.createBucket('sessions', { shards: 4 });
    const client = await connect(peer.url);
    const close = () => client.close().then(() => peer.close());
    return { first: peer.bucket('sessions'), second: client.bucket('sessions'), close };
  },
  openShared: openSharedTwice,
  async 'two partitioned peers'() {
    const pair = await openPair();
    const [first, second] = pair.peers;
    const sync = (): Promise<void> => {
      pair.proxy.heal();
      return pair.sync();
    };
    return { first, second, partition: () => pair.proxy.partition(), sync, close: () => pair.close() };
  },
  async 'two peers of a leader bucket'() {
    const peers = await openVoters(fixture);
    const [first, second] = peers;
    const options = { consistency: 'linearizable' } as const;
    return { first, second, options, close: () => Promise.all(peers.map((peer) => peer.close())) };
  },
};

describe.each(Object.entries(DEPLOYMENTS))('%s', (_name, open) => {
  let deployment: Deployment;
  beforeAll(async () => {
    deployment = await open();
  });
  afterAll(() => deployment.close());

  describe.each([
    [true, undefined],
    [true, 0],
    [false, undefined],
  ])('rolling: %s, touchAfterMs: %s', (rolling, touchAfterMs) => {
    let appA: SessionApp;
    let appB: SessionApp;
    beforeAll(async () => {
      const { first, second, options } = deployment;
      const serve = (source: BucketSource) =>
        createApp({
          rolling,
          store: new RumeurSessionStore(source, { ...options, touchAfterMs }),
        });
      appA = await serve(first);
      appB = second === first ? appA : await serve(second);
    });

    test.each(Object.entries(LOGOUTS))('no concurrent request undoes a logout by %s', async (how, logOut) => {
      const races = [];
      // Of two regenerations on both sides of a partition, the later one wins.
      const hasTwoRegenerations = deployment.partition !== undefined && how === 'regenerate';
      const actions = hasTwoRegenerations ? LATE_SAVES : { ...LATE_SAVES, ...LATE_REGENERATIONS };
      for (const [name, action] of Object.entries(actions)) {
        const { cookie } = await appA('', logIn);
        races.push({ name, action, cookie, laterCookies: [] as string[] });
      }
      await deployment.sync?.();
      for (const { cookie } of races) expect((await appB(cookie)).body).toBe('ada');

      deployment.partition?.();
      for (const { action, cookie, laterCookies } of races) {
        let logoutStatus = 0;
        // The whole logout runs after the late request has loaded the session, and before its action.
        const late = await appB(cookie, async (request) => {
          const logout = await appA(cookie, logOut);
          logoutStatus = logout.status;
          laterCookies.push(logout.cookie);
          await action(request);
        });
        laterCookies.push(late.cookie);
        expect(logoutStatus).toBe(200);
      }
      await deployment.sync?.();

      for (const { name, cookie, laterCookies } of races) {
        for (const sent of new Set([cookie, ...laterCookies])) {
          for (const app of [appA, appB]) {
            const { body } = await app(sent);
            expect(`${name}: ${body}`).toBe(`${name}: anonymous`);
          }
        }
      }
    });
  });
});

test('a session that has no origin key stays valid, also after a regeneration', async () => {
  const peer = await fixture.openWith(CONFIG);
  const app = await createApp({ store: new RumeurSessionStore(peer) });
  const { cookie } = await app('', logIn);
  await peer.clear({ prefix: 'session:origin:' });
  expect((await app(cookie)).body).toBe('ada');
  const regenerated = await app(cookie, (request) => request.session.regenerate(['user']));
  expect((await app(regenerated.cookie)).body).toBe('ada');
});

test('a regenerated session ends with its origin key, and no further regeneration revives it', async () => {
  const peer = await fixture.openWith(CONFIG);
  const app = await createApp({ store: new RumeurSessionStore(peer) });
  const login = await app('', logIn);
  const { cookie } = await app(login.cookie, (request) => request.session.regenerate(['user']));
  const late = await app(cookie, async (request) => {
    await peer.clear({ prefix: 'session:origin:' });
    await request.session.regenerate(['user']);
  });
  expect((await app(cookie)).body).toBe('anonymous');
  expect((await app(late.cookie)).body).toBe('anonymous');
});

test('a late request that skips its renewal does not send the cookie of an ended generation', async () => {
  const peer = await fixture.openWith(CONFIG);
  const serve = () => createApp({ rolling: true, store: new RumeurSessionStore(peer) });
  const appA = await serve();
  const appB = await serve();
  const { cookie } = await appA('', logIn);
  const late = await appB(cookie, async () => {
    const loadedAt = performance.now();
    await appA(cookie, (request) => request.session.regenerate());
    await eventually('the read is no longer recent', () => performance.now() - loadedAt > 50);
  });
  expect(late.cookie).toBe('');
});
