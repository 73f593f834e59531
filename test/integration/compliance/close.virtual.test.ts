/** The contract of `Database.close`, for every kind of handle. */
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connect } from '../../../src/client/connect.ts';
import { type ConfigInput, type Database, openShared, type Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const DEFAULTS = buildFastDefaults();
const LONG_TTL = { ttlMs: 600_000 };
const fixture = new PeerFixture(DEFAULTS);
/** The only voter. It outlives every handle. */
let observer: Peer;
let buckets: NonNullable<ConfigInput['buckets']>;

beforeAll(async () => {
  const [port = 0] = await findFreePorts(1);
  buckets = { locks: { policy: 'leader', voters: [port] } };
  observer = await fixture.open('observer', { port, buckets });
  await observer.whenReady();
});
afterAll(() => fixture.close());

const createConfig = (): ConfigInput => ({
  ...DEFAULTS,
  port: 0,
  dataDir: fixture.createFolder(),
  log: { level: 'silent' },
  peers: [observer.url],
  buckets,
});

async function openSecondHandle(): Promise<Database> {
  const config = createConfig();
  fixture.track(await openShared(config));
  return openShared(config);
}

const HANDLES: [name: string, isOwner: boolean, open: () => Promise<Database>][] = [
  ['an embedded peer', true, () => fixture.openWith(createConfig())],
  ['a client of one URL', true, () => connect(observer.url)],
  ['a client with endpoints', true, () => connect({ endpoints: [observer.url] })],
  ['the last shared handle', true, () => openShared(createConfig())],
  ['one of two shared handles', false, openSecondHandle],
  ['a session of a peer', false, () => Promise.resolve(observer.session())],
  ['a session of a client', false, async () => fixture.track(await connect(observer.url)).session()],
];

describe.each(HANDLES)('closing %s', (name, isOwner, open) => {
  test('finishes the earlier calls, ends the streams and rejects later calls', async () => {
    const db = fixture.track(await open());
    const lock = await db.locks.acquire(`${name}: released`, LONG_TTL);
    const streams = [db.watch({ prefix: 'x' }).toArray(), db.subscribe('*').toArray()];
    const writes = [1, 2, 3].map((value) => db.bucket('locks').set(name, value));
    const calls = [...writes, db.set(name, 1), db.session().set(`${name}: session`, 1), lock.release()];
    const onSuccess = jest.fn();
    const settled = Promise.allSettled(calls.map((call) => call.then(onSuccess)));

    await Promise.all([db.close(), db.close()]);

    await nextTurn();
    expect(onSuccess).toHaveBeenCalledTimes(calls.length);
    await settled;
    expect(await observer.bucket('locks').get(name)).toBe(3);
    const { held } = await observer.locks.query();
    expect(held).not.toContainEqual(expect.objectContaining({ name: lock.name }));
    for (const items of streams) expect(await items).toEqual([]);
    const lateCalls = [
      db.get(name),
      db.status(),
      db.keys().next(),
      db.watch().next(),
      db.session().get(name),
    ];
    for (const code of lateCalls.map(getOutcomeCode)) expect(await code).toBe('CLOSED');
  });

  test('withdraws a request for a lock, and leaves a held lock to expire', async () => {
    const db = fixture.track(await open());
    const held = await db.locks.acquire(`${name}: held`, LONG_TTL);
    const taken = await observer.locks.acquire(`${name}: wanted`);
    const work = jest.fn();
    const request = getOutcomeCode(db.locks.request(taken.name, LONG_TTL, work));
    await eventually('the request waits', async () => {
      const { pending } = await observer.locks.query();
      return pending.some((lock) => lock.name === taken.name);
    });
    await db.set(`${name}: online`, true, { ephemeral: true });
    await eventually('the ephemeral key has arrived', () => observer.has(`${name}: online`));

    await db.close();

    await taken.release();
    expect(await request).toBe('CLOSED');
    expect(work).not.toHaveBeenCalled();
    await observer.locks.request(taken.name, { timeoutMs: 10_000 }, work);
    expect(held.signal.reason).toMatchObject({ code: 'LOCK_LOST' });
    expect(await observer.locks.acquire(held.name, { ifAvailable: true })).toBeNull();
    await eventually('only an owner has removed its ephemeral key', async () => {
      const isRemoved = !(await observer.has(`${name}: online`));
      return isRemoved === isOwner;
    });
  });
});
