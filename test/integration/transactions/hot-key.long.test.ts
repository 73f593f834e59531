import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer, Transaction, TransactionOptions } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { getOutcomeCode, openVoters, waitForLeader } from '../../tools/voters.ts';

const BURST = 1000;
const PATIENT_MS = 180_000;
const fixture = new PeerFixture();
let peers: Peer[];
let leader: Peer;
let follower: Peer;

beforeAll(async () => {
  peers = await openVoters(fixture);
  leader = await waitForLeader(peers);
  follower = peers.find((peer) => peer !== leader) as Peer;
}, 60_000);
afterAll(() => fixture.close());
afterEach(() => void jest.restoreAllMocks());

const openClient = async (url: string): Promise<Database> => fixture.track(await connect(url));
const repeat = <T>(count: number, start: () => T): T[] => Array.from({ length: count }, start);

async function openDistantClient(delayMs: number): Promise<Database> {
  const proxy = fixture.track(await Proxy.to(follower.port, { noDelay: true }));
  proxy.delayMs = delayMs;
  return openClient(`127.0.0.1:${proxy.port}`);
}

class Counter {
  readonly key = randomUUID();
  runs = 0;

  add(db: Database, options?: TransactionOptions): Promise<void> {
    return db.transaction(async (tx) => {
      this.runs++;
      tx.set(this.key, ((await tx.get<number>(this.key)) ?? 0) + 1);
    }, options);
  }

  read(): Promise<unknown> {
    return leader.get(this.key, { consistency: 'linearizable' });
  }

  /** Starts a transaction that conflicts once, and then calls `inTurn`. Resolves when it has the turn. */
  takeTurn(db: Database, inTurn: () => Promise<unknown>): Promise<{ done: Promise<string> }> {
    return new Promise((resolve) => {
      let runs = 0;
      const transaction = db.transaction(async (tx) => {
        runs++;
        await tx.get(this.key);
        if (runs === 1) await leader.set(this.key, 0);
        if (runs === 2) {
          resolve({ done });
          await inTurn();
        }
        tx.set(this.key, 0);
      });
      const done = getOutcomeCode(transaction);
    });
  }
}

describe('a burst on one key', () => {
  test.each<[string, () => Promise<Database>]>([
    ['the leader', () => Promise.resolve(leader)],
    ['a follower', () => Promise.resolve(follower)],
    ['a remote client', () => openClient(follower.url)],
  ])(
    'commits through %s, with two runs for each transaction',
    async (_, open) => {
      const db = await open();
      const counter = new Counter();
      await Promise.all(repeat(BURST, () => counter.add(db)));
      expect(await counter.read()).toBe(BURST);
      expect(counter.runs).toBeLessThan(2.5 * BURST);
    },
    PATIENT_MS,
  );

  test(
    'commits although it takes longer than the default time limit',
    async () => {
      const db = await openDistantClient(50);
      const counter = new Counter();
      await Promise.all(repeat(60, () => counter.add(db)));
      expect(await counter.read()).toBe(60);
    },
    PATIENT_MS,
  );

  test(
    'commits through three clients',
    async () => {
      const clients = await Promise.all(peers.map(({ url }) => openClient(url)));
      const counter = new Counter();
      await Promise.all(clients.flatMap((db) => repeat(200, () => counter.add(db))));
      expect(await counter.read()).toBe(600);
    },
    PATIENT_MS,
  );

  test(
    'commits over a slow link if the transactions only read that key',
    async () => {
      const db = await openDistantClient(10);
      const copyRate = () =>
        db.transaction(async (tx) => tx.set(randomUUID(), (await tx.get<number>('rate')) ?? 0));
      const codes = await Promise.all(repeat(BURST, () => getOutcomeCode(copyRate())));
      expect(new Set(codes)).toEqual(new Set(['done']));
    },
    PATIENT_MS,
  );

  test(
    'of take gives the value to one caller over a slow link, and fails no other',
    async () => {
      const db = await openDistantClient(10);
      await db.set('ticket', 1);
      const values = await Promise.all(repeat(BURST, () => db.take('ticket')));
      expect(values.filter((value) => value !== undefined)).toEqual([1]);
    },
    PATIENT_MS,
  );
});

describe('while a transaction hangs in its turn', () => {
  const hang = (): Promise<never> => new Promise(() => undefined);

  test('later ones of its key commit, and one of another key does not wait', async () => {
    const counter = new Counter();
    await counter.takeTurn(leader, hang);
    const later = counter.add(leader).then(() => 'same key');
    const unrelated = new Counter().add(leader).then(() => 'other key');
    expect(await Promise.race([later, unrelated])).toBe('other key');
    await later;
    expect(await counter.read()).toBe(1);
  });

  test('a waiting one ends at its deadline, its abort or the close of its database', async () => {
    const counter = new Counter();
    const session = leader.session();
    const controller = new AbortController();
    await counter.takeTurn(leader, hang);
    const timedOut = getOutcomeCode(counter.add(leader, { timeoutMs: 50 }));
    const aborted = counter.add(leader, { signal: controller.signal }).catch((reason: unknown) => reason);
    const closed = getOutcomeCode(counter.add(session));
    expect(await timedOut).toBe('TRANSACTION_ABORTED');
    controller.abort('stop');
    await session.close();
    expect(await aborted).toBe('stop');
    expect(await closed).toBe('CLOSED');
    await counter.add(leader);
    expect(await counter.read()).toBe(1);
  });
});

test(
  'a transaction is refused if 10,000 others wait for their turn',
  async () => {
    const count = 1 + 10_000 + 1;
    const db = await openClient(leader.url);
    const key = randomUUID();
    // All callbacks end at once, so no commit can shorten the queue before it is full.
    const barrier = new EventEmitter();
    const allHaveRead = once(barrier, 'open');
    let reads = 0;
    const readAndWrite = async (tx: Transaction): Promise<void> => {
      await tx.get(key);
      reads++;
      if (reads === count) barrier.emit('open');
      await allHaveRead;
      tx.set(key, 1);
    };
    const transactions = repeat(count, () => db.transaction(readAndWrite, { timeoutMs: PATIENT_MS }));
    await expect(Promise.race(transactions)).rejects.toMatchObject({
      code: 'OVERLOADED',
      message: expect.stringContaining('10000 conflicting transactions'),
    });
    await db.close();
    const codes = await Promise.all(transactions.map(getOutcomeCode));
    expect(codes.filter((code) => code === 'OVERLOADED')).toHaveLength(1);
  },
  PATIENT_MS,
);

test('a transaction in its turn can await another one of the same key', async () => {
  const counter = new Counter();
  const { done } = await counter.takeTurn(leader, () => counter.add(leader));
  expect(await done).toBe('done');
});

test('transactions that read nothing do not wait for each other', async () => {
  const key = randomUUID();
  let runs = 0;
  const overwrite = (): Promise<void> => leader.transaction((tx) => tx.set(key, ++runs));
  await Promise.all(repeat(20, overwrite));
  expect(runs).toBe(20);
});
