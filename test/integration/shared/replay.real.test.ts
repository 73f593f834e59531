/** A bucket changes around a write whose reply is lost, and the client's last probe does not show that. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import { ClusterEndpoint } from '../../../src/client/cluster/cluster-endpoint.ts';
import { type Database, type Peer, RumeurError } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { SharedHost, stopWorker } from './shared-host.ts';

const PATIENT = { timeoutMs: 60_000 };
const UNKNOWN = { code: 'OUTCOME_UNKNOWN' };

const fixture = new PeerFixture();
let host: SharedHost;
let admin: Database;
beforeEach(() => {
  host = new SharedHost();
  host.configure({ labels: { zone: 'near' } });
  // A client then keeps the report that it received when it connected.
  jest.spyOn(ClusterEndpoint.prototype, 'tick').mockImplementation(function (this: ClusterEndpoint) {
    if (!this.connection) this.probe();
  });
});
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
  await host.remove();
});

async function openHolder(name: string): Promise<Peer> {
  const { url } = await admin.status();
  const dataDir = join(host.dataDir, name);
  return fixture.openWith({ ...host.config, dataDir, labels: { zone: 'far' }, peers: [url] });
}

async function waitForAccess(db: Database, access: 'local' | 'forwarded'): Promise<void> {
  await eventually(`the access is ${access}`, async () => {
    const { placement } = await db.status();
    return placement?.['views']?.access === access;
  });
}

async function moveTo(zone: 'near' | 'far'): Promise<void> {
  await admin.updateBucket('views', { on: [`zone=${zone}`] });
  await waitForAccess(admin, zone === 'near' ? 'local' : 'forwarded');
}

/** Returns a client that believes that the shared peer holds the bucket. */
async function openWithLocalBucket(): Promise<Database> {
  admin = await host.open(PATIENT);
  await admin.createBucket('views', { policy: 'counter', on: ['zone=near'] });
  await waitForAccess(admin, 'local');
  return host.open(PATIENT);
}

/** Increments a counter. The first attempt that succeeds loses its reply, after `meanwhile` has run. */
function incrementWithLostReply(db: Database, meanwhile?: () => Promise<unknown>): Promise<unknown> {
  const send = Reflect.get(ClusterEndpoint.prototype, 'send');
  const spy = jest.spyOn(ClusterEndpoint.prototype, 'send');
  spy.mockImplementation(async function (this: ClusterEndpoint, ...request) {
    const reply = await send.apply(this, request);
    const [{ name }] = request;
    if (name !== 'incr') return reply;
    spy.mockRestore();
    await meanwhile?.();
    throw new RumeurError('PEER_UNREACHABLE', 'the reply was lost');
  });
  // The plain session has seen the reply by then. An explicit session has not.
  return db.session().bucket('views').incr('a', 1, { idempotencyKey: 'once' });
}

test('a write to a bucket that has just moved away does not count at two holders', async () => {
  const db = await openWithLocalBucket();
  const first = await openHolder('first');
  let second = await openHolder('second');
  await moveTo('far');
  await waitForAccess(first, 'local');
  await waitForAccess(second, 'local');
  await second.close();
  await eventually('the first holder is in use', () => admin.bucket('views').incr('warm-up'));
  const written = incrementWithLostReply(db, async () => {
    await first.close();
    second = await openHolder('second');
    await waitForAccess(second, 'local');
  });
  await Promise.allSettled([written]);
  expect(await second.bucket('views').has('a')).toBe(false);
  await expect(written).rejects.toMatchObject(UNKNOWN);
});

test('a replay does not follow a bucket that moves away after the first attempt', async () => {
  const db = await openWithLocalBucket();
  await openHolder('first');
  await expect(incrementWithLostReply(db, () => moveTo('far'))).rejects.toMatchObject(UNKNOWN);
});

test('a forwarded write is not replayed on a copy that has arrived since', async () => {
  const db = await openWithLocalBucket();
  await openHolder('first');
  await moveTo('far');
  await expect(incrementWithLostReply(db, () => moveTo('near'))).rejects.toMatchObject(UNKNOWN);
});

test('a write to a bucket that has just moved away succeeds if its reply arrives', async () => {
  const db = await openWithLocalBucket();
  await openHolder('first');
  await moveTo('far');
  expect(await db.bucket('views').incr('a', 1, { idempotencyKey: 'once' })).toMatchObject({ value: 1 });
});

test('the next owner replays a write to a placed bucket that has stayed', async () => {
  const owner = await host.startWorker();
  const db = await openWithLocalBucket();
  expect(await incrementWithLostReply(db, () => stopWorker(owner, 'SIGKILL'))).toMatchObject({ value: 1 });
});

test('a forwarded write to a leader bucket is replayed', async () => {
  admin = await host.open(PATIENT);
  const holder = await openHolder('first');
  await holder.createBucket('views', { policy: 'leader', voters: 1, on: ['zone=far'] });
  await eventually('the leader is reachable', () => admin.bucket('views').incr('warm-up'));
  expect(await incrementWithLostReply(await host.open(PATIENT))).toMatchObject({ value: 1 });
});

test('a forwarded write is not replayed because a deleted bucket of its name had a leader', async () => {
  admin = await host.open(PATIENT);
  await admin.createBucket('views', { policy: 'leader', voters: 1 });
  await eventually('the leader is elected', () => admin.bucket('views').incr('warm-up'));
  const db = await host.open(PATIENT);
  await admin.deleteBucket('views');
  await admin.createBucket('views', { policy: 'counter', on: ['zone=near'] });
  await openHolder('first');
  await moveTo('far');
  await expect(incrementWithLostReply(db)).rejects.toMatchObject(UNKNOWN);
});
