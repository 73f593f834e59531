import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { openPair, type PeerPair, record, retryWhileBehind } from './peer-pair.ts';
import { setSessionWait } from '../../tools/set-session-wait.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

setSessionWait(1_000);

const CLIENT_TIMEOUT_MS = 6_000;

let pair: PeerPair;

beforeAll(async () => {
  pair = await openPair();
}, 60_000);
beforeEach(() => pair.sync(), 60_000);
afterAll(() => pair.close());

type Action = (db: Database) => Promise<unknown>;

/** A write, a read that shows it, and the result of that read. */
const listCases = (key: string): (readonly [write: Action, read: Action, result: unknown])[] => [
  [(db) => db.set(key, 1, { ttlMs: 600_000 }), (db) => db.get(key), 1],
  [(db) => db.delete(`${key}-old`), (db) => db.has(`${key}-old`), false],
  [(db) => db.setMany([[`${key}-many`, 1]]), (db) => db.getMany([`${key}-many`]), [1]],
  [(db) => db.clear({ prefix: `${key}/` }), (db) => db.keys({ prefix: `${key}/` }).toArray(), []],
  [(db) => db.bucket('first').set(key, 1), (db) => db.bucket('first').get(key), 1],
  [(db) => db.bucket('carts').set(key, 1), (db) => db.bucket('carts').get(key), 1],
  [(db) => db.bucket('visits').incr(key, 2), (db) => db.bucket('visits').get(key), 2],
  [(db) => db.bucket('tags').sadd(key, ['x']), (db) => db.bucket('tags').smembers(key).toArray(), ['x']],
  [(db) => db.bucket('seats').set(key, 1), (db) => db.bucket('seats').get(key), 1],
  [(db) => db.bucket('seats').sadd(`${key}-set`, ['x']), (db) => db.bucket('seats').get(`${key}-set`), ['x']],
];

describe.each(['embedded', 'remote'])('a session that moves between %s peers', (kind) => {
  let a: Database;
  let b: Database;

  // The client has time for only one attempt, which therefore ends long before its deadline.
  if (kind === 'remote') setSessionWait(CLIENT_TIMEOUT_MS / 2);

  beforeAll(async () => {
    a = kind === 'embedded' ? pair.a : await dial(pair.a.port);
    b = kind === 'embedded' ? pair.b : await dial(pair.b.port);
  });
  afterAll(async () => {
    if (kind === 'remote') await Promise.all([a.close(), b.close()]);
  });

  test('sees what it wrote or read, in every policy, or fails by name', async () => {
    await a.setMany([`${kind}-old`, `${kind}/old`].map((key) => [key, 0]));
    await pair.sync();
    pair.network.partition();
    const checks: { read: () => Promise<unknown>; result: unknown }[] = [];
    for (const [write, read, result] of listCases(kind)) {
      const tokens = [await record(a, write), await record(a, read)];
      for (const token of tokens) {
        checks.push({ read: () => read(b.session(token)), result });
      }
    }
    const codes = await Promise.all(checks.map(({ read }) => getOutcomeCode(read())));
    expect(codes).toEqual(checks.map(() => 'SESSION_BEHIND'));
    pair.network.heal();
    const results = await Promise.all(checks.map(({ read }) => retryWhileBehind(read)));
    expect(results).toEqual(checks.map(({ result }) => result));
  }, 60_000);

  test('executes nothing while the peer is behind, and offers two ways out', async () => {
    const key = `${kind}-lost`;
    pair.network.partition();
    const token = await record(a, (db) => db.set(key, 1));
    const moved = b.session(token);
    const calls = [moved.set(key, 2), moved.watch().next(), moved.changes({ since: 'start' }).next()];
    expect(await Promise.all(calls.map(getOutcomeCode))).toEqual(calls.map(() => 'SESSION_BEHIND'));
    expect(await moved.get(key, { consistency: 'stale' })).toBeUndefined();
    expect(await moved.bucket('visits').get('another bucket')).toBeUndefined();
    moved.resetSession();
    expect(await moved.get(key)).toBeUndefined();
  }, 60_000);

  test('does not depend on the writes of other keys by other peers', async () => {
    await b.set(`${kind}-of-b`, 1);
    await pair.sync();
    pair.network.partition();
    await a.set(`${kind}-unrelated`, 1);
    const token = await record(a, (db) => db.get(`${kind}-of-b`));
    expect(await b.session(token).get(`${kind}-of-b`)).toBe(1);
  }, 60_000);

  test('keeps the order of its waiting calls, and its last write wins on a slower clock', async () => {
    const key = `${kind}-order`;
    const seen = await eventually('the calls run within their wait', async () => {
      pair.network.partition();
      const token = await record(a, (db) => db.set(key, 'first'));
      const moved = b.session(token);
      const watch = moved.watch({ prefix: key });
      const firstRead = moved.get(key);
      const writes = [moved.set(key, 'second'), moved.set(key, 'third')];
      const lastRead = moved.get(key);
      const calls = [firstRead, ...writes, lastRead];
      pair.network.heal();
      try {
        await Promise.all(calls);
        const before = await firstRead;
        const after = await lastRead;
        const change = (await watch.next()).value as { value: unknown };
        return { before, after, firstChange: change.value };
      } finally {
        await Promise.allSettled([...calls, watch.return()]);
      }
    });
    expect(seen).toEqual({ before: 'first', after: 'third', firstChange: 'second' });
    await pair.sync();
    expect(await a.get(key)).toBe('third');
  }, 60_000);

  test('merges the replies of concurrent calls', async () => {
    pair.network.partition();
    const token = await record(a, (db) => Promise.all([db.set(kind, 2), db.bucket('visits').incr(kind)]));
    const reads = [b.session(token).get(kind), b.session(token).bucket('visits').get(kind)];
    expect(await Promise.all(reads.map(getOutcomeCode))).toEqual(['SESSION_BEHIND', 'SESSION_BEHIND']);
  }, 60_000);

  test('closes without its parent, but not the other way round', async () => {
    const parent = a.session();
    const closed = parent.session();
    const open = parent.session();
    const watch = open.watch({ prefix: 'never' });
    await closed.close();
    expect(await getOutcomeCode(closed.get('k'))).toBe('CLOSED');
    expect(await parent.get('k')).toBeUndefined();
    await parent.close();
    expect(await getOutcomeCode(open.get('k'))).toBe('CLOSED');
    expect((await watch.next()).done).toBe(true);
    expect(await a.get('k')).toBeUndefined();
  });
});

const dial = (port: number): Promise<Database> =>
  connect(`localhost:${port}`, { timeoutMs: CLIENT_TIMEOUT_MS });

test('a client is a session, and the token of a peer names all its writes', async () => {
  await using client = await dial(pair.a.port);
  pair.network.partition();
  await client.set('plain', 1);
  const reads = [client, pair.a].map((db) => pair.b.session(db.sessionToken()).get('plain'));
  expect(await Promise.all(reads.map(getOutcomeCode))).toEqual(['SESSION_BEHIND', 'SESSION_BEHIND']);
}, 60_000);

test('a cluster client keeps its session across peers, even for calls that it does not await', async () => {
  const endpoints = [pair.a, pair.b].map(({ port }) => `localhost:${port}`);
  await using client = await connect({
    endpoints,
    balance: 'round-robin',
    discover: false,
    timeoutMs: 30_000,
  });
  await eventually('both endpoints are healthy', async () =>
    (await client.endpoints()).every(({ state }) => state === 'healthy'),
  );
  pair.network.partition();
  let attempt = 0;
  // A call fails if a stall makes the client avoid the only peer that has the first write.
  const seen = await eventually('the calls succeed', async () => {
    const db = client.session();
    const key = `hop-${attempt++}`;
    const [, , read] = await Promise.all([db.set(key, 1), db.set(key, 2), db.get(key)]);
    const copies = await Promise.all([pair.a.get(key), pair.b.get(key)]);
    return { read, copies };
  });
  expect(seen.read).toBe(2);
  // Both writes went to the same peer, and the partition keeps them from the other.
  expect(seen.copies.sort()).toEqual([2, undefined]);
}, 60_000);

test.each(['a session', 'the peer'])(
  'a session depends on a load of %s that it has joined',
  async (loaderKind) => {
    // Each case needs its own key.
    const key = loaderKind;
    pair.network.partition();
    const joiner = pair.a.session();
    const loader = loaderKind === 'the peer' ? pair.a : pair.a.session();
    let joined: Promise<unknown> | undefined;
    await loader.getOrSet(key, async () => {
      joined = joiner.getOrSet(key, () => 'not shared');
      await new Promise(setImmediate);
      return 'shared';
    });
    expect(await joined).toBe('shared');
    const moved = pair.b.session(joiner.sessionToken());
    expect(await getOutcomeCode(moved.get(key))).toBe('SESSION_BEHIND');
  },
  60_000,
);

test('a session does not read a write before that write is durable', async () => {
  // The read stops waiting after one second, so a stalled disk needs another attempt.
  await eventually('the read ends after the write', async () => {
    const write = pair.a.set('unflushed', 1, { acks: 1 }).then(() => 'write');
    const read = pair.a
      .session()
      .get('unflushed')
      .then(() => 'read');
    const first = await Promise.race([write, read]);
    await Promise.all([write, read]);
    return first === 'write';
  });
});
