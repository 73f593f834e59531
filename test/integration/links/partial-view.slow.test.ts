/** Calls that concern a peer outside the partial view must behave as in a full mesh. */
import { afterEach, expect, jest, test } from '@jest/globals';
import type { ConfigInput, Peer } from '../../../src/index.js';
import { Survey } from '../../../src/services/cluster/survey.js';
import { eventually, eventuallyPasses } from '../../tools/eventually.js';
import { buildFastDefaults, FAST_GOSSIP, PeerFixture } from '../../tools/peer-fixture.js';
import { cli } from '../../tools/test-peer.js';
import { getOutcomeCode } from '../../tools/voters.js';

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
