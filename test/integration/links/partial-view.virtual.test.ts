/** Calls that concern a peer outside the partial view must behave as in a full mesh. */
import { afterEach, expect, jest, test } from '@jest/globals';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { Survey } from '../../../src/services/cluster/survey.ts';
import { VectorRound } from '../../../src/replica/waits/vector-round.ts';
import type { VectorReport } from '../../../src/protocol/messages.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { buildFastDefaults, FAST_GOSSIP, PeerFixture } from '../../tools/peer-fixture.ts';
import { cli } from '../../tools/test-peer.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const SIZE = 7;
const gossip = { dialBackoffMs: FAST_GOSSIP.dialBackoffMs, fullMeshMaxPeers: 3, activeViewSize: 3 };
const fixture = new PeerFixture({ ...buildFastDefaults(), gossip });

jest.setTimeout(90_000);
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

/** Returns the first peer. */
async function startCluster(config: Partial<ConfigInput> = {}): Promise<Peer> {
  const first = await fixture.open('p0', config);
  for (let i = 1; i < SIZE; i++) await fixture.open(`p${i}`, { ...config, peers: [first.port] });
  return first;
}

async function findNonNeighbour(peer: Peer): Promise<string> {
  const name = await eventually('a peer is outside the view', async () => {
    const rows = await peer.getPeers();
    return rows.find(({ state }) => state === 'alive')?.name;
  });
  return String(name);
}

/** Returns a peer that has written a key, is in sync, and lacks a link to some other peer. */
async function startSyncedCluster(): Promise<Peer> {
  await startCluster({ security: { mode: 'off' } });
  const last = fixture.peers[SIZE - 1] as Peer;
  await findNonNeighbour(last);
  await last.set('key', 1);
  await eventually('the peers are in sync', async () => (await last.checkSync()).inSync);
  return last;
}

/** Edits what the peers without a link to the caller report. A peer is silent if `edit` returns nothing. */
function editDistantReports(edit: (report: VectorReport) => VectorReport | undefined) {
  const onReport = Reflect.get(VectorRound.prototype, 'onReport');
  return jest.spyOn(VectorRound.prototype, 'onReport').mockImplementation(function (
    this: VectorRound,
    turn,
    report,
  ) {
    // A neighbour has sent its vectors in response to a digest.
    const edited = report.copies ? edit(report) : report;
    if (edited) onReport.call(this, turn, edited);
  });
}

const reportVector = (vector: VersionVector) =>
  editDistantReports((report) => ({ ...report, buckets: [['default' as BucketName, vector]] }));

test('wait covers the peers without a link', async () => {
  const peer = await startSyncedCluster();
  const spy = reportVector(new VersionVector());
  await eventuallyPasses('wait reports the lag', async () => {
    const { stderr } = await cli(['--url', peer.url, 'wait', '--timeout', '1000']);
    expect(stderr).toContain('a peer without a link to this one may differ');
  });
  spy.mockRestore();
  await eventuallyPasses('wait skips no peer', async () => {
    expect(await cli(['--url', peer.url, 'wait'])).toEqual({ code: 0, stdout: 'in sync\n', stderr: '' });
  });
});

test('wait gives a slow peer without a link more time, within its limit', async () => {
  const peer = await startSyncedCluster();
  const silentUntil = performance.now() + 8_000;
  editDistantReports((report) => (performance.now() > silentUntil ? report : undefined));
  expect(await peer.checkSync({ timeoutMs: 500 })).toMatchObject({ inSync: false });
  expect(performance.now()).toBeLessThan(silentUntil);
  expect(await peer.checkSync({ timeoutMs: 40_000 })).toEqual({ inSync: true });
  expect(performance.now()).toBeGreaterThan(silentUntil);
}, 90_000);

test('a restore waits for the writes of a peer without a link', async () => {
  const peer = await startSyncedCluster();
  const expectCaughtUp = async (isCaughtUp: boolean): Promise<void> => {
    const response = await fetch(`${peer.url}/restore/check?timeoutMs=1500`, { method: 'POST' });
    expect(await response.json()).toMatchObject({ isCaughtUp });
  };
  await eventuallyPasses('the peer has all writes', () => expectCaughtUp(true));
  const spy = reportVector(new VersionVector([['distant' as WriterId, [1, 1]]]));
  await eventuallyPasses('the peer lacks a write', async () => {
    await expectCaughtUp(false);
    expect(spy).toHaveBeenCalled();
  });
});

test('the catch-up of a backup asks a slow peer without a link again', async () => {
  const peer = await startSyncedCluster();
  const catchUpAfterSilence = async (): Promise<void> => {
    let hasDropped = false;
    const spy = editDistantReports((report) => {
      if (hasDropped) return report;
      hasDropped = true;
      return undefined;
    });
    const check = await peer.checkSync({ bucket: 'default' }).finally(() => spy.mockRestore());
    expect(check).toEqual({ inSync: true });
    expect(hasDropped).toBe(true);
  };
  await eventuallyPasses('no peer counts as unreachable', async () => {
    // One success proves little, because the slow peer may just have become a neighbour.
    for (let i = 0; i < 3; i++) await catchUpAfterSilence();
  });
});

test('verify names the live peers that it has not compared', async () => {
  const peer = await startSyncedCluster();
  await eventuallyPasses('verify prints a note', async () => {
    const { stderr } = await cli(['--url', peer.url, 'verify']);
    expect(stderr).toMatch(/not compared.*: p\d/);
  });
});

test('verify compares with a named peer', async () => {
  await startCluster();
  // The views are still changing, so a link may close during an attempt.
  let attempts = 0;
  const comparisons = await eventually('verify succeeds', async () => {
    const caller = fixture.peers[attempts++ % SIZE] as Peer;
    const rows = await caller.getPeers();
    const peer = rows.find(({ state }) => state === 'alive')?.id;
    return peer && caller.verify({ peer });
  });
  expect(comparisons).toContainEqual(expect.objectContaining({ bucket: 'default' }));
});

test('a session of another cluster with the same name is invalid', async () => {
  const stranger = await fixture.open('stranger');
  await fixture.open('companion', { peers: [stranger.port] });
  const first = await startCluster();
  await findNonNeighbour(first);
  await eventually('the session is refused', async () => {
    const session = stranger.session();
    await session.set('key', 1);
    const read = first.session(session.sessionToken()).get('key');
    return (await getOutcomeCode(read)) === 'SESSION_INVALID';
  });
});

test('a decommissioned voter is replaced by a peer without a link to the leader', async () => {
  const locks = { policy: 'leader', voters: 3, forward: true } as const;
  const first = await startCluster({ security: { mode: 'off' }, buckets: { locks } });
  // Only the check of the last copy needs the links, and it starts at the leaving peer.
  jest.spyOn(Survey.prototype, 'isLinked').mockImplementation((from) => from === first.id);
  await eventuallyPasses('the plan keeps three voters', async () => {
    const { stdout, stderr } = await cli(['--url', first.url, 'decommission', '--dry-run']);
    expect(stdout + stderr).toMatch(/voters of 'locks' to p\d, p\d, p\d/);
  });
});
