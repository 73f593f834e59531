/** Callers at all peers compete for the same keys in a healthy cluster. The workloads avoid such races. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Database, type ErrorCode, RumeurError } from '../../../../src/index.ts';
import { LEADER_BUCKET, ONE_VOTER_BUCKET } from '../plan.ts';
import { check, type Split } from './split.ts';

const ROUNDS = 8;
const HOLD_MS = 20;
/** Peers announce a value of this length, instead of pushing it. */
const LARGE_VALUE_LENGTH = 100_000;
const LEADER = { bucket: LEADER_BUCKET.name };
const OTHER_LEADER = { bucket: ONE_VOTER_BUCKET.name };
const LINEARIZABLE = { ...LEADER, consistency: 'linearizable' } as const;
const CONFLICTS: readonly ErrorCode[] = ['PRECONDITION_FAILED', 'KEY_LOCKED', 'TRANSACTION_ABORTED'];

type Clients = readonly [Database, ...Database[]];
type Race = (clients: Clients, key: string) => Promise<void>;

/** Returns the results of the calls that have not lost a conflict. */
async function listWinners<T>(calls: readonly Promise<T>[]): Promise<T[]> {
  const results: T[] = [];
  for (const outcome of await Promise.allSettled(calls)) {
    if (outcome.status === 'fulfilled') {
      results.push(outcome.value);
      continue;
    }
    const error: unknown = outcome.reason;
    const isConflict = error instanceof RumeurError && CONFLICTS.includes(error.code);
    if (!isConflict) throw error;
  }
  return results;
}

const raceConditions: Race = async (clients, key) => {
  const created = await listWinners(clients.map((db) => db.set(key, 1, { ...LEADER, ifVersion: null })));
  assert.equal(created.length, 1);
  const ifVersion = created[0]?.version;
  const replaced = await listWinners(clients.map((db) => db.set(key, 2, { ...LEADER, ifVersion })));
  assert.equal(replaced.length, 1);
};

const raceIncrements: Race = async (clients, key) => {
  await Promise.all(clients.map((db) => db.incr(key, 1, LEADER)));
  await Promise.all(clients.map((db) => db.incr(key, 1, { ...LEADER, idempotencyKey: key })));
  assert.equal(await clients[0].get(key, LINEARIZABLE), clients.length + 1);
};

const raceUpdates: Race = async (clients, key) => {
  const increment = (db: Database): Promise<void> =>
    db.transaction(async (transaction) => {
      const count = (await transaction.get<number>(key, LEADER)) ?? 0;
      transaction.set(key, count + 1, LEADER);
      transaction.set(key, count + 1, OTHER_LEADER);
    });
  const committed = await listWinners(clients.map(increment));
  assert.equal(await clients[0].get(key, LINEARIZABLE), committed.length);
};

/**
 * Each of two transactions requires the absence of the key that the other one writes. Write skew is most
 * likely if each transaction starts at the leader of the key that it checks. The rounds therefore try every
 * pair of peers.
 */
const raceWriteSkew: Race = async (clients, prefix) => {
  const [first] = clients;
  for (const [index, second] of clients.entries()) {
    const key = `${prefix}/${index}`;
    const results = await listWinners([
      first.atomic().check(key, null, LEADER).set(key, true, OTHER_LEADER).commit(),
      second.atomic().check(key, null, OTHER_LEADER).set(key, true, LEADER).commit(),
    ]);
    assert.ok(results.filter(({ ok }) => ok).length <= 1, 'both have committed');
  }
};

/** A value that replaces the one that a taker has read must not vanish with it. */
const raceTakes: Race = async (clients, key) => {
  const [writer] = clients;
  await writer.set(key, 'first', LEADER);
  const takes = Promise.all(clients.map((db) => db.take(key, LEADER)));
  const [taken] = await Promise.all([takes, writer.set(key, 'second', LEADER)]);
  const values = [...taken, await writer.get(key, LINEARIZABLE)];
  assert.equal(values.filter((value) => value === 'second').length, 1);
  assert.ok(values.filter((value) => value === 'first').length <= 1, 'two callers have got one value');
};

const raceLocks: Race = async (clients, key) => {
  const holders = { shared: 0, exclusive: 0 };
  const hold = (db: Database, mode: keyof typeof holders): Promise<void> =>
    db.locks.request(key, { ...LEADER, mode }, async () => {
      assert.equal(holders.exclusive, 0);
      if (mode === 'exclusive') assert.equal(holders.shared, 0);
      holders[mode]++;
      await sleep(HOLD_MS);
      holders[mode]--;
    });
  await Promise.all(clients.flatMap((db) => [hold(db, 'shared'), hold(db, 'exclusive')]));
};

const raceBatch: Race = async (clients, key) => {
  const keys = [`${key}/a`, `${key}/b`, `${key}/c`];
  const changes = keys.map((each) => ({ key: each, value: 'x'.repeat(LARGE_VALUE_LENGTH) }));
  async function readUntilPresent(db: Database, bucket: string): Promise<void> {
    let present: string[] = [];
    while (present.length === 0) present = await db.keys({ bucket, prefix: `${key}/` }).toArray();
    assert.deepEqual(present, keys);
  }
  for (const bucket of ['default', LEADER_BUCKET.name]) {
    await Promise.all([
      ...clients.map((db) => readUntilPresent(db, bucket)),
      clients[0].batch(changes, { bucket }),
    ]);
  }
  for (const bucket of ['default', LEADER_BUCKET.name]) await clients[0].clear({ bucket, prefix: `${key}/` });
};

const RACES: Record<string, Race> = {
  'one conditional write wins': raceConditions,
  'each increment counts once': raceIncrements,
  'transactions lose no update': raceUpdates,
  'transactions have no write skew': raceWriteSkew,
  'take returns the value that it deletes': raceTakes,
  'an exclusive lock excludes all other holders': raceLocks,
  'a batch appears at once at every peer': raceBatch,
};

export async function checkRaces(split: Split): Promise<void> {
  const clients = split.sites.map(({ db }) => db) as [Database, ...Database[]];
  for (const [promise, race] of Object.entries(RACES)) {
    await check(split, promise, async () => {
      for (let round = 0; round < ROUNDS; round++) {
        await race(clients, `${split.prefix}${race.name}${round}`);
        // The next client takes the first role.
        clients.push(...clients.splice(0, 1));
      }
    });
  }
}
