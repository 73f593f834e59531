import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { has } from '../../../src/model/base/intervals.ts';
import { formatSession, parseSession } from '../../../src/model/base/session-token.ts';
import { dotFromText } from '../../../src/model/vector/dot.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { record, retryWhileBehind } from './peer-pair.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const buckets = {
  first: { policy: 'fww' },
  carts: { policy: 'siblings' },
  visits: { policy: 'counter' },
  tags: { policy: 'set' },
} as const;
const fixture = new PeerFixture();
let a: Peer;
let b: Peer;

beforeAll(async () => {
  const config = { storage: 'memory', buckets } as const;
  b = await fixture.openWith(config);
  a = await fixture.openWith({ ...config, peers: [b.port] });
  await a.whenReady();
}, 60_000);
afterAll(() => fixture.close());

function dependsOn(token: string, bucket: string, version: string | undefined): boolean {
  const dot = dotFromText(version ?? '');
  const row = parseSession(token).rows.get(`${bucket}.${dot.writerId}`);
  return has(row?.seqs ?? [], dot.seq);
}

type Action = (db: Database, key: string) => Promise<unknown>;
const set: Action = (db, key) => db.set(key, 1);
const get: Action = (db, key) => db.get(key);

/** Makes a write at `a` and then one at `b` in one session. Returns the version of the first. */
async function writeAtBoth(bucket: string, key: string, second: Action): Promise<string | undefined> {
  const session = a.session();
  const db = session.bucket(bucket);
  const firstWrite = bucket === 'visits' ? db.incr(`${key}-cause`) : db.set(`${key}-cause`, 1);
  const { version } = await firstWrite;
  await retryWhileBehind(() => second(b.session(session.sessionToken()), key));
  return version;
}

describe('a session that reads a write of another session', () => {
  test.each<[string, string, Action]>([
    ['a value', 'default', set],
    ['a delete', 'default', async (db, key) => b.set(key, 0).then(() => db.delete(key))],
    [
      'a batch',
      'default',
      (db, key) =>
        db.setMany([
          [key, 1],
          [`${key}-2`, 1],
        ]),
    ],
    ['an idempotent write', 'default', (db, key) => db.set(key, 1, { idempotencyKey: key })],
    ['a renewed value', 'default', (db, key) => set(db, key).then(() => b.touch(key, { ttlMs: 600_000 }))],
    ['a first write', 'first', (db, key) => db.bucket('first').set(key, 1)],
    ['a sibling', 'carts', (db, key) => db.bucket('carts').set(key, 1)],
    [
      'a counter that was incremented again',
      'visits',
      (db, key) => db.incr(key, 1, { bucket: 'visits' }).then(() => b.bucket('visits').incr(key)),
    ],
  ])('depends on the causes of %s', async (key, bucket, second) => {
    const cause = await writeAtBoth(bucket, key, second);
    const token = await record(b, (db) => db.bucket(bucket).get(key));
    expect(dependsOn(token, bucket, cause)).toBe(true);
  });

  test('does not depend on the causes of an earlier, unrelated write', async () => {
    const cause = await writeAtBoth('default', 'related', set);
    await b.set('unrelated', 1);
    const token = await record(b, (db) => get(db, 'unrelated'));
    expect(dependsOn(token, 'default', cause)).toBe(false);
  });
});

test('a forged token cannot multiply the causes of a write', async () => {
  await Promise.all(Array.from({ length: 40 }, (_, i) => a.set(`filler-${i}`, 1)));
  const session = parseSession(await record(a, (db) => db.get('filler-39')));
  const scattered = Array.from({ length: 16 }, (_, i) => [2 * i + 1, 2 * i + 1]).flat();
  const rows = Array.from(session.rows.values(), (row) => ({ ...row, seqs: scattered }));
  await retryWhileBehind(() => b.session(formatSession(session, rows)).set('forged', 1));
  const token = await record(b, (db) => db.get('forged'));
  const intervalCounts = Array.from(parseSession(token).rows.values(), ({ seqs }) => seqs.length / 2);
  expect(intervalCounts).toEqual([1, 1]);
});

test('a plain client does not depend on the causes of what it reads', async () => {
  const cause = await writeAtBoth('default', 'plain', set);
  await using client = await connect(b.url);
  expect(await client.get('plain')).toBe(1);
  expect(dependsOn(client.sessionToken(), 'default', cause)).toBe(false);
});

test('a retry with an idempotency key may have other causes than the first attempt', async () => {
  const write: Action = (db, key) => db.incr(key, 1, { bucket: 'visits', idempotencyKey: key });
  await write(b, 'retried');
  await writeAtBoth('visits', 'retried', write);
  expect(await b.bucket('visits').get('retried')).toBe(1);
});
