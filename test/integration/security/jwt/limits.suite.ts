import { beforeEach, describe, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { ConfigInput, Peer } from '../../../../src/index.ts';
import { closeAfterEach } from '../../../tools/close-after-each.ts';
import { eventually, eventuallyPasses } from '../../../tools/eventually.ts';
import { call, connect as connectSocket } from '../../../tools/socket-client.ts';
import { JWT_CONFIG, JwtPeers, signer } from './jwt-peers.ts';

const AT_CAP = { code: 'LIMIT_REACHED' };
const SMALL_CAP = { subject: { storedKeys: 3, storedBytes: 4096 } };
const BUCKETS: ConfigInput['buckets'] = {
  default: { policy: 'lww' },
  likes: { policy: 'counter' },
  sets: { policy: 'set' },
  drafts: { policy: 'siblings' },
};

const listPairs = (prefix: string, length: number): [string, number][] =>
  Array.from({ length }, (_, i) => [prefix + String(i), i]);

const getOutcome = (result: Promise<unknown>): Promise<string> =>
  result.then(
    () => 'ok',
    (error: unknown) => (error as { code: string }).code,
  );

const track = closeAfterEach();
let peers: JwtPeers;
const connectAs = async ({ url }: Peer, subject: string) =>
  track(await connect(url, { token: signer.sign(subject) }));

/** Returns a peer that forwards the calls for three kinds of buckets to the other. */
async function openFrontAndHolder(limits: NonNullable<ConfigInput['limits']>) {
  const holder = await peers.open('holder', { labels: { site: 'holder' }, limits });
  const front = await peers.openInvited('front', holder);
  const on = ['site=holder'];
  await holder.createBucket('placed', { on });
  await holder.createBucket('sharded', { on, shards: 4, replicas: 1 });
  await holder.createBucket('led', { on, policy: 'leader', voters: 1 });
  for (const bucket of ['placed', 'sharded', 'led']) {
    for (const [key] of listPairs('probe', 16)) {
      await eventuallyPasses(`${bucket} accepts writes`, () => front.set(key, 1, { bucket }));
    }
  }
  return { front, holder };
}

describe('limits', () => {
  beforeEach(() => {
    peers = track(new JwtPeers());
  });

  describe('the cap on stored data', () => {
    test('counts values, counters, set members and ephemeral keys, and lets the user delete', async () => {
      const peer = await peers.open('a', { buckets: BUCKETS, limits: SMALL_CAP });
      const ann = await connectAs(peer, 'ann');
      await ann.set('users/ann/online', true, { ephemeral: true });
      await ann.incr('users/ann/n', 1, { bucket: 'likes' });
      await ann.sadd('users/ann/s', 'a', { bucket: 'sets' });
      await expect(ann.set('users/ann/k', 1)).rejects.toMatchObject(AT_CAP);
      await expect(ann.set('users/ann/k', 1, { ephemeral: true })).rejects.toMatchObject(AT_CAP);
      await expect(ann.batch([{ key: 'users/ann/k', value: 1 }])).rejects.toMatchObject(AT_CAP);
      await expect(ann.incr('users/ann/m', 1, { bucket: 'likes' })).rejects.toMatchObject(AT_CAP);
      await expect(ann.sadd('users/ann/s', 'b', { bucket: 'sets' })).rejects.toMatchObject(AT_CAP);
      await (await connectAs(peer, 'bob')).set('users/bob/k', 1);
      await ann.incr('users/ann/n', 1, { bucket: 'likes' });
      await ann.delete('users/ann/absent');
      await ann.delete('users/ann/s', { bucket: 'sets' });
      await ann.set('users/ann/k', 1);
    });

    test('counts the growth of a value, and each sibling', async () => {
      const ann = await connectAs(await peers.open('a', { buckets: BUCKETS, limits: SMALL_CAP }), 'ann');
      const drafts = ann.bucket('drafts');
      const value = 'x'.repeat(3000);
      await drafts.set('users/ann/k', 1);
      const { context } = await drafts.siblings('users/ann/k');
      await drafts.set('users/ann/k', value);
      await drafts.set('users/ann/k', value);
      await expect(drafts.set('users/ann/k', value + value)).rejects.toMatchObject(AT_CAP);
      await expect(drafts.set('users/ann/k', value, { context: context as string })).rejects.toMatchObject(
        AT_CAP,
      );
    });

    test('holds for writes that are sent at once', async () => {
      const ann = await connectAs(await peers.open('a', { limits: SMALL_CAP }), 'ann');
      const writes = listPairs('users/ann/', 50).map(([key]) => getOutcome(ann.set(key, 1)));
      const outcomes = await Promise.all(writes);
      expect(outcomes.filter((outcome) => outcome === 'ok')).toHaveLength(3);
    });

    test('counts a key once, however many writes of it are pending', async () => {
      const ann = await connectAs(await peers.open('a', { buckets: BUCKETS, limits: SMALL_CAP }), 'ann');
      const writes = Array.from({ length: 10 }).flatMap(() => [
        ann.incr('users/ann/k', 1, { bucket: 'likes' }),
        ann.sadd('users/ann/k', ['a', 'a'], { bucket: 'sets' }),
        ann.set('users/ann/k', 'x'.repeat(3000)),
      ]);
      const outcomes = await Promise.all(writes.map(getOutcome));
      expect(new Set(outcomes)).toEqual(new Set(['ok']));
      await expect(ann.set('users/ann/other', 1)).rejects.toMatchObject(AT_CAP);
    });

    test('counts a set in a leader bucket as one key, and limits its members', async () => {
      const buckets = { default: { policy: 'leader', voters: 1 } } as const;
      const peer = await peers.open('a', { buckets, limits: SMALL_CAP });
      await eventuallyPasses('the bucket has a leader', () => peer.set('probe', 1));
      const ann = await connectAs(peer, 'ann');
      for (const member of ['a', 'b', 'c']) await ann.sadd('users/ann/s', member);
      await expect(ann.sadd('users/ann/s', 'd')).rejects.toMatchObject(AT_CAP);
      await ann.sadd('users/ann/s', ['a', 'b', 'c']);
      await ann.set('users/ann/k', 'x'.repeat(3700));
      await ann.sadd('users/ann/t', 'x'.repeat(200));
      await expect(ann.sadd('users/ann/t', 'y'.repeat(200))).rejects.toMatchObject(AT_CAP);
    });

    test('bounds the tombstones that a user can leave while a peer is down', async () => {
      const limits = { subject: { storedKeys: 3, operationsPerSecond: 100_000 } };
      const peer = await peers.open('a', { limits });
      const absent = await peers.openInvited('b', peer);
      await eventuallyPasses('both peers store writes', () => peer.set('probe', 1, { acks: 2 }));
      await absent.close();
      const ann = await connectAs(peer, 'ann');
      const deleteAbsent = (round: number) =>
        ann.batch(listPairs(`users/ann/${round}.`, 1000).map(([key]) => ({ key, deleted: true })));
      for (let round = 0; round < 10; round++) await deleteAbsent(round);
      await expect(deleteAbsent(10)).rejects.toMatchObject({ code: 'OVERLOADED', retryable: true });
    });

    test('outlasts a restart, and applies at another peer', async () => {
      const limits = { subject: { storedKeys: 2000 } };
      const before = await peers.open('a', { limits });
      await before.setMany(listPairs('users/ann/a', 1000));
      await before.setMany(listPairs('users/ann/b', 1000));
      await before.close();
      const peer = await peers.open('a', { limits });
      await expect((await connectAs(peer, 'ann')).set('users/ann/k', 1)).rejects.toMatchObject(AT_CAP);
      const other = await peers.open('b', { limits });
      await other.join((await peer.invite()).invitation);
      await eventually(
        'the keys have arrived',
        async () => (await other.buckets())['default']?.keys === 2000,
      );
      await expect((await connectAs(other, 'ann')).set('users/ann/k', 1)).rejects.toMatchObject(AT_CAP);
    });

    test('keeps the order of calls while the first write waits for the sort of a large bucket', async () => {
      const peer = await peers.open('a');
      for (let round = 0; round < 10; round++) await peer.setMany(listPairs(`catalog/${round}.`, 1000));
      const socket = await connectSocket(peer.url, { auth: { token: signer.sign('ann') } });
      const write = call(socket, 'set', 'users/ann/k', 1);
      expect(await call(socket, 'get', 'users/ann/k')).toMatchObject({ value: 1 });
      await write;
    });

    test('is checked by the holder of a forwarded write, over all of its shards', async () => {
      const { front } = await openFrontAndHolder(SMALL_CAP);
      for (const bucket of ['placed', 'sharded', 'led']) {
        const db = (await connectAs(front, bucket)).bucket(bucket);
        for (const [key] of listPairs(`users/${bucket}/`, 3)) await db.set(key, 1);
        await expect(db.set(`users/${bucket}/k`, 1)).rejects.toMatchObject(AT_CAP);
        await expect(db.clear({ prefix: `users/${bucket}/` })).rejects.toMatchObject({ code: 'FORBIDDEN' });
      }
    });

    test('is shared by all subjects under a grant without {sub}', async () => {
      const grants = ['write default:board/*', 'write default:users/{sub}'];
      const security = { jwt: { ...JWT_CONFIG, keyFile: peers.keyFile, grants } };
      const peer = await peers.open('a', { security, limits: SMALL_CAP });
      await (await connectAs(peer, 'ann')).setMany(listPairs('board/', 3));
      const bob = await connectAs(peer, 'bob');
      await expect(bob.set('board/k', 1)).rejects.toMatchObject(AT_CAP);
      await bob.set('users/bob', 1);
    });
  });

  describe('the rate limits', () => {
    test('count each item of a list, but not each element of a value', async () => {
      const peer = await peers.open('a', {
        buckets: BUCKETS,
        limits: { subject: { operationsPerSecond: 10 } },
      });
      const pairs = listPairs('users/ann/', 500);
      const ann = await connectAs(peer, 'ann');
      await ann.set('users/ann/k', pairs);
      await ann.setMany(pairs);
      await expect(ann.get('motd')).rejects.toMatchObject({ code: 'RATE_LIMITED' });
      const bob = await connectAs(peer, 'bob');
      await bob.sadd(
        'users/bob/s',
        pairs.map(([key]) => key),
        { bucket: 'sets' },
      );
      await expect(bob.get('motd')).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    });

    test('count the stored value that a small call writes again, also at a holder', async () => {
      const quota = { bytesPerSecond: 10_000 };
      const { front, holder } = await openFrontAndHolder({ subject: quota, token: quota });
      const large = listPairs('x'.repeat(500), 400).map(([key]) => key);
      await holder.set('users/ann/s', large, { bucket: 'led' });
      const ann = (await connectAs(front, 'ann')).bucket('led');
      await ann.sadd('users/ann/s', 'a');
      await expect(ann.srem('users/ann/s', 'a')).rejects.toMatchObject({ code: 'RATE_LIMITED' });

      await holder.set('large', large);
      const { token } = await holder.createToken('site', { grants: ['read,write default:*'] });
      const site = track(await connect(holder.url, { token }));
      await site.touch('large', { ttlMs: 60_000 });
      await expect(site.touch('large', { ttlMs: 60_000 })).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    });

    test('count the stored data that a call reads, even if no reply carries it', async () => {
      const limits = { subject: { bytesPerSecond: 2048 } };
      const peer = await peers.open('a', { buckets: BUCKETS, limits });
      await peer.createBucket('led', { policy: 'leader', voters: 1 });
      await eventuallyPasses('led accepts writes', () => peer.set('probe', 1, { bucket: 'led' }));
      const large = listPairs('x'.repeat(500), 1000).map(([key]) => key);
      const calls = [
        ['get', 'users/0/k', { bucket: 'default' }],
        ['entry', 'users/1/k', { bucket: 'default' }],
        ['getMany', ['users/2/k'], { bucket: 'default' }],
        ['entries', { bucket: 'default', prefix: 'users/3/' }],
        ['get', 'users/4/k', { bucket: 'drafts', siblings: true }],
        ['get', 'users/5/k', { bucket: 'sets' }],
        ['smembers', 'users/6/k', { bucket: 'sets' }],
        ['smembers', 'users/7/k', { bucket: 'led', limit: 1 }],
        ['incr', 'users/8/k', 1, { bucket: 'led' }],
        ['delete', 'users/9/k', { bucket: 'sets' }],
        ['batch', [{ key: 'users/10/k', deleted: true }], { bucket: 'sets' }],
      ] as const;
      const outcomes = [];
      for (const [subject, [name, ...args]] of calls.entries()) {
        const key = `users/${subject}/k`;
        const { bucket } = args.at(-1) as { bucket: string };
        if (bucket === 'sets') await peer.sadd(key, large, { bucket });
        else await peer.set(key, large, { bucket });
        const socket = await connectSocket(peer.url, { auth: { token: signer.sign(String(subject)) } });
        socket.emit(name, ...args);
        const { error } = await call(socket, 'get', `users/${subject}/absent`, { bucket });
        outcomes.push(error?.code);
      }
      expect(outcomes).toEqual(calls.map(() => 'RATE_LIMITED'));
    });

    test('keep a user from multiplying the cost of a write by hundreds of watches', async () => {
      const peer = await peers.open('a');
      const socket = await connectSocket(peer.url, { auth: { token: signer.sign('ann') } });
      const watches = Array.from({ length: 100 }, () => call(socket, 'watch', { prefix: 'users/ann/' }));
      const replies = await Promise.all(watches);
      expect(replies.filter(({ ok }) => ok)).toHaveLength(32);
    });

    test('stop a burst of large reads before its first reply is sent', async () => {
      const peer = await peers.open('a');
      await peer.set('users/ann/k', 'x'.repeat(1_000_000));
      const ann = await connectSocket(peer.url, { auth: { token: signer.sign('ann') } });
      const keys = Array.from({ length: 9 }, () => 'users/ann/k');
      const replies = await Promise.all(Array.from({ length: 20 }, () => call(ann, 'getMany', keys)));
      expect(replies.map(({ error }) => error?.code)).toContain('RATE_LIMITED');
    });
  });

  describe('all subjects together', () => {
    async function connectBackend(peer: Peer) {
      const { token } = await peer.createToken('backend', { grants: ['read,write *:*'] });
      return track(await connect(peer.url, { token }));
    }

    test('get the watches of one token, and a quarter of the pending requests', async () => {
      const peer = await peers.open('a', { limits: { token: { watches: 2 }, pendingWrites: 8 } });
      const subscribe = async (subject: string) => {
        const socket = await connectSocket(peer.url, { auth: { token: signer.sign(subject) } });
        return (await call(socket, 'subscribe', `users/${subject}/*`)).error?.code;
      };
      await subscribe('ann');
      await subscribe('bob');
      expect(await subscribe('eve')).toBe('OVERLOADED');
      for (const subject of ['ann', 'bob']) {
        const db = await connectAs(peer, subject);
        void getOutcome(db.set(`users/${subject}/k`, 1, { acks: 2, timeoutMs: 20_000 }));
      }
      await eventually(
        'the writes wait',
        async () => (await peers.readTableSize(peer, 'jwt_requests')) === 2,
      );
      const eve = await connectSocket(peer.url, { auth: { token: signer.sign('eve') } });
      expect(await call(eve, 'get', 'motd')).toMatchObject({ error: { code: 'OVERLOADED' } });
      await (await connectBackend(peer)).set('order', 1);
    });

    test('leave half of the idempotency records to the backend', async () => {
      const peer = await peers.open('a', { limits: { idempotencyBytes: 65_536 } });
      for (let account = 0; account < 12; account++) {
        const db = await connectAs(peer, `mal${account}`);
        const write = (id: number) => db.set(`users/mal${account}/k`, 1, { idempotencyKey: String(id) });
        let id = 0;
        while ((await getOutcome(write(id))) === 'ok') id++;
      }
      const backend = await connectBackend(peer);
      for (let id = 0; id < 15; id++) await backend.set('order', id, { idempotencyKey: String(id) });
    });
  });
});
