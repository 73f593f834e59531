import { expect, test } from '@jest/globals';
import { runHealthChecks } from '../../../console/network/health-checks.js';
import type {
  PeerSummary,
  BucketSummary,
  ClusterStatus,
  ClusterPeer,
} from '../../../src/contract/schemas/diagnostics.js';
import type { PeerId } from '../../../src/model/base/ids.js';
import { DIAL_FAILURES } from '../../../src/net/disconnect-reasons.js';

/** Something that has happened to a cluster. Peers go by their numbers. */
type Event = (clusterStatus: ClusterStatus) => ClusterStatus;

function cluster(count: number): ClusterStatus {
  const ids = Array.from({ length: count }, (_, i) => String(i + 1));
  const peers = ids.map((id): ClusterPeer => {
    const links = ids.filter((peer) => peer !== id).map((peer) => ({ peer, rttMs: 1 }));
    const status: PeerSummary = {
      version: '1',
      uptimeMs: 60_000,
      buckets: { carts: { policy: 'siblings', keys: 2, hash: 'a' } },
      links,
      writes: [],
    };
    return {
      id,
      name: `peer${id}`,
      url: null,
      status,
      unresponsiveMs: 0,
      lag: {},
      behindMs: 0,
      clockAheadMs: 0,
    };
  });
  return { self: '1', peers, writes: [], writesPerSecond: 0 };
}

const all =
  (...events: Event[]): Event =>
  (clusterStatus) =>
    events.reduce((now, event) => event(now), clusterStatus);
const at =
  (who: number[], change: Partial<ClusterPeer>): Event =>
  (clusterStatus) => ({
    ...clusterStatus,
    peers: clusterStatus.peers.map((peer) => (who.includes(+peer.id) ? { ...peer, ...change } : peer)),
  });
const each =
  (change: (status: PeerSummary, n: number) => Partial<PeerSummary>): Event =>
  (clusterStatus) => ({
    ...clusterStatus,
    peers: clusterStatus.peers.map((peer) => ({
      ...peer,
      status: peer.status && { ...peer.status, ...change(peer.status, +peer.id) },
    })),
  });
const carts = (who: number, change: Partial<BucketSummary>): Event =>
  each(({ buckets }, n) =>
    n === who
      ? { buckets: { ...buckets, carts: { ...(buckets['carts'] as BucketSummary), ...change } } }
      : {},
  );

const cut = (...side: number[]): Event =>
  each(({ links }, n) => ({ links: links.filter(({ peer }) => side.includes(+peer) === side.includes(n)) }));
const silent = (...who: number[]): Event =>
  all(cut(...who), at(who, { status: null, unresponsiveMs: 120_400 }));
const down = (...who: number[]): Event => all(silent(...who), at(who, { lastError: DIAL_FAILURES.refused }));
const behind = (who: number, behindMs = 4_200): Event => at([who], { lag: { carts: 6 }, behindMs });
const clock = (who: number, clockAheadMs: number): Event => at([who], { clockAheadMs });
const full = (who: number): Event =>
  all(
    cut(who),
    each((_, n) => (n === who ? { failure: { code: 'DISK_FULL', message: 'full' } } : {})),
  );
const policy = (who: number): Event =>
  all(
    carts(who, { policy: 'lww', hash: 'b' }),
    each(({ links }, n) => ({
      links: links.map((link) =>
        n === who || +link.peer === who ? { ...link, refused: { carts: 'policies' } } : link,
      ),
    })),
  );
/** The first three vote, and the first takes itself for the leader whatever has happened. */
const led: Event = each(({ buckets, links }, n) => {
  const voters = [1, 2, 3].map((id) => {
    const linked = id === n || links.some(({ peer }) => +peer === id);
    return {
      id: String(id) as PeerId,
      name: `peer${id}`,
      url: null,
      linked,
      state: linked ? 'up' : 'down',
    } as const;
  });
  const leadership = {
    role: n === 1 ? 'leader' : 'follower',
    term: 1,
    leader: null,
    voters,
    failureTolerance: voters.filter(({ linked }) => linked).length - 2,
    commitIndex: 1,
    uncommitted: 0,
  } as const;
  return { buckets: { ...buckets, seats: { policy: 'leader', keys: 0, hash: 'a', leadership } } };
});

test.each<[string, Event, ...string[]]>([
  ['all is well', led, 'All 8 peers hold the same data'],
  ['nothing is written', carts(1, { keys: 0 }), '8 peers are running, and hold nothing yet'],
  ['a single peer', () => cluster(1), 'peer1 is running alone'],
  ['a write is on its way', behind(3, 400), 'All 8 peers are linked, and keep up with the writes'],
  ['one is down', down(4), 'peer4 is down, for 2 min'],
  ['three are down', down(2, 4, 7), '3 of 8 peers are down: peer2, peer4 and peer7'],
  [
    'nobody knows why one of two is silent',
    all(down(2), silent(4)),
    '2 of 8 peers are out of reach: peer2 and peer4',
  ],
  ['a cut in two halves', cut(3, 6, 7, 8), 'The network is cut in two: 4 and 4 peers'],
  ['a cut in three', all(cut(1), cut(2, 3)), 'The network is cut in 3: 5, 2 and 1 peers'],
  ['we are cut off, and so behind', all(cut(1), behind(1)), 'peer1 is cut off from the others'],
  [
    'a chain is no cut',
    each(({ links }, n) => ({ links: links.filter(({ peer }) => Math.abs(+peer - n) === 1) })),
    'All 8 peers hold the same data',
  ],
  [
    'nor is a late report in its middle',
    all(
      each(({ links }, n) => ({ links: links.filter(({ peer }) => Math.abs(+peer - n) === 1) })),
      at([4], { status: null }),
    ),
    'peer4 is out of reach, for 1 s',
  ],
  [
    'nor who has just started',
    all(
      cut(2),
      each(() => ({ uptimeMs: 500 })),
    ),
    'peer2 is starting',
  ],
  [
    'two differ',
    all(() => cluster(2), carts(2, { hash: 'b' })),
    'peer1 and peer2 hold different data in carts',
  ],
  ['one is behind', behind(3), 'peer3 is 6 writes behind, for 4 s'],
  ['two are behind', all(behind(3), behind(5, 9_000)), 'peer5 and peer3 are behind, for up to 9 s'],
  ['a clock is off', clock(5, -299_990), 'The clock of peer5 is 5 min behind'],
  ['a disk is full', full(6), 'The disk of peer6 is full'],
  ['a heap fills up', each((_, n) => (n === 2 ? { memory: 'warning' } : {})), 'peer2 is low on memory'],
  [
    'heaps are full',
    each((_, n) => ({ memory: n <= 2 ? 'full' : 'warning' })),
    'peer1 and peer2 are out of memory',
  ],
  ['a bucket has another policy', policy(7), 'peer7 has another policy for the bucket carts'],
  ['the same writes, other data', carts(2, { hash: 'b' }), 'peer2 holds other data in carts'],
  ['two values', carts(1, { conflicts: 1 }), 'One key has more than one value'],
  [
    'a voter is down',
    all(down(3), led),
    'peer3 is down, for 2 min',
    'The bucket seats lacks the voter peer3: no more may fail',
  ],
  [
    'a peer rejects writes',
    carts(2, { writeError: { code: 'CLOCK_DRIFT', message: 'wrong clock' } }),
    'peer2 rejects writes to the bucket carts',
  ],
  [
    'a leader without a majority',
    all(down(2, 3), led),
    '2 of 8 peers are down: peer2 and peer3',
    'The bucket seats has no leader within reach',
  ],
  [
    'all at once',
    all(policy(2), down(4), full(6), cut(7, 8), behind(3), clock(5, 60_000), carts(1, { conflicts: 3 })),
    'The network is cut in two: 4 and 2 peers',
    'The disk of peer6 is full',
    'peer4 is down, for 2 min',
    'peer2 has another policy for the bucket carts',
    'The clock of peer5 is 60 s ahead',
    'peer3 is 6 writes behind, for 4 s',
    '3 keys have more than one value',
  ],
])('%s', (_what, event, ...sentences) => {
  expect(runHealthChecks(event(cluster(8))).map(({ sentence }) => sentence)).toEqual(sentences);
});

test('only a demo offers to heal and to start', () => {
  const demo = {
    peers: [{ name: 'peer3', url: '', state: 'killed' }],
    links: [{ ends: ['peer1', 'peer2'], cut: true, delayMs: 0 }],
  } as const;
  const clusterStatus = all(silent(3), cut(2))(cluster(4));
  expect(runHealthChecks(clusterStatus).map(({ remedy }) => remedy?.do)).toEqual(['look', 'look']);
  expect(runHealthChecks({ ...clusterStatus, demo }).map(({ remedy }) => remedy)).toEqual([
    { do: 'heal' },
    { do: 'start', peer: 'peer3' },
  ]);
});
