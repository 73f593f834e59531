import { expect, test } from '@jest/globals';
import { formatClusterStatus } from '../../../cli/cluster-status.ts';
import { CODES } from '../../../cli/doctor/findings.ts';
import { getSeverity } from '../../../src/reporting/health/health-finding.ts';
import { HEALTH_FIXES } from '../../../src/reporting/health/health-fixes.ts';
import { runHealthChecks } from '../../../src/reporting/health/health-checks.ts';
import type {
  PeerSummary,
  BucketSummary,
  ClusterStatus,
  ClusterPeer,
} from '../../../src/contract/schemas/diagnostics.ts';
import type { ConnectorStatus } from '../../../src/contract/schemas/connectors.ts';
import type { PeerId } from '../../../src/model/base/ids.ts';
import { DIAL_FAILURES } from '../../../src/model/links/dial-failures.ts';

/** Applies a change to a cluster status. Peers are identified by number. */
type Change = (clusterStatus: ClusterStatus) => ClusterStatus;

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

function combine(...changes: Change[]): Change {
  return (initial) => changes.reduce((clusterStatus, change) => change(clusterStatus), initial);
}

function mapPeers(change: (peer: ClusterPeer) => ClusterPeer): Change {
  return (clusterStatus) => ({ ...clusterStatus, peers: clusterStatus.peers.map(change) });
}

function changePeers(targets: number[], fields: Partial<ClusterPeer>): Change {
  return mapPeers((peer) => {
    const isTarget = targets.includes(Number(peer.id));
    return isTarget ? { ...peer, ...fields } : peer;
  });
}

/** Overrides fields in the summary of every peer that has one. `n` is the number of the peer. */
function changeSummaries(getFields: (status: PeerSummary, n: number) => Partial<PeerSummary>): Change {
  return mapPeers((peer) => {
    if (!peer.status) return peer;
    const fields = getFields(peer.status, Number(peer.id));
    return { ...peer, status: { ...peer.status, ...fields } };
  });
}
const carts = (target: number, change: Partial<BucketSummary>): Change =>
  changeSummaries(({ buckets }, n) => {
    if (n !== target) return {};
    const changed = { ...(buckets['carts'] as BucketSummary), ...change };
    return { buckets: { ...buckets, carts: changed } };
  });
/** Removes the links between these peers and the others. */
const cut = (...side: number[]): Change =>
  changeSummaries(({ links }, n) => {
    const getSide = (peer: number) => (side.includes(peer) ? 'cut off' : 'others');
    const isOnSameSide = (peer: string) => getSide(Number(peer)) === getSide(n);
    return { links: links.filter(({ peer }) => isOnSameSide(peer)) };
  });
/** Keeps only the links between peers with consecutive numbers. */
const chain = changeSummaries(({ links }, n) => {
  const isAdjacent = (peer: string) => Math.abs(Number(peer) - n) === 1;
  return { links: links.filter(({ peer }) => isAdjacent(peer)) };
});
const silent = (...targets: number[]): Change =>
  combine(cut(...targets), changePeers(targets, { status: null, unresponsiveMs: 120_400 }));
const down = (...targets: number[]): Change =>
  combine(
    silent(...targets),
    changePeers(targets, { lastError: DIAL_FAILURES.refused, dialCode: 'refused' }),
  );
const behind = (target: number, behindMs = 4_200): Change =>
  changePeers([target], { lag: { carts: 6 }, behindMs });
const clockAhead = (target: number, clockAheadMs: number): Change => changePeers([target], { clockAheadMs });
const diskFull = (target: number): Change =>
  combine(
    cut(target),
    changeSummaries((_, n) => (n === target ? { failure: { code: 'DISK_FULL', message: 'full' } } : {})),
  );
const policyMismatch = (target: number): Change =>
  combine(
    carts(target, { policy: 'lww', hash: 'b' }),
    changeSummaries(({ links }, n) => ({
      links: links.map((link) => {
        const touchesTarget = n === target || Number(link.peer) === target;
        return touchesTarget ? { ...link, refused: { carts: 'policies' } } : link;
      }),
    })),
  );
/** Adds a leader bucket. Peers 1 to 3 are the voters, and peer 1 always reports itself as the leader. */
const withLeaderBucket = changeSummaries(({ buckets, links }, n) => {
  const voters = [1, 2, 3].map((id) => {
    const linked = id === n || links.some(({ peer }) => Number(peer) === id);
    return {
      id: String(id) as PeerId,
      name: `peer${id}`,
      url: null,
      linked,
      state: linked ? 'up' : 'down',
    } as const;
  });
  const quorum = 2;
  const leadership = {
    role: n === 1 ? 'leader' : 'follower',
    term: 1,
    leader: null,
    voters,
    failureTolerance: voters.filter(({ linked }) => linked).length - quorum,
    commitIndex: 1,
    uncommitted: 0,
  } as const;
  return { buckets: { ...buckets, seats: { policy: 'leader', keys: 0, hash: 'a', leadership } } };
});

const pendingTransaction = (peer: number, oldestMs: number): Change =>
  changeSummaries(({ buckets }, n) => {
    const seats = buckets['seats'];
    if (n !== peer || !seats?.leadership) return {};
    const leadership = { ...seats.leadership, transactions: { pending: 1, lockedKeys: 2, oldestMs } };
    return { buckets: { ...buckets, seats: { ...seats, leadership } } };
  });

test.each<[string, Change, ...string[]]>([
  ['a healthy cluster', withLeaderBucket, 'All 8 peers hold the same data'],
  ['an empty cluster', carts(1, { keys: 0 }), '8 peers are running and have no data yet'],
  ['a single peer', () => cluster(1), 'peer1 is running alone'],
  ['a write in transit', behind(3, 400), 'All 8 peers are linked and keeping up with writes'],
  ['one peer down', down(4), 'peer4 is down, for 2 min'],
  ['three peers down', down(2, 4, 7), '3 of 8 peers are down: peer2, peer4 and peer7'],
  [
    'one peer down and one unreachable',
    combine(down(2), silent(4)),
    '2 of 8 peers are unreachable: peer2 and peer4',
  ],
  ['a partition into two halves', cut(3, 6, 7, 8), 'The network is partitioned into groups of 4 and 4 peers'],
  [
    'a partition into three groups',
    combine(cut(1), cut(2, 3)),
    'The network is partitioned into groups of 5, 2 and 1 peers',
  ],
  [
    'an isolated peer, without its resulting lag',
    combine(cut(1), behind(1)),
    'peer1 is cut off from the others',
  ],
  ['a chain of peers as healthy', chain, 'All 8 peers hold the same data'],
  [
    'a missing status in the middle of a chain of peers, without calling it a partition',
    combine(chain, changePeers([4], { status: null })),
    'peer4 is unreachable',
  ],
  [
    'a peer that has just started, without calling it a partition',
    combine(
      cut(2),
      changeSummaries(() => ({ uptimeMs: 500 })),
    ),
    'peer2 is starting',
  ],
  [
    'two peers with different data',
    combine(() => cluster(2), carts(2, { hash: 'b' })),
    'peer1 and peer2 hold different data in carts',
  ],
  ['one lagging peer', behind(3), 'peer3 is 6 writes behind, for at least 4 s'],
  [
    'two lagging peers',
    combine(behind(3), behind(5, 9_000)),
    'peer5 and peer3 are behind, peer5 for at least 9 s',
  ],
  ['a wrong clock', clockAhead(5, -299_990), 'The clock of peer5 is 5 min behind'],
  ['a full disk', diskFull(6), 'The disk of peer6 is full'],
  ['low memory', changeSummaries((_, n) => (n === 2 ? { memory: 'warning' } : {})), 'peer2 is low on memory'],
  [
    'full heaps',
    changeSummaries((_, n) => ({ memory: n <= 2 ? 'full' : 'warning' })),
    'peer1 and peer2 are out of memory',
  ],
  ['a policy mismatch', policyMismatch(7), 'peer7 has a different policy for the bucket carts'],
  ['different data despite the same writes', carts(2, { hash: 'b' }), 'peer2 holds different data in carts'],
  ['a key with siblings', carts(1, { conflicts: 1 }), 'One key has more than one value'],
  [
    'a voter that is down',
    combine(down(3), withLeaderBucket),
    'peer3 is down, for 2 min',
    'The bucket seats is missing the voter peer3: no more may fail',
  ],
  [
    'a transaction that is stuck at the leader',
    combine(withLeaderBucket, pendingTransaction(1, 120_000)),
    'A transaction in the bucket seats has been pending for 2 min',
  ],
  [
    'a recent transaction, and an old one that only a follower stores',
    combine(withLeaderBucket, pendingTransaction(1, 500), pendingTransaction(2, 120_000)),
    'All 8 peers hold the same data',
  ],
  [
    'a peer that rejects writes',
    carts(2, { writeError: { code: 'CLOCK_DRIFT', message: 'wrong clock' } }),
    'peer2 rejects writes to the bucket carts',
  ],
  [
    'a leader without a majority',
    combine(down(2, 3), withLeaderBucket),
    'The bucket seats has no reachable leader',
    '2 of 8 peers are down: peer2 and peer3',
  ],
  [
    'several problems, most severe first',
    combine(
      policyMismatch(2),
      down(4),
      diskFull(6),
      cut(7, 8),
      behind(3),
      clockAhead(5, 60_000),
      carts(1, { conflicts: 3 }),
    ),
    'The network is partitioned into groups of 4 and 2 peers, not counting 2 whose side is unknown',
    'The disk of peer6 is full',
    'peer4 is down, for 2 min',
    'peer2 has a different policy for the bucket carts',
    'The clock of peer5 is 60 s ahead',
    'peer3 is 6 writes behind, for at least 4 s',
    '3 keys have more than one value',
  ],
])('reports %s', (_what, event, ...sentences) => {
  const findings = runHealthChecks(event(cluster(8)));
  expect(findings.map(({ sentence }) => sentence)).toEqual(sentences);
});

const lowOnMemory = (memory: 'warning' | 'full'): Change =>
  changeSummaries((_, n) => (n === 2 ? { memory } : {}));
const notReady = changeSummaries((_, n) => (n === 2 ? { notReady: 'catching up' } : {}));
const withConnectors =
  (...states: ConnectorStatus['state'][]): Change =>
  (clusterStatus) => ({
    ...clusterStatus,
    connectors: states.map(
      (state) => ({ name: state, state, lagMs: 0, deadLetters: 0, lastError: null }) as ConnectorStatus,
    ),
  });

test.each<[string, Change, string | undefined]>([
  ['The bucket seats has no reachable leader', combine(down(2, 3), withLeaderBucket), 'error'],
  ['The bucket seats has no leader', combine(cut(1), cut(2), withLeaderBucket), 'error'],
  ['The disk of peer6 is full', diskFull(6), 'error'],
  ['peer2 is out of memory', lowOnMemory('full'), 'error'],
  ['peer2 is low on memory', lowOnMemory('warning'), 'warning'],
  ['peer4 is down, for 2 min', combine(lowOnMemory('warning'), down(4)), 'error'],
  ['peer2 is not ready', notReady, 'warning'],
  ['Connector stopped has no runner', combine(notReady, withConnectors('paused', 'stopped')), 'error'],
  ['Connector paused is paused', withConnectors('paused'), 'warning'],
  ['One key has more than one value', carts(1, { conflicts: 1 }), undefined],
])('the headline "%s" is the worst finding, with its severity', (sentence, change, severity) => {
  const clusterStatus = change(cluster(8));
  const [headline] = runHealthChecks(clusterStatus);
  expect(headline.sentence).toBe(sentence);
  expect(headline.severity).toBe(severity);
  const [firstLine] = formatClusterStatus(clusterStatus).split('\n');
  expect(firstLine).toBe(severity ? `${severity}: ${sentence}` : sentence);
});

test('the health checks have the severities of doctor', () => {
  const otherChecks =
    /^(CONNECTOR_.*|PEER_(UNREACHABLE|STALLED)|.*_SLOW|EVENT_LOOP_BLOCKED|HOLDER_.*|CALLER_.*)$/;
  const shared = Object.entries(CODES).filter(([code]) => code in HEALTH_FIXES || otherChecks.test(code));
  for (const [code, [, severity]] of shared) {
    expect(`${code} ${getSeverity(code)}`).toBe(`${code} ${severity}`);
  }
});

test('counts set members apart from keys, and omits the state of connectors', () => {
  const added = {
    labels: { policy: 'set', keys: 3, hash: 'a' },
    connectors: { policy: 'leader', keys: 5, hash: 'a' },
  } as const;
  const addBuckets = changeSummaries(({ buckets }) => ({ buckets: { ...buckets, ...added } }));
  const [headline] = runHealthChecks(addBuckets(cluster(3)));
  expect(headline.detail).toBe('2 keys and 3 set members in 2 buckets.');
});

test('offers to heal links and start peers only in a demo', () => {
  const demo = {
    peers: [{ name: 'peer3', url: '', state: 'killed' }],
    links: [{ ends: ['peer1', 'peer2'], cut: true, delayMs: 0 }],
  } as const;
  const damage = combine(silent(3), cut(2));
  const clusterStatus = damage(cluster(4));
  expect(runHealthChecks(clusterStatus).map(({ remedy }) => remedy?.do)).toEqual(['inspect', 'inspect']);
  const demoFindings = runHealthChecks({ ...clusterStatus, demo });
  expect(demoFindings.map(({ remedy }) => remedy)).toEqual([{ do: 'heal' }, { do: 'start', peer: 'peer3' }]);
});

test('status --cluster lists only the queried peer and the peers with a problem in a large cluster', () => {
  const text = formatClusterStatus(down(50)(cluster(100)));
  expect(text.match(/^peer\d+(?= {2})/gm)).toEqual(['peer1', 'peer50']);
  expect(text).toContain('and 98 more, all up');
});

const atPeer3 = (fields: Partial<PeerSummary>): Change => changeSummaries((_, n) => (n === 3 ? fields : {}));
const blockedLoop = (isBlocked: boolean): Change =>
  atPeer3({ eventLoop: { blockedMs: 9_000, longestMs: 400, isBlocked } });
const slowLinks = changeSummaries(({ links }, n) => ({
  links: links.map((link) => (n === 3 || link.peer === '3' ? { ...link, slowRttMs: 800 } : link)),
}));
const NOT_SLOW = 'All 3 peers hold the same data';

test.each<[string, Change, string]>([
  [
    'a blocked loop',
    combine(blockedLoop(true), slowLinks),
    'The event loop of peer3 is blocked, for up to 400 ms at a time',
  ],
  ['a loop that has recovered since the last ping', combine(blockedLoop(false), slowLinks), NOT_SLOW],
  ['repeated pauses', atPeer3({ keepsPausing: true, isLagging: true }), 'peer3 keeps pausing'],
  [
    'pauses that synchronous work explains',
    combine(blockedLoop(true), atPeer3({ keepsPausing: true })),
    'The event loop of peer3 is blocked, for up to 400 ms at a time',
  ],
  ['a slow disk', atPeer3({ flushMs: 300 }), 'The disk of peer3 is slow'],
  ['slow links', slowLinks, 'peer3 has slow links to peer1 and peer2'],
  ['a distant zone', combine(slowLinks, changePeers([3], { zone: 'far' })), NOT_SLOW],
  [
    'a throttled token',
    atPeer3({ throttled: [{ limit: 'limits.token.bytesPerSecond', token: 'shop' }] }),
    'peer3 throttles the token shop',
  ],
])('reports at most one cause of slow calls for %s', (_, change, expected) => {
  const findings = runHealthChecks(change(cluster(3)));
  expect(findings.map(({ sentence }) => sentence)).toEqual([expected]);
});
