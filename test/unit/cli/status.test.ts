import { describe, expect, test } from '@jest/globals';
import { formatStatus } from '../../../cli/commands/status.ts';
import { formatGossipStats } from '../../../cli/format/gossip-stats.ts';
import { filterByBucket } from '../../../src/reporting/snapshot/build-status.ts';
import type { BucketStatus, PeerSync, Status } from '../../../src/contract/schemas/status.ts';
import type { PeerId } from '../../../src/model/base/ids.ts';

const NOW = 1_000_000;
const BUCKET: BucketStatus = {
  policy: 'lww',
  keys: 1,
  tombstones: 0,
  hash: 'ab',
  vector: {},
  gcBlockedBy: [],
  inSync: true,
};
const STATUS: Status = {
  id: 'me' as PeerId,
  name: 'one',
  url: 'http://127.0.0.1:1',
  version: '1',
  cluster: 'c',
  uptimeMs: 1,
  storage: 'disk',
  durability: 'fsync',
  readOnly: false,
  buckets: { default: BUCKET },
  peers: [],
  inSync: true,
  latency: {},
  counters: {},
};
const traffic = { pushesSent: 0, pushesReceived: 0, deltasSent: 0, deltasReceived: 0, rounds: 0 };

const createPeer = (name: string, change: Partial<PeerSync> = {}): PeerSync => ({
  id: name.toUpperCase() as PeerId,
  url: `http://${name}`,
  name,
  state: 'connected',
  behind: 0,
  ahead: 0,
  buckets: {},
  ...change,
});

/** Creates the status of a disconnected peer that was last known to lack two writes. */
const createUnlinkedPeer = (state: PeerSync['state'], by: 'link' | 'announcement'): PeerSync => {
  const at = NOW - 18_000;
  const buckets = { default: { behind: 0, ahead: 2, since: at } };
  return createPeer('p', { state, ahead: 2, buckets, asOf: { at, by } });
};

/** Formats a status and collapses runs of spaces. */
const render = (status: Partial<Status>): string =>
  formatStatus({ ...STATUS, ...status }, NOW).replaceAll(/ {2,}/g, ' ');

describe('status summary line', () => {
  test.each([
    ['no other peer is known', {}, 'alone: no other peer is known'],
    [
      'the only seed was never reached',
      { inSync: false, unreachedSeeds: [{ url: 'http://x', state: 'down' }] },
      'offline, none of 1 known peer connected',
    ],
    [
      'one of two peers was never reached',
      { peers: [createPeer('p', { traffic })], unreachedSeeds: [{ url: 'http://x', state: 'down' }] },
      'in sync, 1 of 2 other peers connected',
    ],
    [
      'all peers are linked',
      { peers: [createPeer('p', { traffic })] },
      'in sync, 1 of 1 other peer connected',
    ],
    [
      'a partial view has enough links',
      {
        peers: [createPeer('p', { traffic }), createPeer('q', { state: 'alive' })],
        activeView: { min: 1, max: 1 },
      },
      'in sync, 1 of 2 other peers connected, which is enough links (gossip.activeViewSize)',
    ],
    [
      'a partial view has too few links',
      {
        peers: [createPeer('p', { traffic }), createPeer('q', { state: 'alive' })],
        activeView: { min: 6, max: 8 },
      },
      'in sync, 1 of 2 other peers connected; the target is 6 to 8 links (gossip.activeViewSize)',
    ],
  ] as const)('when %s', (_, change, line) => {
    const summaryLine = render(change).split('\n')[2];
    expect(summaryLine).toBe(line);
  });
});

describe('status of other peers', () => {
  test('shows peers by name, and shows only the address of a seed that was never reached', () => {
    const text = render({
      peers: [createPeer('p', { traffic, ahead: 1 })],
      unreachedSeeds: [{ url: 'http://x', state: 'connecting' }],
    });
    expect(text).toContain(
      '\npeer name id state missing here missing there\nhttp://p p P connected - 1 write\nhttp://x - - connecting\n',
    );
  });

  test.each([
    ['link', '2 writes', 'its link closed 18 s ago'],
    ['announcement', 'up to 2 writes', 'it announced its state 18 s ago'],
  ] as const)('shows the lag of a disconnected peer, as last known from its %s', (by, writes, age) => {
    const text = render({ peers: [createUnlinkedPeer('down', by)] });
    expect(text).toContain(`\nhttp://p p P down - ${writes}\n`);
    expect(text).toContain(`\nhttp://p, bucket default: ${writes} missing there; ${age}\n`);
  });

  test('lists the members without a link, each with its time', () => {
    const alive = ['q', 'r'].map((name) =>
      createPeer(name, { state: 'alive', completeUpTo: name === 'q' ? 1_999 : null }),
    );
    const text = render({ peers: [createPeer('p', { traffic }), ...alive] });
    expect(text).toContain(
      '\nhttp://p p P connected - - -\nhttp://q q Q alive 1970-01-01T00:00:01Z\nhttp://r r R alive unknown\n',
    );
  });

  test('shows the writes that an unresponsive peer may be missing', () => {
    const silent = createPeer('p', { state: 'suspect', unconfirmed: 5 });
    const text = render({ peers: [{ ...silent, traffic }] });
    expect(text).toContain('\nhttp://p p P suspect - up to 5 writes\n');
    expect(text).toContain(
      '\nhttp://p is not responding: up to 5 writes may be missing there (counting all since its last answer to a ping, also internal ones)\n',
    );
    const gone = { ...silent, state: 'down', ahead: 2, asOf: { at: NOW - 1_000, by: 'link' } } as const;
    const later = render({ peers: [gone] });
    expect(later).toContain('\nhttp://p p P down - 2 to 7 writes\n');
    expect(later).toContain('http://p stopped responding before its link closed: up to 5 writes');
  });

  test('names the peer that blocks tombstone collection', () => {
    const gcBlockedBy = [{ peer: 'P' as PeerId, name: 'p', since: NOW - 1_000 }];
    expect(render({ buckets: { default: { ...BUCKET, tombstones: 1, gcBlockedBy } } })).toContain(
      '1 tombstone is kept until p (P) confirms it, last report 1 s ago',
    );
  });
});

describe('status of the peer itself', () => {
  test('names no period that began before the start', () => {
    const latency = { replication: { count: 1, p50Ms: 1, p95Ms: 1, p99Ms: 1 } };
    expect(render({ latency, uptimeMs: 6_000 })).toContain('since the start');
    expect(render({ latency, uptimeMs: 600_000 })).toContain('last 4 to 5 minutes');
  });

  test('does not ask itself to confirm a tombstone', () => {
    const gcBlockedBy = [{ peer: STATUS.id, name: 'one', since: NOW }];
    const text = render({ buckets: { default: { ...BUCKET, tombstones: 1, gcBlockedBy } } });
    expect(text).toContain("1 tombstone is kept until this peer's next periodic report\n");
  });

  test('shows the https address of a secure peer', () => {
    expect(render({ fingerprint: 'f' })).toContain('https://127.0.0.1:1');
  });
});

describe('formatGossipStats', () => {
  test('formats a peer that only sends writes', () => {
    const counters = {
      pushesSent: 1_200,
      deltaEntriesSent: 1,
      bytesSent: 2048,
      bytesReceived: 100,
      prunesReceived: 1,
    };
    expect(formatGossipStats(counters)).toEqual([
      'sent 1,200 writes by push and 1 by anti-entropy',
      'broadcast tree: grafts (links added) 0 sent, 0 received; prunes (links removed) 0 sent, 1 received',
      '2 kB sent; 100 B received, 0 B of it new writes',
    ]);
    expect(formatGossipStats({ bytesSent: 100, bytesReceived: 100 })).toEqual([]);
  });

  test('uses the singular for one write and one duplicate', () => {
    expect(formatGossipStats({ pushesReceived: 2, pushesDuplicate: 1 })[0]).toBe(
      'received 1 write by push and 0 by anti-entropy; 1 duplicate, redundancy 1.00',
    );
  });
});

describe('filterByBucket', () => {
  const lag = { behind: 1, ahead: 2, since: null };
  const status: Status = {
    ...STATUS,
    inSync: false,
    buckets: { default: { ...BUCKET, inSync: false }, orders: BUCKET },
    peers: [
      createPeer('p', {
        behind: 2,
        ahead: 4,
        buckets: { default: lag, orders: lag },
        refused: { visits: 'why' },
        traffic,
      }),
    ],
    deferredUntil: { default: 1 },
  };

  test('omits the other buckets', () => {
    const peer = createPeer('p', { behind: 1, ahead: 2, buckets: { orders: lag }, traffic });
    expect(filterByBucket(status, 'orders')).toEqual({
      ...STATUS,
      inSync: true,
      buckets: { orders: BUCKET },
      peers: [peer],
    });
  });

  test('rejects an unknown bucket', () => {
    expect(() => filterByBucket(status, 'none')).toThrow(
      expect.objectContaining({ code: 'BUCKET_UNKNOWN', hint: 'the buckets are: default, orders' }),
    );
  });
});
