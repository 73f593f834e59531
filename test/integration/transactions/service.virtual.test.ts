import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import type { TransactionItem } from '../../../src/contract/types/transactions.ts';
import type { Peer } from '../../../src/index.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { ConsensusBucket } from '../../../src/services/consensus/consensus-bucket.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { saveBackup } from '../restore/fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { call, connect } from '../../tools/socket-client.ts';
import { commit, holdCommands, interceptCommands, LINEARIZABLE } from './steps.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const leader = { heartbeatMs: 20, electionTimeoutMs: 200 };
const cluster = new PeerFixture(buildFastDefaults());
/** `eu` and `us` each hold the bucket with their name. `office` holds neither. */
let office: Peer;
let eu: Peer;
let us: Peer;
let atOffice: Socket;
let atUs: Socket;

async function createBucket(name: string, holder: Peer): Promise<void> {
  await holder.createBucket(name, { policy: 'leader', voters: 1, on: [`region=${holder.name}`] });
  for (const peer of [office, eu, us]) await waitForHolders(peer, name, [holder.name]);
}

beforeAll(async () => {
  office = await cluster.open('office', { leader });
  eu = await cluster.open('eu', { leader, peers: [office.url], labels: { region: 'eu' } });
  us = await cluster.open('us', { leader, peers: [office.url, eu.url], labels: { region: 'us' } });
  await Promise.all([eu.whenReady(), us.whenReady()]);
  await createBucket('eu', eu);
  await createBucket('us', us);
  atOffice = await connect(office.url);
  atUs = await connect(us.url);
  // A forwarded write may fail while duplicate links close.
  for (const socket of [atOffice, atUs]) {
    await eventually('the links are stable', async () => (await commit(socket, transfer('first'))).ok);
  }
}, 90_000);
afterEach(() => void jest.restoreAllMocks());
afterAll(async () => {
  for (const socket of [atOffice, atUs]) socket.close();
  await cluster.close();
});

const transfer = (key: string, from = 'eu', to = 'us'): TransactionItem[] => [
  { bucket: from, key, incr: -5 },
  { bucket: to, key, incr: 5 },
];

const readBoth = (key: string, peer = office): Promise<unknown[]> =>
  Promise.all(['eu', 'us'].map((bucket) => peer.bucket(bucket).get(key, LINEARIZABLE)));

test('a peer that holds neither bucket commits consecutive transactions on the same keys', async () => {
  for (const sum of [5, 10, 15]) {
    expect((await commit(atOffice, transfer('a'))).value).toMatchObject({
      ok: true,
      results: [{ value: -sum }, { value: sum }],
    });
  }
  expect(await readBoth('a')).toEqual([-15, 15]);
});

test('a plain read sees the transaction that its client has just committed', async () => {
  for (const socket of [atUs, atOffice]) {
    const { value } = await commit(socket, transfer('own'));
    const [, credit] = (value as { results: { value: number }[] }).results;
    expect((await call(socket, 'get', 'own', { bucket: 'us' })).value).toBe(credit?.value);
  }
});

test('names all failed checks, and writes nothing', async () => {
  const { version } = await eu.bucket('eu').set('checked', 1);
  const checks = [
    { key: 'checked', version: null },
    { key: 'checked', version },
    { bucket: 'us', key: 'checked', version },
  ];
  const ack = await commit(atOffice, [...transfer('b'), ...checks], { bucket: 'eu' });
  expect(ack.value).toEqual({
    ok: false,
    failed: ['eu', 'us'].map((bucket) => ({ bucket, key: 'checked' })),
  });
  expect(await readBoth('b')).toEqual([undefined, undefined]);
});

test('a retry with the same idempotency key at another peer returns the first outcome', async () => {
  const items = [...transfer('once'), { bucket: 'us', key: 'receipt', value: 1, ttlMs: 600_000 }];
  const first = await commit(atOffice, items, { idempotencyKey: 'once' });
  expect(await commit(atUs, items, { idempotencyKey: 'once' })).toEqual(first);
  expect(await readBoth('once')).toEqual([-5, 5]);
  expect(await us.bucket('us').entry('receipt')).toMatchObject({ expiresAt: expect.any(Number) });
});

test('POST /txn keeps the precision of numbers, and returns a session for both buckets', async () => {
  const item = (bucket: string): string => `{"bucket":"${bucket}","key":"big","value":12345678901234567890}`;
  const post = (): Promise<Response> =>
    fetch(`${office.url}/txn`, { method: 'POST', body: `[${item('eu')},${item('us')}]` });
  const postIfAccepted = (): Promise<Response | undefined> =>
    post().then((reply) => (reply.ok ? reply : undefined));
  const response = (await eventually('it commits', postIfAccepted)) as Response;
  expect(await response.json()).toMatchObject({ ok: true, results: [{}, {}] });
  const sessionToken = response.headers.get('rumeur-session');
  expect(sessionToken).toContain('!eu@');
  expect(sessionToken).toContain('!us@');
  const stored = await fetch(`${us.url}/key/big?bucket=us&raw`);
  expect(await stored.text()).toBe('12345678901234567890');
});

test('prepared keys refuse writes and delay linearizable reads, but other keys do not', async () => {
  const { reached, release } = holdCommands('decide', 'resolve');
  const committed = commit(atOffice, transfer('held'));
  await reached;
  await expect(us.bucket('us').set('held', 1)).rejects.toMatchObject({ code: 'KEY_LOCKED' });
  const isAnswered = jest.fn();
  const read = us.bucket('us').get('held', LINEARIZABLE).then(isAnswered);
  expect(await readBoth('free')).toEqual([undefined, undefined]);
  expect(isAnswered).not.toHaveBeenCalled();
  release();
  await Promise.all([committed, read]);
  expect(await readBoth('held')).toEqual([-5, 5]);
});

test('a prepared key delays the scans of its range, but no other scan', async () => {
  await us.bucket('us').set('beside', 1);
  const { reached, release } = holdCommands('decide', 'resolve');
  const committed = commit(atOffice, transfer('ranged'));
  await reached;
  const inRange = us.bucket('us').keys({ prefix: 'range' }).toArray();
  const beside = await us.bucket('us').keys({ prefix: 'beside' }).toArray().finally(release);
  expect(beside).toEqual(['beside']);
  expect(await inRange).toEqual(['ranged']);
  await committed;
});

test('the leaders abort a transaction whose coordinator has stopped before the decision', async () => {
  const { reached, release } = holdCommands('decide');
  const late = call(atOffice, 'txn', transfer('stopped'));
  await reached;
  for (const bucket of ['eu', 'us']) {
    await eventually('the key is unlocked', () => office.bucket(bucket).set('stopped', 100));
  }
  expect(await readBoth('stopped')).toEqual([100, 100]);
  release();
  // Within its deadline, the coordinator starts again. The aborted writes never appear.
  const { error } = await late;
  expect([undefined, 'TRANSACTION_ABORTED', 'OUTCOME_UNKNOWN']).toContain(error?.code);
  expect(await readBoth('stopped')).toEqual(error ? [100, 100] : [95, 105]);
});

test.each([
  ['in-session', { session: 'new' }],
  ['plain', {}],
])('if the last step is lost, recovery applies the commit before the reply: %s', async (key, options) => {
  let hasLostOne = false;
  interceptCommands((command) => {
    if (command.do !== 'finish' || !command.commit) return undefined;
    if (hasLostOne) return undefined;
    hasLostOne = true;
    return Promise.reject(new RumeurError('OUTCOME_UNKNOWN', 'lost'));
  });
  expect(await commit(atOffice, transfer(key), options)).toMatchObject({ value: { ok: true } });
  expect(await us.bucket('us').get(key)).toBe(5);
});

test('deleting the decider unlocks the keys of the other buckets', async () => {
  await createBucket('asia', eu);
  const { reached, release } = holdCommands('decide', 'resolve');
  const late = call(atOffice, 'txn', transfer('orphan', 'asia'));
  await reached;
  await eu.deleteBucket('asia');
  release();
  expect((await late).ok).toBe(false);
  await eventually('the key is unlocked', () => us.bucket('us').set('orphan', 0, { ifVersion: null }));
});

test('the deletion of a decider waits until the other buckets have applied its commits', async () => {
  await createBucket('africa', eu);
  let losses = 2;
  interceptCommands((command) => {
    if (command.do !== 'finish' || !command.commit) return undefined;
    if (losses === 0) return undefined;
    losses--;
    return Promise.reject(new RumeurError('OUTCOME_UNKNOWN', 'lost'));
  });
  expect((await commit(atOffice, transfer('kept', 'africa'))).value).toMatchObject({ ok: true });
  await eventually('the bucket is deleted', () => eu.deleteBucket('africa'));
  expect(await us.bucket('us').get('kept', LINEARIZABLE)).toBe(5);
});

test('a non-holder refuses to delete a decider with unapplied commits, also in a dry run', async () => {
  await createBucket('arctic', eu);
  const { reached, release } = holdCommands('finish');
  const committed = commit(atOffice, transfer('unapplied', 'arctic'));
  await reached;
  const refusals = [true, false].map((dryRun) =>
    expect(office.deleteBucket('arctic', { dryRun })).rejects.toMatchObject({ code: 'INVALID_STATE' }),
  );
  await Promise.all(refusals).finally(release);
  await committed;
  expect(await us.bucket('us').get('unapplied', LINEARIZABLE)).toBe(5);
  await eventually('the dry run passes', () => office.deleteBucket('arctic', { dryRun: true }));
  expect((await commit(atOffice, transfer('later', 'arctic'))).value).toMatchObject({ ok: true });
}, 60_000);

test('only force deletes a bucket whose leader does not answer', async () => {
  await createBucket('atlantis', eu);
  interceptCommands(() => Promise.reject(new RumeurError('NOT_LEADER', 'no leader')));
  await expect(office.deleteBucket('atlantis')).rejects.toMatchObject({ code: 'INVALID_STATE' });
  expect(await office.deleteBucket('atlantis', { force: true })).toMatchObject({ name: 'atlantis' });
}, 60_000);

test('a stream of transactions starves neither a scan nor a deletion, and none is split', async () => {
  await createBucket('busy', eu);
  const keys = ['busy1', 'busy2', 'busy3', 'busy4'];
  const writers = keys.map(async (key) => {
    const items = [...transfer(key), { bucket: 'busy', key, incr: 1 }];
    for (;;) {
      const ack = await commit(atUs, items);
      if (ack.error?.code === 'BUCKET_UNKNOWN') return;
    }
  });
  await eventually('all writers commit', async () => {
    const written = await office.bucket('busy').keys(LINEARIZABLE).toArray();
    return written.length === keys.length;
  });
  await eventually('the bucket is deleted', () => office.deleteBucket('busy'));
  await Promise.all(writers);
  for (const key of keys) {
    const [debit, credit] = await eventually('the keys are unlocked', () => readBoth(key));
    expect(debit).toBe(-Number(credit));
  }
}, 60_000);

test('a linearizable getMany does not show a write without the transaction that preceded it', async () => {
  const { reached, release } = holdCommands('finish');
  let committed: Promise<unknown> | undefined;
  // Both writes happen between the barrier and the read. A further barrier lets the transaction finish.
  jest
    .spyOn(ConsensusBucket.prototype, 'readBarrier')
    .mockImplementationOnce(async () => {
      committed = commit(atOffice, transfer('cause'));
      await reached;
      await call(atUs, 'set', 'effect', 1, { bucket: 'us' });
    })
    .mockImplementationOnce(function (this: ConsensusBucket) {
      release();
      return this.propose({ do: 'read' });
    });
  const values = await us.bucket('us').getMany(['cause', 'effect'], LINEARIZABLE).finally(release);
  await committed;
  expect(values).toEqual([5, 1]);
});

test.each<[string, unknown, string]>([
  ['a gossip bucket', { bucket: 'default', key: 'k', value: 1 }, 'UNSUPPORTED_BY_POLICY'],
  ['an unknown bucket', { bucket: 'none', key: 'k', value: 1 }, 'BUCKET_UNKNOWN'],
  ['a check with a value', { key: 'k', version: null, value: 1 }, 'ARGUMENT_INVALID'],
  ['a malformed version', { key: 'k', version: '*' }, 'ARGUMENT_INVALID'],
  ['an item that is not an object', null, 'ARGUMENT_INVALID'],
  ['a reserved key', { key: '\0voters', value: 1 }, 'KEY_INVALID'],
])('refuses %s, and writes nothing', async (_name, item, code) => {
  const ack = await commit(atOffice, [...transfer('bad'), item as TransactionItem], { bucket: 'us' });
  expect(ack.error?.code).toBe(code);
  expect(await readBoth('bad')).toEqual([undefined, undefined]);
});

test('a request that a follower has forwarded does not succeed because its bucket is deleted', async () => {
  await eu.createBucket('zone', { policy: 'leader', voters: 1 });
  await waitForHolders(us, 'zone', ['eu', 'office', 'us']);
  const { reached, release } = holdCommands('finish');
  const committed = commit(atOffice, transfer('blocked', 'eu', 'zone'));
  await reached;
  const barrier = jest.spyOn(ConsensusBucket.prototype, 'readBarrier');
  const read = us.bucket('zone').get('blocked', LINEARIZABLE);
  const settled = Promise.allSettled([read]);
  await us.bucket('zone').set('later', 1);
  await eu.deleteBucket('zone').finally(release);
  await committed;
  await settled;
  const [forwardedBarrier] = barrier.mock.results;
  await expect(forwardedBarrier?.value).rejects.toBeInstanceOf(RumeurError);
}, 60_000);

test('a client cannot send a step', async () => {
  const ack = await call(
    atUs,
    'transactionStep',
    { do: 'finish', id: us.id, commit: true },
    { bucket: 'us' },
  );
  expect(ack.error?.code).toBe('ARGUMENT_INVALID');
});

test('a quorum recovery of the decider unlocks the keys of all buckets', async () => {
  const own = new PeerFixture(buildFastDefaults());
  try {
    const peer = await own.open('survivor', { leader });
    await peer.createBucket('us', { policy: 'leader', voters: 1 });
    const lost = await own.open('lost', { leader, peers: [peer.url] });
    await peer.createBucket('eu', { policy: 'leader', voters: 2 });
    await eventually('both vote', () => peer.setVoters([peer.id, lost.id], { bucket: 'eu' }));
    const { reached, release } = holdCommands('decide', 'resolve');
    const socket = await connect(peer.url);
    const late = eventually('it is decided', async () => {
      const { error } = await call(socket, 'txn', transfer('k'), { idempotencyKey: 'k' });
      return error === undefined;
    });
    await reached;
    await lost.close();
    await eventually('it recovers', () => peer.recoverQuorum({ bucket: 'eu', acceptDataLoss: true }));
    release();
    await late.finally(() => socket.close());
    expect(await readBoth('k', peer)).toEqual([-5, 5]);
    for (const name of ['eu', 'us']) {
      await eventually('the key is unlocked', () => peer.bucket(name).incr('k'));
    }
  } finally {
    await own.close();
  }
}, 60_000);

test('a rebuild from a backup drops a prepared transaction and its locks', async () => {
  const old = new PeerFixture(buildFastDefaults());
  try {
    const peer = await old.open('old', { leader });
    for (const name of ['eu', 'us']) await peer.createBucket(name, { policy: 'leader', voters: 1 });
    const socket = await connect(peer.url);
    await commit(socket, transfer('k'));
    const { reached } = holdCommands('decide', 'resolve');
    socket.emit('txn', transfer('k'));
    await reached;
    // The read barriers of the backup time out, so its snapshot contains the prepare records.
    const file = await saveBackup(peer, old.folder, { allowInconsistent: true });
    socket.close();
    await old.closePeers();
    const rebuilt = await old.open('new', { leader }, { restoreFrom: file });
    expect(await eventually('it has leaders', () => readBoth('k', rebuilt))).toEqual([-5, 5]);
    expect(await rebuilt.bucket('us').incr('k')).toBeDefined();
  } finally {
    await old.close();
  }
}, 60_000);
