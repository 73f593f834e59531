/** Without a leader, each call and command ends at its time limit with `NOT_LEADER`. */
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import fs from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../../src/client/connect.ts';
import { type Database, openShared, type Peer, type RumeurError } from '../../../src/index.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { cli } from '../../tools/test-peer.ts';
import { getOutcomeCode, http } from '../../tools/voters.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LIMIT_MS = 2_000;
/** The limit of a call at a peer that has no option `timeoutMs`. */
const PEER_LIMIT_MS = 5_000;
const SLACK_MS = 1_500;
const LIMITED = { timeoutMs: LIMIT_MS };
const LINEARIZABLE = { consistency: 'linearizable' } as const;

type Calls<T> = Record<string, (target: T) => Promise<unknown>>;

const listCallsWithLimit = (options: { timeoutMs?: number }): Calls<Database> => ({
  set: (db) => db.set('set', 1, options),
  'set with an idempotency key': (db) => db.set('once', 1, { ...options, idempotencyKey: 'once' }),
  'set in a placed bucket': (db) => db.set('set', 1, { ...options, bucket: 'placed' }),
  setMany: (db) => db.setMany([['many', 1]], options),
  batch: (db) => db.batch([{ key: 'batch', value: 1 }], options),
  delete: (db) => db.delete('delete', options),
  incr: (db) => db.incr('incr', 1, options),
  atomic: (db) => db.atomic().set('atomic', 1).commit(options),
  'atomic in two buckets': (db) =>
    db.atomic().set('both', 1).set('both', 1, { bucket: 'placed' }).commit(options),
  'locks.request': (db) => db.locks.request('request', LIMITED, () => undefined),
  'locks.acquire': (db) => db.locks.acquire('acquire', { ...LIMITED, bucket: 'placed' }),
});

const OTHER_CALLS: Calls<Database> = {
  get: (db) => db.get('get', LINEARIZABLE),
  getMany: (db) => db.getMany(['get'], LINEARIZABLE),
  keys: (db) => db.keys(LINEARIZABLE)[Symbol.asyncIterator]().next(),
  entries: (db) => db.entries(LINEARIZABLE)[Symbol.asyncIterator]().next(),
  take: (db) => db.take('take'),
  touch: (db) => db.touch('touch', { ttlMs: 60_000 }),
  sadd: (db) => db.sadd('sadd', ['a']),
  'a transaction that reads': (db) => db.transaction((tx) => tx.get('read')),
  'a transaction that writes': (db) => db.transaction((tx) => tx.set('write', 1)),
  'locks.query': (db) => db.locks.query(),
  'locks.forceUnlock': (db) => db.locks.forceUnlock('force'),
};

const fixture = new PeerFixture();
let voter: Peer;
/** It does not vote, and forwards the calls of the bucket `placed`. */
let other: Peer;
let sharedConfig: Parameters<typeof openShared>[0];
/** The lock warnings of the clients, and those in the logs of the peers. */
const warnings: Pick<RumeurError, 'code' | 'hint'>[] = [];

function captureWarnings(): void {
  jest.spyOn(console, 'warn').mockImplementation((warning: RumeurError) => void warnings.push(warning));
  const { writeSync } = fs;
  const capture = (fd: number, text: string, ...rest: []): number => {
    if (fd !== process.stderr.fd) return writeSync(fd, text, ...rest);
    if (text.includes('"lock-waiting"')) warnings.push(JSON.parse(text) as RumeurError);
    return Buffer.byteLength(text);
  };
  jest.spyOn(fs, 'writeSync').mockImplementation(capture);
}

beforeAll(async () => {
  captureWarnings();
  const [sharedPort = 0, ...ports] = await findFreePorts(4);
  const buckets = { default: { policy: 'leader', voters: ports } } as const;
  const common = {
    cluster: TEST_CLUSTER,
    peers: ports,
    buckets,
    log: { level: 'warn', format: 'json' },
  } as const;
  const voters = await Promise.all(
    ports.map((port, i) => fixture.open(`voter${i}`, { ...common, port, labels: { role: 'voter' } })),
  );
  voter = voters[0] as Peer;
  await eventually('the peers are in sync', async () => (await voter.checkSync()).inSync);
  await voter.createBucket('placed', { policy: 'leader', on: ['role=voter'] });
  await eventually('all vote', async () => (await voter.voters({ bucket: 'placed' })).voters.length === 3);
  other = await fixture.open('other', common);
  sharedConfig = { ...common, port: sharedPort, dataDir: join(fixture.folder, 'shared') };
  const shared = fixture.track(await openShared(sharedConfig));
  for (const db of [other, shared]) {
    await db.whenReady();
    await db.set('ready', 1);
    await db.set('ready', 1, { bucket: 'placed' });
  }
  for (const peer of voters.slice(1)) await peer.close();
  for (const bucket of ['default', 'placed']) {
    await eventually('no voter leads', async () => (await voter.voters({ bucket })).leader === null);
  }
}, 60_000);

afterAll(async () => {
  await fixture.close();
  jest.restoreAllMocks();
}, 60_000);

/** Runs all calls at once, and lists those that end late or with another outcome. */
async function findWrongEnds<T>(calls: Calls<T>, target: T, limitMs: number): Promise<string[]> {
  const startedAt = performance.now();
  const runs = Object.entries(calls).map(async ([name, call]) => {
    const code = await getOutcomeCode(call(target));
    const elapsedMs = Math.round(performance.now() - startedAt);
    const isRight = code === 'NOT_LEADER' && elapsedMs < limitMs + SLACK_MS;
    return isRight ? [] : [`${name}: ${code} after ${elapsedMs} ms`];
  });
  return (await Promise.all(runs)).flat();
}

async function expectLockWarning(db: Database): Promise<void> {
  warnings.length = 0;
  const aborter = new AbortController();
  const request = db.locks.request('patient', { signal: aborter.signal }, () => undefined);
  const ended = request.catch((reason: unknown) => reason);
  try {
    await eventually('a warning', () => warnings.length > 0, { withinMs: 10_000 });
  } finally {
    aborter.abort('aborted');
  }
  const warning = warnings[0] as RumeurError;
  expect(warning.code).toBe('NOT_LEADER');
  expect(warning.hint).toContain('voter1');
  expect(await ended).toBe('aborted');
}

describe.each([
  ['a voter', () => voter],
  ['another peer', () => other],
])('embedded in %s', (_name, getPeer) => {
  test('a call ends at its own limit, or at that of the peer', async () => {
    const limited = findWrongEnds(listCallsWithLimit(LIMITED), getPeer(), LIMIT_MS);
    const unlimited = findWrongEnds(OTHER_CALLS, getPeer(), PEER_LIMIT_MS);
    expect(await limited).toEqual([]);
    expect(await unlimited).toEqual([]);
  });

  test('a lock request without a limit warns', () => expectLockWarning(getPeer()));
});

describe.each<[string, (options: { timeoutMs?: number }) => Promise<Database>]>([
  ['a client with one URL', (options) => connect(voter.url, options)],
  ['a cluster client', (options) => connect({ endpoints: [voter.url, other.url], ...options })],
  ['openShared', (options) => openShared(sharedConfig, options)],
])('%s', (_name, open) => {
  test('ends a call at the limit of the client', async () => {
    const db = fixture.track(await open(LIMITED));
    expect(await findWrongEnds({ ...listCallsWithLimit({}), ...OTHER_CALLS }, db, LIMIT_MS)).toEqual([]);
  });

  test('ends a call at its own limit', async () => {
    const db = fixture.track(await open({}));
    expect(await findWrongEnds(listCallsWithLimit(LIMITED), db, LIMIT_MS)).toEqual([]);
  });

  test('warns of a lock request without a limit', async () => {
    await expectLockWarning(fixture.track(await open({})));
  });
});

test('an HTTP request ends at its limit', async () => {
  const send = (method: string, path: string, body?: unknown) => async (url: string) => {
    const [, reply] = await http(method, `${url}${path}?timeoutMs=${LIMIT_MS}`, body);
    throw Object.assign(new Error('the reply'), reply['error'], reply);
  };
  const items = ['default', 'placed'].map((bucket) => ({ bucket, key: 'k', value: 1 }));
  const requests = {
    set: send('PUT', '/key/a', { value: 1 }),
    delete: send('DELETE', '/key/b'),
    lock: send('POST', '/locks/a'),
    txn: send('POST', '/txn', items),
  };
  expect(await findWrongEnds(requests, voter.url, LIMIT_MS)).toEqual([]);
});

describe('the CLI', () => {
  const run = (command: string, input = '') =>
    cli(['--url', other.url, '--timeout', '1000', ...command.split(' ')], { input });

  test.each<[string, string]>([
    ['set k 1', ''],
    ['set k 1 --acks all', ''],
    ['set k 1 --bucket placed', ''],
    ['delete k', ''],
    ['incr k', ''],
    ['sadd k a', ''],
    ['touch k --ttl 1m', ''],
    ['clear k', ''],
    ['invalidate --tag a', ''],
    ['get k --consistency linearizable', ''],
    ['keys --consistency linearizable', ''],
    ['txn -', '[{"key":"k","value":1},{"bucket":"placed","key":"k","value":1}]'],
    ['import -', '{"key":"k","value":1}\n'],
    ['locks', ''],
    ['forceUnlock a', ''],
    ['lock a --wait 1s -- node -v', ''],
    ['lock a --if-available -- node -v', ''],
    ['voters default voter0', ''],
  ])('%s names the missing leader before the default wait of the peer ends', async (command, input) => {
    const startedAt = performance.now();
    const { stderr } = await run(command, input);
    expect(stderr).toContain('(NOT_LEADER)');
    expect(performance.now() - startedAt).toBeLessThan(PEER_LIMIT_MS);
  });

  test('backup create warns before the default waits of the peer and of a holder end', async () => {
    const startedAt = performance.now();
    const { stderr } = await run(`backup create ${join(fixture.folder, 'backups')}`);
    expect(stderr).toMatch(/have no leader.*: default, placed/);
    expect(performance.now() - startedAt).toBeLessThan(2 * PEER_LIMIT_MS);
  });

  test('lock says why it waits', async () => {
    const { stderr } = await run('lock a --wait 5s -- node -v');
    expect(stderr).toContain('is waiting for a leader');
  });
});
