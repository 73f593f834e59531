import { describe, expect, test } from '@jest/globals';
import type { LinkId, PeerSessionId } from '../../../../src/model/base/ids.ts';
import {
  BUCKET,
  buildDigest,
  takeGoodbyeCodes,
  buildHello,
  id,
  listNeighbours,
  op,
  peerId,
  push,
  TestReplica,
  vector,
} from '../builders.ts';

/** With jitter, the longest backoff of 5 s lasts at least a quarter of that time. */
const MIN_LONG_BACKOFF_MS = 1_250;
const A = 'http://a:1';
const B = 'http://b:1';

describe('the handshake', () => {
  test('starts with a hello on both incoming and outgoing links', () => {
    const subject = new TestReplica();
    for (const direction of ['in', 'out'] as const) {
      const link = subject.open({ direction, url: A });
      expect(subject.sent('hello', link)).toMatchObject([{ peer: peerId('M'), url: 'http://subject:1' }]);
    }
  });

  test.each([
    ['another cluster', { cluster: 'other' }, 'CLUSTER_MISMATCH'],
    ['another protocol', { protocol: [98, 99] as const }, 'PROTOCOL_MISMATCH'],
    [
      'the local peer id in another process',
      { peer: peerId('M'), session: '-'.repeat(21) as PeerSessionId },
      'PEER_REFUSED',
    ],
  ])('refuses a peer with %s, and redials with backoff', (_, change, code) => {
    const subject = new TestReplica({ peers: [A] });
    subject.handle({ kind: 'wake' });
    for (let i = 0; i < 4; i++) {
      const link = subject.connect('A', { direction: 'out', url: A, hello: change });
      expect(takeGoodbyeCodes(subject, link)).toEqual([code]);
      expect(subject.closes.at(-1)).toBe(link);
      subject.handle({ kind: 'linkClosed', link, reason: 'refused' });
    }
    expect(listNeighbours(subject)).toEqual([]);
    // After four failures, the backoff is between 800 and 3,200 ms.
    subject.advance(799);
    expect(subject.dials).toHaveLength(1);
    subject.advance(3_200 - 799);
    expect(subject.dials).toHaveLength(2);
  });

  test('stops one of the two processes that run under the same peer id', () => {
    const twice = { code: 'IN_USE', message: expect.stringContaining('another process') };
    const later = { peer: peerId('M'), session: 'z'.repeat(21) as PeerSessionId };
    expect(() => new TestReplica().connect('A', { hello: later })).toThrow(expect.objectContaining(twice));
    // The replica also stops when a neighbour reports that another process has taken over the replica's peer
    // id.
    const subject = new TestReplica();
    const link = subject.connect('A');
    const sent = { type: 'goodbye', code: 'REPLACED', reason: 'another process' } as const;
    expect(() => subject.receive(link, sent)).toThrow(expect.objectContaining(twice));
  });

  test('never redials an address that leads to this peer', () => {
    const subject = new TestReplica({ peers: ['http://localhost:1'] });
    subject.handle({ kind: 'wake' });
    const { session } = subject.replica.core.self;
    const link = subject.connect('M', { direction: 'out', url: 'http://localhost:1', hello: { session } });
    subject.handle({ kind: 'linkClosed', link, reason: 'refused' });
    subject.advance(100_000);
    expect(subject.dials).toHaveLength(1);
  });

  test('closes the link when the hello times out', () => {
    const subject = new TestReplica();
    const link = subject.open();
    subject.advance(4_999);
    expect(subject.closes).toEqual([]);
    subject.advance(1);
    expect(subject.closes).toEqual([link]);
    expect(takeGoodbyeCodes(subject)).toEqual(['TIMEOUT']);
  });

  test('closes the link on a message before the hello, or on a second hello', () => {
    const early = new TestReplica();
    const link = early.open();
    early.receive(link, push(op('a', 1, 1, 'k')));
    expect(early.closes).toEqual([link]);
    expect(early.covered).toBe('');
    const twice = new TestReplica();
    const met = twice.connect('A');
    twice.receive(met, buildHello('A'));
    expect(twice.closes).toEqual([met]);
  });

  test('ignores messages on a closing link', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, { type: 'goodbye', code: 'LEAVING', reason: 'bye' }, push(op('a', 1, 1, 'k')));
    expect(subject.covered).toBe('');
    const step = subject.receive(link, { type: 'ping', id: 1, clock: 0 });
    expect(step.sends).toEqual([]);
  });

  test('redials a peer that said goodbye only after the link has closed and a delay has passed', () => {
    const subject = new TestReplica({ peers: [A] });
    const link = subject.connect('A', { direction: 'out', url: A });
    subject.advance(1_000);
    subject.receive(link, { type: 'goodbye', code: 'LEAVING', reason: 'bye' });
    subject.dials.splice(0);
    subject.advance(500);
    expect(subject.dials).toEqual([]);
    subject.handle({ kind: 'linkClosed', link, reason: 'closed' });
    subject.advance(50);
    expect(subject.dials).toEqual([]);
    subject.advance(200);
    expect(subject.dials).toEqual([A]);
  });

  test('closes the link with a reason on a malformed message, and delays the redial', () => {
    const subject = new TestReplica({ peers: [A] });
    subject.handle({ kind: 'wake' });
    const link = subject.connect('A', { direction: 'out', url: A });
    subject.handle({ kind: 'received', messages: [{ link, bytes: new Uint8Array([0xc1]) }] });
    expect(takeGoodbyeCodes(subject)).toEqual(['PROTOCOL_MISMATCH']);
    subject.handle({ kind: 'linkClosed', link, reason: 'malformed' });
    subject.advance(MIN_LONG_BACKOFF_MS - 1);
    expect(subject.dials).toHaveLength(1);
  });
});

describe('duplicate links', () => {
  const DIRECTIONS = ['out', 'in'] as const;

  function connectTwice(subject: TestReplica, letter: string, first: 'out' | 'in') {
    const links = { out: 0 as LinkId, in: 0 as LinkId };
    const second = first === 'out' ? 'in' : 'out';
    for (const direction of [first, second] as const) {
      links[direction] = subject.connect(letter, { direction, url: A });
    }
    return links;
  }

  test.each(DIRECTIONS)(
    'the lower peer id keeps its first link when both dial at once (%s first)',
    (first) => {
      const subject = new TestReplica();
      const links = connectTwice(subject, 'Z', first);
      expect(subject.closes).toEqual([links[first === 'in' ? 'out' : 'in']]);
      expect(takeGoodbyeCodes(subject)).toEqual(['DUPLICATE']);
      expect(listNeighbours(subject)).toEqual(['Z']);
      subject.clear();
      subject.write(['k', 'v']);
      expect(subject.sent('push', links[first])).toHaveLength(1);
    },
  );

  test.each(DIRECTIONS)('the higher peer id uses the link that the other peer keeps (%s first)', (first) => {
    for (const closed of DIRECTIONS) {
      const subject = new TestReplica();
      const links = connectTwice(subject, 'A', first);
      expect(subject.closes).toEqual([]);
      subject.receive(links[closed], { type: 'goodbye', code: 'DUPLICATE', reason: 'another stays' });
      expect(listNeighbours(subject)).toEqual(['A']);
      subject.clear();
      subject.write(['k', 'v']);
      expect(subject.sent('push', links[closed === 'in' ? 'out' : 'in'])).toHaveLength(1);
    }
  });

  test.each(['out', 'in'] as const)('keeps the link that has carried a call (%s)', (direction) => {
    const subject = new TestReplica();
    const used = subject.connect('Z', { direction, url: A });
    subject.receive(used, { type: 'relay', payload: Uint8Array.of(1) });
    const unused = subject.connect('Z', { direction: direction === 'out' ? 'in' : 'out', url: A });
    expect(subject.closes).toEqual([unused]);
    expect(takeGoodbyeCodes(subject)).toEqual(['DUPLICATE']);
  });

  test('does not report a half-open link as unused if it has carried a call', () => {
    const subject = new TestReplica();
    const used = subject.connect('A', { direction: 'out', url: A });
    subject.receive(used, { type: 'relay', payload: Uint8Array.of(1) });
    subject.now += 5_001;
    subject.connect('A', { direction: 'in', url: A });
    expect(takeGoodbyeCodes(subject, used)).toEqual(['RECONNECT']);
  });

  test('does not replace a link on a late hello from an earlier session', () => {
    const subject = new TestReplica();
    const former = subject.open();
    subject.advance(100);
    const link = subject.connect('A', { hello: { session: id('n') as PeerSessionId } });
    subject.receive(former, buildHello('A', { session: id('f') as PeerSessionId }));
    expect(takeGoodbyeCodes(subject, link)).toEqual([]);
    expect(takeGoodbyeCodes(subject, former)).toEqual(['DUPLICATE']);
  });

  test('replaces the links of an earlier session with those of a new session', () => {
    const subject = new TestReplica();
    const old = subject.connect('A');
    const fresh = subject.connect('A', { hello: { session: id('n') as PeerSessionId } });
    expect(subject.closes).toEqual([old]);
    subject.handle({ kind: 'linkClosed', link: old, reason: 'replaced' });
    expect(subject.logEvents).not.toContain('disconnected');
    subject.clear();
    subject.write(['k', 'v']);
    expect(subject.sent('push', fresh)).toHaveLength(1);
  });

  test('falls back to the older link and sends a digest when the newer link closes', () => {
    const subject = new TestReplica();
    const older = subject.connect('A', { direction: 'in' });
    subject.now = 10;
    const younger = subject.connect('A', { direction: 'in' });
    subject.clear();
    // The neighbour has already closed the newer link, so this write is lost.
    subject.write(['k', 'v']);
    expect(subject.sent('push').length).toBe(1);
    subject.receive(younger, { type: 'goodbye', code: 'DUPLICATE', reason: 'another stays' });
    subject.write(['l', 'w']);
    subject.handle({ kind: 'linkClosed', link: younger, reason: 'duplicate' });
    expect(subject.sent('digest', older)).toHaveLength(1);
    subject.write(['m', 'x']);
    expect(subject.sent('push', older)).toHaveLength(2);
    expect(subject.logEvents).not.toContain('disconnected');
  });

  test('requests an interrupted delta again on the remaining link', () => {
    const subject = new TestReplica();
    const older = subject.connect('A', { direction: 'in' });
    subject.receive(older, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-3')]] });
    subject.now = 10;
    const younger = subject.connect('A', { direction: 'in', hello: { buckets: [buildDigest('a:1-3')] } });
    subject.receive(younger, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-3')]] });
    subject.advance(100);
    expect(subject.sent('deltaRequest')).toHaveLength(1);
    subject.handle({ kind: 'linkClosed', link: younger, reason: 'broken' });
    subject.advance(100);
    expect(subject.sent('deltaRequest', older)).toHaveLength(1);
  });
});

describe('the link limit', () => {
  test('refuses a new peer at the limit, but accepts a second link to a neighbour', () => {
    const subject = new TestReplica({ links: 2 });
    subject.connect('A');
    subject.connect('B');
    const third = subject.connect('C');
    expect(takeGoodbyeCodes(subject, third)).toEqual(['OVERLOADED']);
    subject.connect('B', { hello: { session: id('n') as PeerSessionId } });
    expect(listNeighbours(subject).sort()).toEqual(['A', 'B']);
  });

  test('also limits dials, without busy-looping', () => {
    const subject = new TestReplica({ links: 2 });
    subject.connect('X');
    for (const url of [A, B, 'http://c:1', 'http://d:1']) {
      subject.handle({ kind: 'addPeer', request: 1, url });
    }
    subject.advance(0, 10);
    expect(subject.dials).toHaveLength(1);
    subject.advance(4_000, 50);
    subject.handle({ kind: 'dialFailed', url: subject.dials[0] ?? '', reason: 'refused' });
    subject.advance(0, 10);
    expect(new Set(subject.dials).size).toBe(2);
  });

  test('limits the links that have not completed the handshake', () => {
    const subject = new TestReplica({ links: 2 });
    const links = Array.from({ length: 20 }, () => subject.open());
    expect(subject.closes).toEqual(links.slice(4));
  });
});

describe('dialling', () => {
  test('dials a configured address until it connects, and again when the link is lost', () => {
    const subject = new TestReplica({ peers: [A] });
    subject.handle({ kind: 'wake' });
    subject.handle({ kind: 'dialFailed', url: A, reason: 'refused' });
    subject.advance(400);
    expect(subject.dials).toEqual([A, A]);
    const link = subject.connect('A', { direction: 'out', url: A });
    for (let i = 0; i < 10; i++) {
      subject.advance(4_000);
      subject.receive(link, { type: 'same', round: 0 });
    }
    expect(subject.dials).toHaveLength(2);
    subject.handle({ kind: 'linkClosed', link, reason: 'broken' });
    subject.advance(400);
    expect(subject.dials).toHaveLength(3);
  });

  test('backs off for a long time from a peer that refuses the link', () => {
    const subject = new TestReplica({ peers: [A] });
    subject.handle({ kind: 'wake' });
    for (let i = 1; i <= 5; i++) {
      expect(subject.dials).toHaveLength(i);
      const link = subject.connect('A', { direction: 'out', url: A });
      subject.receive(link, { type: 'goodbye', code: 'PEER_REFUSED', reason: 'removed' });
      subject.handle({ kind: 'linkClosed', link, reason: 'refused' });
      subject.advance(MIN_LONG_BACKOFF_MS - 1);
      expect(subject.dials).toHaveLength(i);
      subject.advance(5_000 - MIN_LONG_BACKOFF_MS + 1);
    }
  });

  test('does not dial a peer that is already connected inbound', () => {
    const subject = new TestReplica();
    subject.connect('A', { hello: { url: A } });
    subject.advance(1_000);
    expect(subject.dials).toEqual([]);
    expect(subject.replica.core.addresses.get(A)?.record).toMatchObject({
      id: peerId('A'),
      source: 'gossip',
    });
  });
});

describe('address gossip', () => {
  const buildPeers = (...letters: string[]) =>
    ({
      type: 'peers',
      addresses: letters.map((initial) => ({
        url: `http://${initial.toLowerCase()}:1`,
        id: peerId(initial),
        name: initial,
      })),
    }) as const;

  test('sends the known addresses to a new peer, and its address to the neighbours', () => {
    const subject = new TestReplica();
    const a = subject.connect('A', { hello: { url: A } });
    const b = subject.connect('B', { hello: { url: B } });
    expect(subject.sent('peers', b)).toEqual([buildPeers('A')]);
    subject.advance(50);
    expect(subject.sent('peers', a)).toEqual([buildPeers('B')]);
  });

  test('relays a gossiped address once, after a dial has verified it', () => {
    const subject = new TestReplica({ addresses: 64, links: 64 });
    const a = subject.connect('A');
    const b = subject.connect('B');
    subject.clear();
    subject.receive(a, buildPeers('C', 'D'));
    subject.receive(b, buildPeers('C', 'D'));
    expect(subject.sent('peers')).toEqual([]);
    for (let i = 0; i < 2; i++) {
      const c = subject.connect('C', { direction: 'out', url: 'http://c:1', hello: { url: 'http://c:1' } });
      subject.advance(50);
      const expected = i === 0 ? [buildPeers('C')] : [];
      for (const link of [a, b]) expect(subject.sent('peers', link)).toEqual(expected);
      subject.handle({ kind: 'linkClosed', link: c, reason: 'broken' });
    }
    // According to gossip, this address belongs to a different peer, but the dial reaches peer E.
    subject.connect('E', { direction: 'out', url: 'http://d:1' });
    subject.advance(50);
    expect(subject.sent('peers', a)).toEqual([
      { type: 'peers', addresses: [{ url: 'http://d:1', id: peerId('E'), name: 'E' }] },
    ]);
  });

  test.each([
    ['10.0.0.7 port 4000', 0],
    ['::ffff:10.0.0.7 port 4000', 0],
    ['127.0.0.1 port 4000', 2],
    ['::1 port 4000', 2],
  ])('when gossip comes from %s, accepts %i loopback addresses', (remote, count) => {
    const subject = new TestReplica();
    const link = subject.connect('A', { remote, hello: { url: 'http://127.0.0.1:3001' } });
    const addresses = [{ url: 'http://localhost:3002', id: peerId('B'), name: 'B' }];
    subject.receive(link, { type: 'peers', addresses });
    expect([...subject.replica.core.addresses.active()]).toHaveLength(count);
  });

  test('ignores invalid addresses and addresses with the local peer id', () => {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const wrong = ['http://c', 'c:1', 'HTTP://C:1', 'http://c:1/path', 'javascript:1', ''];
    subject.receive(a, {
      type: 'peers',
      addresses: wrong.map((url) => ({ url, id: peerId('C'), name: '' })),
    });
    subject.receive(a, { type: 'peers', addresses: [{ url: 'http://c:1', id: peerId('M'), name: 'us' }] });
    expect([...subject.replica.core.addresses.active()]).toEqual([]);
  });

  test('dials its own address once when gossip assigns it to another peer', () => {
    const subject = new TestReplica();
    const a = subject.connect('A');
    subject.receive(a, {
      type: 'peers',
      addresses: [{ url: 'http://subject:1', id: peerId('C'), name: '' }],
    });
    subject.advance(0);
    expect(subject.dials).toEqual(['http://subject:1']);
    const { session } = subject.replica.core.self;
    subject.connect('M', { direction: 'out', url: 'http://subject:1', hello: { session } });
    subject.advance(100_000);
    expect(subject.dials).toHaveLength(1);
  });

  test('neither sends nor accepts addresses when discovery is off', () => {
    const subject = new TestReplica({ discovery: false });
    const a = subject.connect('A', { hello: { url: A } });
    subject.connect('B', { hello: { url: B } });
    subject.receive(a, buildPeers('C'));
    expect(subject.sent('peers')).toEqual([]);
    expect([...subject.replica.core.addresses.active()]).toEqual([]);
  });
});
