import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { readBackup, readHeader } from '../../../src/backup/format/read-backup.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { PrepareGate } from '../../../src/replica/consensus/transactions/prepare-gate.ts';
import { PartFetcher } from '../../../src/services/backup/part-fetcher.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { saveBackup } from '../restore/fixture.ts';
import { streamBytes, takeBackup } from '../../tools/backup.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { interceptCommands, LINEARIZABLE } from './steps.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const BUCKETS = ['eu', 'us'];
const TIMEOUT_MS = 120_000;
let cluster: PeerFixture;

beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.close();
});

const transfer = (peer: Peer, key: string): Promise<unknown> =>
  peer.atomic().incr(key, -1, { bucket: 'eu' }).incr(key, 1, { bucket: 'us' }).commit();

/** Starts three peers. With `placed`, `eu` and `us` each hold only their own bucket, and `office` holds none. */
async function start(layout: 'plain' | 'placed'): Promise<Record<'office' | 'eu' | 'us', Peer>> {
  const bucket = { policy: 'leader', voters: 3 } as const;
  const config: Partial<ConfigInput> = layout === 'plain' ? { buckets: { eu: bucket, us: bucket } } : {};
  const office = await cluster.open('office', config);
  const eu = await cluster.open('eu', { ...config, peers: [office.url], labels: { region: 'eu' } });
  const us = await cluster.open('us', { ...config, peers: [office.url, eu.url], labels: { region: 'us' } });
  await Promise.all([eu.whenReady(), us.whenReady()]);
  if (layout === 'placed') {
    for (const holder of [eu, us]) {
      await holder.createBucket(holder.name, { policy: 'leader', voters: 1, on: [`region=${holder.name}`] });
      for (const peer of [office, eu, us]) await waitForHolders(peer, holder.name, [holder.name]);
    }
  }
  for (const peer of [office, eu, us]) {
    await eventually('it commits', () => transfer(peer, `key:${peer.name}`));
  }
  return { office, eu, us };
}

/** Adds up all balances in a new backup. Whole transfers add up to 0. */
async function sumBackup(peer: Peer): Promise<number> {
  const bytes = await takeBackup(peer);
  const { chunks } = await readBackup(streamBytes(bytes));
  let sum = 0;
  for await (const { cells } of chunks) {
    for (const { key, value } of cells.flat()) {
      if (key.startsWith('key:')) sum += Number(value);
    }
  }
  return sum;
}

async function duringTransfers<T>(peers: readonly Peer[], work: () => Promise<T>): Promise<T> {
  const stop = new AbortController();
  const writers = peers.map(async (peer) => {
    // A stalled machine can abort a transfer, which must not change the sum either.
    while (!stop.signal.aborted) await Promise.allSettled([transfer(peer, `key:${peer.name}`)]);
  });
  try {
    return await work();
  } finally {
    stop.abort();
    await Promise.all(writers);
  }
}

test.each(['plain', 'placed'] as const)(
  'a backup of %s buckets holds only whole transactions, at any peer',
  async (layout) => {
    const peers = Object.values(await start(layout));
    await duringTransfers(peers, async () => {
      for (const peer of [...peers, ...peers]) expect(await sumBackup(peer)).toBe(0);
      expect(await Promise.all(peers.map(sumBackup))).toEqual([0, 0, 0]);
    });
  },
  TIMEOUT_MS,
);

test(
  'a cluster that is rebuilt from a backup during transfers has only whole transactions',
  async () => {
    const { office, eu } = await start('placed');
    const file = await duringTransfers([office], () => saveBackup(eu, cluster.folder));
    await cluster.closePeers();
    const first = await cluster.open('new-eu', { labels: { region: 'eu' } }, { restoreFrom: file });
    await cluster.open('new-us', { peers: [first.url], labels: { region: 'us' } }, { restoreFrom: file });
    const [debit, credit] = await eventually('it has leaders', () =>
      Promise.all(BUCKETS.map((bucket) => first.get('key:office', { bucket, ...LINEARIZABLE }))),
    );
    expect(Number(debit) + Number(credit)).toBe(0);
  },
  TIMEOUT_MS,
);

test(
  'a commit during the pause of a backup waits, and applies once',
  async () => {
    const { office } = await start('placed');
    const isPaused = jest.spyOn(PrepareGate.prototype, 'isPaused');
    let hasPaused = false;
    let delayed: Promise<unknown> | undefined;
    interceptCommands((command) => {
      if (command.do === 'pause') hasPaused = true;
      const isReadDuringPause = hasPaused && command.do === 'read';
      if (!isReadDuringPause) return undefined;
      // Start one transfer, and delay the read until that transfer has reached the paused leader.
      delayed ??= transfer(office, 'key:late');
      return eventually('the prepare arrives', () => isPaused.mock.calls.length > 0);
    });
    await takeBackup(office);
    expect(await delayed).toMatchObject({ ok: true });
    expect(await office.get('key:late', { bucket: 'us', ...LINEARIZABLE })).toBe(1);
  },
  TIMEOUT_MS,
);

test(
  'a backup starts again if the leaders lose its pause between two snapshots',
  async () => {
    const { eu } = await start('placed');
    jest.spyOn(PrepareGate.prototype, 'isPaused').mockReturnValue(false);
    const pause = jest.spyOn(PrepareGate.prototype, 'pause');
    const open = Object.getOwnPropertyDescriptor(PartFetcher.prototype, 'open')?.value as PartFetcher['open'];
    let between: Promise<unknown> | undefined;
    jest.spyOn(PartFetcher.prototype, 'open').mockImplementation(async function (this: PartFetcher, buckets) {
      await open.call(this, buckets);
      // Commit one transfer during the pause, after the snapshot of `us` and before the local one.
      const hasPaused = pause.mock.calls.length > 0;
      // The holder of `us` calls this too, without buckets, before it takes its snapshot.
      if (!hasPaused || buckets.length === 0) return;
      between ??= transfer(eu, 'key:between');
      await between;
      // A commit returns before the buckets apply it, and the local snapshot must have its half.
      await eventually('eu has its half', () => eu.has('key:between', { bucket: 'eu' }));
    });
    expect(await sumBackup(eu)).toBe(0);
    expect(await between).toMatchObject({ ok: true });
  },
  TIMEOUT_MS,
);

test(
  'a backup fails while a partner is unavailable, unless the caller accepts half of a transaction',
  async () => {
    const { eu, us } = await start('placed');
    await us.close();
    const refused = expect(takeBackup(eu)).rejects.toMatchObject({
      code: 'BUCKET_UNAVAILABLE',
      message: expect.stringContaining("'us'"),
    });
    const [bytes] = await Promise.all([takeBackup(eu, { allowInconsistent: true }), refused]);
    expect(await readHeader(streamBytes(bytes))).toMatchObject({ inconsistent: true, unconfirmed: ['us'] });
  },
  TIMEOUT_MS,
);

test(
  'a deleted partner does not prevent backups',
  async () => {
    const { eu } = await start('placed');
    await eventually('it is deleted', () => eu.deleteBucket('us').then(() => true));
    const bytes = await takeBackup(eu);
    expect(await readHeader(streamBytes(bytes))).toMatchObject({ unconfirmed: [] });
  },
  TIMEOUT_MS,
);

test(
  'a backup fails without a partner that only a stopped peer declares',
  async () => {
    const [portA = 0, portB = 0] = await findFreePorts(2);
    const eu = { policy: 'leader' as const, voters: [portA], forward: true };
    const us = { ...eu, voters: [portB] };
    const a = await cluster.open('a', { port: portA, buckets: { eu } });
    const b = await cluster.open('b', { port: portB, peers: [a.url], buckets: { eu, us } });
    await eventually('it commits', () => transfer(b, 'k'));
    await eventually('a has its half', () => a.has('k', { bucket: 'eu' }));
    await b.close();
    await expect(takeBackup(a)).rejects.toMatchObject({ code: 'BUCKET_UNAVAILABLE' });
    const bytes = await takeBackup(a, { allowInconsistent: true });
    expect(await readHeader(streamBytes(bytes))).toMatchObject({ inconsistent: true });
  },
  TIMEOUT_MS,
);
