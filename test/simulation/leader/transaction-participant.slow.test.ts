import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { LeaderCommand } from '../../../src/model/consensus/leader-command-types.ts';
import type { TransactionPart } from '../../../src/model/transactions/transaction-types.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

const FAR_FUTURE = 2 ** 50;
/** Enough aborted transactions to make the decider forget the ids of the first ones. */
const MANY_ABORTS = 66;
const LOCKED = { code: 'KEY_LOCKED' };
const ABORTED = { code: 'TRANSACTION_ABORTED' };
const PREPARED = { verdict: { rows: expect.any(Array) } };

const prepare = (id: string, part: Partial<TransactionPart>, startedAt = 1): LeaderCommand => ({
  do: 'prepare',
  header: { id, startedAt, buckets: [BUCKET, 'other' as BucketName] },
  checks: [],
  ops: [],
  ...part,
});
const set = (key: string, value = '1'): Partial<TransactionPart> => ({ ops: [{ key, value }] });

/** Starts one voter. */
function start(): { cluster: LeaderCluster; peer: SimPeer; run: (command: LeaderCommand) => unknown } {
  const cluster = new LeaderCluster(1);
  const peer = cluster.add([0]);
  cluster.within(2_000, () => cluster.leaders.length > 0);
  return { cluster, peer, run: (command) => cluster.execute(peer, command) };
}

test('every kind of write fails on a locked key, even one that would change nothing', () => {
  const { run } = start();
  run(prepare('t', { ...set('written'), checks: [{ key: 'checked', version: null }] }));
  const changes = [{ value: null }, { increment: 1 }, { touch: true }, { members: [], areIn: true }] as const;
  for (const key of ['written', 'checked']) {
    for (const change of changes) {
      expect(run({ do: 'write', ops: [{ key, ...change }], leaderOnlyAck: false })).toMatchObject(LOCKED);
    }
  }
  expect(run(prepare('u', { checks: [{ key: 'checked', version: null }] }))).toMatchObject(PREPARED);
  run({ do: 'finish', id: 't', commit: false });
  expect(run(prepare('v', set('checked')))).toMatchObject(LOCKED);
  expect(run(prepare('v', set('written')))).toMatchObject(PREPARED);
});

test('a prepare refuses what a commit could not write, and locks nothing', () => {
  const { run, peer } = start();
  expect(run(prepare('t', set('\ud800')))).toMatchObject({ code: 'KEY_INVALID' });
  const reserved = { checks: [{ key: '\0leader', version: null }] };
  expect(run(prepare('t', reserved))).toMatchObject({ code: 'KEY_INVALID' });
  // Exactly 1 MiB, including the two quotes.
  const large = JSON.stringify('x'.repeat(2 ** 20 - 2));
  expect(run(prepare('t', set('a', large)))).toMatchObject({ code: 'TOO_LARGE' });
  expect(run(prepare('t', set('a'), FAR_FUTURE))).toMatchObject({ code: 'CLOCK_DRIFT' });
  expect(getRaftGroup(peer).transactions).toEqual([]);
  expect(run(prepare('t', set('a')))).toMatchObject(PREPARED);
});

test('a read waits for the locks that it found, but not for later ones', () => {
  const { cluster, peer, run } = start();
  run(prepare('first', set('a')));
  let result: unknown;
  cluster.send(peer, { do: 'read' }, (outcome) => (result = outcome));
  run(prepare('second', set('b')));
  expect(run({ do: 'read', keys: ['c'] })).toEqual({});
  expect(result).toBeUndefined();
  run({ do: 'finish', id: 'first', commit: true });
  cluster.within(100);
  expect(result).toEqual({});
});

test('the decider refuses a late prepare, even after the fence has dropped its id', () => {
  const { run } = start();
  for (let i = 1; i <= MANY_ABORTS; i++) run({ do: 'resolve', id: `t${i}`, startedAt: i });
  for (const i of [1, 2, 3, MANY_ABORTS]) expect(run(prepare(`t${i}`, set('a'), i))).toMatchObject(ABORTED);
  expect(run(prepare('new', set('a'), 3))).toMatchObject(PREPARED);
});

test('a retry waits for the prepared attempt, and a plain write cannot reuse its idempotency key', () => {
  const { cluster, peer, run } = start();
  const idempotency = { key: 'once', fingerprint: 'f' };
  const part = { ops: [{ key: 'n', increment: 5 }], idempotency };
  const verdict = { rows: [{ found: false, sum: 5 }] };
  const ops = [{ key: 'x', value: '1', idempotencyKey: 'once' }];
  expect(run(prepare('first', part))).toEqual({ verdict });
  let retried: unknown;
  cluster.send(peer, prepare('second', part), (outcome) => (retried = outcome));
  expect(run({ do: 'write', ops, leaderOnlyAck: false })).toMatchObject(LOCKED);
  run({ do: 'decide', id: 'first', verdict, idempotency });
  cluster.within(100);
  expect(retried).toEqual({ verdict, replayOf: 'first' });
  expect(run({ do: 'write', ops, leaderOnlyAck: false })).toMatchObject({ code: 'ARGUMENT_INVALID' });
});

test('a pause refuses only new prepares, until the last pause ends', () => {
  const { run } = start();
  run(prepare('early', set('a')));
  const before = run({ do: 'pause', id: 'one', durationMs: 5000 });
  run({ do: 'pause', id: 'two', durationMs: 5000 });
  run({ do: 'finish', id: 'early', commit: true });
  expect(run({ do: 'commit', checks: [], ops: [{ key: 'a', value: '2' }] })).toMatchObject(PREPARED);
  expect(run({ do: 'pause', id: 'one', durationMs: 0 })).toEqual(before);
  expect(run(prepare('late', set('a')))).toEqual({ isPaused: true });
  run({ do: 'pause', id: 'two', durationMs: 0 });
  expect(run(prepare('late', set('a')))).toMatchObject(PREPARED);
});

test('a pause expires, and the next prepare changes the index that it reports', () => {
  const { cluster, run } = start();
  const before = run({ do: 'pause', id: 'one', durationMs: 100 });
  cluster.within(200);
  expect(run(prepare('t', set('a')))).toMatchObject(PREPARED);
  expect(run({ do: 'pause', id: 'one', durationMs: 0 })).not.toEqual(before);
});

test('a forget shares its round with the next request', () => {
  const { cluster, peer, run } = start();
  run(prepare('t', set('a')));
  run({ do: 'decide', id: 't', verdict: { rows: [] } });
  cluster.within(20);
  const { flushes } = peer.replica.core;
  cluster.send(peer, { do: 'forget', id: 't' });
  expect(run(prepare('u', set('a')))).toMatchObject(PREPARED);
  expect(peer.replica.core.flushes - flushes).toBe(1);
});

test('a bucket holds at most 1,000 records', () => {
  const { cluster, peer, run } = start();
  for (let i = 0; i < 1_000; i++) cluster.send(peer, prepare(`t${i}`, set(`k${i}`)));
  expect(run(prepare('extra', set('a')))).toMatchObject({ code: 'OVERLOADED' });
  run({ do: 'finish', id: 't7', commit: false });
  expect(run(prepare('extra', set('a')))).toMatchObject(PREPARED);
});

test('a bucket is sealed only without decisions, and then decides nothing, even after a restart', () => {
  const { cluster, peer, run } = start();
  const verdict = { rows: [] };
  run(prepare('decided', set('a')));
  run(prepare('undecided', set('b')));
  run({ do: 'decide', id: 'decided', verdict });
  expect(run({ do: 'seal', dryRun: false })).toEqual({ decisions: ['decided'] });
  run({ do: 'forget', id: 'decided' });
  expect(run({ do: 'seal', dryRun: false })).toEqual({ decisions: [] });
  peer.crash();
  peer.start();
  cluster.within(2_000, () => cluster.leaders.length > 0);
  expect(run({ do: 'decide', id: 'undecided', verdict })).toEqual({});
  expect(run(prepare('later', set('c')))).toMatchObject({ code: 'BUCKET_UNKNOWN' });
});

test('forged aborts with future start times do not block new transactions', () => {
  const { cluster, run } = start();
  for (let i = 0; i < MANY_ABORTS; i++) run({ do: 'resolve', id: `t${i}`, startedAt: FAR_FUTURE });
  expect(run(prepare('new', set('a'), cluster.world.time))).toMatchObject(PREPARED);
});

test.each(['writes', 'gives up'])('overlapping checks yield to a starving writer until it %s', (ending) => {
  const { cluster, run } = start();
  const check = (id: string): unknown => run(prepare(id, { checks: [{ key: 'a', version: null }] }));
  // The write sets the key and deletes it again, so the checks for an absent key still pass.
  const ops = ['1', null].map((value) => ({ key: 'a', value }));
  const write = (): unknown => run({ do: 'write', ops, leaderOnlyAck: false });
  for (const id of ['first', 'second']) {
    expect(check(id)).toMatchObject(PREPARED);
    expect(write()).toMatchObject(LOCKED);
    run({ do: 'finish', id, commit: false });
  }
  expect(check('third')).toMatchObject(LOCKED);
  if (ending === 'writes') write();
  else cluster.within(1_000);
  expect(check('fourth')).toMatchObject(PREPARED);
});
