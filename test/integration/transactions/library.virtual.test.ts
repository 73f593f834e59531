import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer, Transaction } from '../../../src/index.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli } from '../../tools/test-peer.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { holdCommands } from './steps.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const eu = { bucket: 'eu' };
const us = { bucket: 'us' };

const fixture = new PeerFixture();
let peer: Peer;
const readAccounts = (): Promise<unknown[]> =>
  Promise.all([
    peer.get('ada', { ...eu, consistency: 'linearizable' }),
    peer.get('bob', { ...us, consistency: 'linearizable' }),
  ]);

beforeAll(async () => {
  // With a long election timeout, recovery does not abort the transactions of a stalled process.
  const leader = { electionTimeoutMs: 5000 };
  peer = await fixture.openWith({ cluster: TEST_CLUSTER, storage: 'memory', leader });
  for (const name of ['eu', 'us']) await peer.createBucket(name, { policy: 'leader' });
}, 60_000);
afterAll(() => fixture.close());
afterEach(() => void jest.restoreAllMocks());
beforeEach(async () => {
  await readAccounts();
  await Promise.all([peer.set('ada', 100, eu), peer.set('bob', 100, us)]);
});

async function transfer(tx: Transaction): Promise<void> {
  const [ada = 0, bob = 0] = await Promise.all([tx.get<number>('ada', eu), tx.get<number>('bob', us)]);
  tx.set('ada', ada - 1, eu);
  tx.set('bob', bob + 1, us);
}

describe.each<[string, () => Promise<Database>]>([
  ['an embedded peer', () => Promise.resolve(peer)],
  ['a remote client', () => connect(peer.url)],
  ['a cluster client', () => connect({ endpoints: [peer.url] })],
])('%s', (_, open) => {
  let db: Database;
  beforeAll(async () => {
    db = await open();
  });
  afterAll(async () => {
    if (db !== peer) await db.close();
  });

  test('commits checks and writes, and names every failed check', async () => {
    const { version } = await db.set('ada', 100, eu);
    const build = () =>
      db.atomic().check('ada', version, eu).check('done', null, us).incr('ada', -5, eu).incr('bob', 5, us);
    expect(await build().set('done', Uint8Array.of(1), us).commit()).toMatchObject({
      ok: true,
      results: [{ value: 95 }, { value: 105 }, { found: false }],
    });
    const done = (await db.get<Uint8Array>('done', us)) ?? [];
    expect([...done]).toEqual([1]);
    expect(await build().commit()).toEqual({
      ok: false,
      failed: [
        { ...eu, key: 'ada' },
        { ...us, key: 'done' },
      ],
    });
    expect(await db.atomic().delete('done', us).commit()).toMatchObject({ results: [{ found: true }] });
    expect(await readAccounts()).toEqual([95, 105]);
  });

  test('applies a repeated commit once', async () => {
    const idempotencyKey = crypto.randomUUID();
    for (let i = 0; i < 2; i++) {
      await db.atomic().incr('ada', -1, eu).incr('bob', undefined, us).commit({ idempotencyKey });
    }
    expect(await readAccounts()).toEqual([99, 101]);
  });

  test('loses no concurrent transfer', async () => {
    await Promise.all(Array.from({ length: 8 }, () => db.transaction(transfer, { timeoutMs: 50_000 })));
    expect(await readAccounts()).toEqual([92, 108]);
  }, 60_000);

  test('reads its own writes, and repeats its reads', async () => {
    const seen = await db.transaction(async (tx) => {
      tx.set('ada', { amount: 1 }, eu);
      tx.delete('bob', us);
      const values = await tx.getMany(['ada', 'none'], eu);
      const hasBob = await tx.has('bob', us);
      return { values, hasBob };
    });
    expect(seen.values).toEqual([{ amount: 1 }, undefined]);
    expect(seen.hasBob).toBe(false);
    expect(await readAccounts()).toEqual([{ amount: 1 }, undefined]);
    const reads = await db.transaction(async (tx) => {
      const first = await tx.get('ada', eu);
      await peer.set('ada', 2, eu);
      return [first, await tx.get('ada', eu)];
    });
    expect(reads).toEqual([{ amount: 1 }, { amount: 1 }]);
  });

  test.each(['returns', 'throws'])('discards a run that %s after inconsistent reads', async (ending) => {
    const totals: number[] = [];
    const total = await db.transaction(async (tx) => {
      const ada = (await tx.get<number>('ada', eu)) ?? 0;
      const isFirstRun = totals.length === 0;
      if (isFirstRun) await peer.transaction(transfer);
      const bob = (await tx.get<number>('bob', us)) ?? 0;
      const sum = ada + bob;
      totals.push(sum);
      if (ending === 'throws' && sum !== 200) throw new Error('the total is wrong');
      return sum;
    });
    // The first run read `ada` before the transfer (100), and `bob` after it (101).
    expect(totals[0]).toBe(201);
    expect(total).toBe(200);
  });

  test('gives up on conflicts at the deadline', async () => {
    const conflicting = async (tx: Transaction): Promise<void> => {
      await transfer(tx);
      await peer.set('ada', 100, eu);
    };
    await expect(db.transaction(conflicting, { timeoutMs: 0 })).rejects.toMatchObject({
      code: 'TRANSACTION_ABORTED',
      message: expect.stringContaining('"ada"'),
    });
    expect(await readAccounts()).toEqual([100, 100]);
  });

  test('writes nothing if the callback throws or the signal is aborted', async () => {
    const error = new Error('no');
    const failing = db.transaction((tx) => transfer(tx).then(() => Promise.reject(error)));
    await expect(failing).rejects.toBe(error);
    const controller = new AbortController();
    const aborted = db.transaction((tx) => transfer(tx).then(() => controller.abort(error)), {
      signal: controller.signal,
    });
    await expect(aborted).rejects.toBe(error);
    expect(await readAccounts()).toEqual([100, 100]);
  });

  const start = () => db.atomic().set('ada', 0, eu).set('bob', 0, us);
  const run = (misuse: (tx: Transaction) => unknown) =>
    db.transaction((tx) => transfer(tx).then(() => misuse(tx)));
  const names = (length: number): string[] => Array.from({ length }, (_, i) => `k${i}`);
  // A transaction may have 1,000 items. `start` adds two writes, and `run` adds two checks and two writes.
  test.each<[string, string, () => Promise<unknown>]>([
    ['a mix with a gossip bucket', 'UNSUPPORTED_BY_POLICY', () => start().set('a', 1).commit()],
    ['a read of a gossip bucket', 'UNSUPPORTED_BY_POLICY', () => run((tx) => tx.get('a'))],
    ['an unknown bucket', 'BUCKET_UNKNOWN', () => start().delete('a', { bucket: 'none' }).commit()],
    ['an empty key', 'KEY_INVALID', () => start().check('', null, eu).commit()],
    [
      'a missing version',
      'ARGUMENT_INVALID',
      () =>
        start()
          .check('a', undefined as never, eu)
          .commit(),
    ],
    ['a value that is not JSON', 'VALUE_INVALID', () => run((tx) => tx.set('a', NaN, eu))],
    ['an increment of text', 'VALUE_INVALID', () => start().set('a', 'x', us).incr('a', 1, us).commit()],
    [
      'too many writes',
      'TOO_LARGE',
      () => {
        const operation = start();
        for (const key of names(999)) operation.set(key, 1, eu);
        return operation.commit();
      },
    ],
    [
      'too many buffered writes',
      'TOO_LARGE',
      () => run((tx) => names(997).forEach((key) => tx.set(key, 1, eu))),
    ],
    [
      'too many bytes',
      'TOO_LARGE',
      () => run((tx) => names(3).forEach((key) => tx.set(key, 'x'.repeat(400_000), us))),
    ],
    ['a range read', 'ARGUMENT_INVALID', () => run((tx) => (tx as unknown as Database).keys(eu))],
    ['an unknown option of a read', 'ARGUMENT_INVALID', () => run((tx) => tx.get('a', { x: 1 } as never))],
    ['an unknown option', 'ARGUMENT_INVALID', () => db.transaction(transfer, { retries: 1 } as never)],
    ['a negative timeout', 'ARGUMENT_INVALID', () => db.transaction(transfer, { timeoutMs: -1 })],
    ['a missing callback', 'ARGUMENT_INVALID', () => db.transaction(undefined as never)],
  ])('rejects %s with %s, and changes nothing', async (_what, code, call) => {
    expect(await getOutcomeCode(call())).toBe(code);
    expect(await readAccounts()).toEqual([100, 100]);
  });

  test('rejects the use of a transaction after its commit', async () => {
    const ended = expect.objectContaining({ code: 'INVALID_STATE' }) as unknown as Error;
    const operation = db.atomic().incr('ada', 1, eu);
    await operation.commit();
    expect(() => operation.delete('ada', eu)).toThrow(ended);
    expect(await getOutcomeCode(operation.commit())).toBe('INVALID_STATE');
    const tx = await db.transaction((transaction) => transaction);
    expect(() => tx.set('ada', 0, eu)).toThrow(ended);
    expect(await getOutcomeCode(tx.get('ada', eu))).toBe('INVALID_STATE');
    expect(await readAccounts()).toEqual([101, 100]);
  });
});

test('status and the metrics show a transaction until it has finished', async () => {
  const readPending = async () => (await peer.status()).buckets['us']?.leadership?.transactions;
  const { reached, release } = holdCommands('decide', 'resolve');
  const committed = peer.transaction(transfer, { timeoutMs: 50_000 });
  await reached;
  expect(await readPending()).toMatchObject({ pending: 1, lockedKeys: 1 });
  const response = await fetch(`${peer.url}/metrics`);
  const metrics = await response.text();
  expect(metrics).toContain('rumeur_transactions_pending{bucket="us"} 1');
  const status = await cli(['--url', peer.url, 'status']);
  expect(status.stdout).toContain('pending transactions: 1, locked keys: 1');
  release();
  await committed;
  await eventually('no transaction is pending', async () => (await readPending()) === undefined);
}, 60_000);

test('the txn command keeps exact numbers, and reports failed checks and bad files', async () => {
  const txn = (input: string, ...more: string[]) => cli(['--url', peer.url, 'txn', '-', ...more], { input });
  const items = `[{ "key": "big", "version": null }, { "key": "bob", "bucket": "us", "incr": 1 },
    { "key": "big", "value": [12345678901234567890123, "],\\""] }]`;
  expect(await txn(items, '--bucket', 'eu')).toMatchObject({ code: 0, stdout: 'OK\n' });
  const { stdout } = await cli(['--url', peer.url, 'get', 'big', '--bucket', 'eu']);
  expect(stdout).toBe('[12345678901234567890123,"],\\""]\n');
  expect(await txn(items, '--bucket', 'eu', '--json')).toMatchObject({
    code: 4,
    stdout: '{"ok":false,"failed":[{"bucket":"eu","key":"big"}]}\n',
    stderr: expect.stringContaining('big in bucket eu'),
  });
  for (const bad of ['[', '{}', '[5]']) expect((await txn(bad)).code).toBe(2);
  expect((await txn('[]')).code).toBe(0);
  expect(await readAccounts()).toEqual([100, 101]);
}, 60_000);
