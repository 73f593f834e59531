import { describe, expect, jest, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import type { PeerState, PeerSync } from '../../../../src/contract/schemas/status.ts';
import type { Link } from '../../../../src/protocol/link-state.ts';
import { createOmittedVector } from '../../../../src/protocol/member-records.ts';
import { listPeerLags } from '../../../../src/runtime/inspection/replication-lag.ts';
import { buildBucketStatuses } from '../../../../src/runtime/inspection/bucket-status.ts';
import { listPeers, describeOverlay } from '../../../../src/runtime/inspection/peer-list.ts';
import { NEW_LINK_MS } from '../../../../src/replica/overlay/link-eviction-policy.ts';
import { activeLinks } from '../../../../src/replica/core/replica-core.ts';
import { BUCKET, buildDigest, EPOCH, op, peerId, push, TestReplica, vector } from '../../replica/builders.ts';
import { member, receiveMembers } from '../../replica/membership/builders.ts';

/**
 * Returns whether the peer considers itself in sync, and how many writes it believes each neighbour lacks.
 */
function getSyncState({ replica }: TestReplica): { inSync: boolean | undefined; lacking: number[] } {
  const { core } = replica;
  const links = activeLinks(core);
  const hasStopped = false;
  const statuses = buildBucketStatuses(replica, { links, hasStopped, unreachable: [] }, core.view);
  const lacking = listPeerLags(core, links, replica).map(({ ahead }) => ahead);
  return { inSync: statuses[BUCKET]?.inSync, lacking };
}

test('assumes that a neighbour that was in sync receives new writes, until a comparison shows otherwise', () => {
  const subject = new TestReplica();
  const equal = { hello: { buckets: [buildDigest('')] } };
  const a = subject.connect('A', { ...equal, url: 'http://a:1' });
  const b = subject.connect('B', { ...equal, url: 'http://b:1' });
  subject.receiveWrites(a, op('a', 1, 1, 'x'));
  subject.receive(b, { type: 'prune', writerIds: [op('a', 1, 1, 'x').writerId] });
  subject.receive(a, push(op('a', 2, 2, 'y')));
  expect(getSyncState(subject)).toEqual({ inSync: true, lacking: [0, 0] });
  subject.receive(b, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] });
  expect(getSyncState(subject)).toEqual({ inSync: false, lacking: [0, 1] });
  subject.receive(b, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-2')]] });
  expect(getSyncState(subject)).toEqual({ inSync: true, lacking: [0, 0] });
});

/** A replica in partial view mode. Its active view is small, and its neighbours have many links. */
class PartialViewReplica extends TestReplica {
  readonly x = this.connect('X', { hello: { url: 'http://x:1' } });

  constructor() {
    super({ fullMeshMaxPeers: 2, activeViewSize: 2, links: 16 });
    for (const letter of ['A', 'B', 'C']) {
      this.connect(letter, { hello: { url: `http://${letter}:1`, partialViewPeers: 8 } });
    }
    // Wait until the links are no longer new. Only then does the replica count them when it decides whether
    // to switch to a partial view.
    this.advance(NEW_LINK_MS + 1);
    receiveMembers(this, this.x, member('X', 0, '', { url: 'http://x:1' }));
    expect(this.replica.core.isPartialView).toBe(true);
  }

  getState(letter: string): PeerState | undefined {
    const { core } = this.replica;
    const peers = listPeers(core, activeLinks(core), this.replica);
    return peers.find(({ id }) => id === peerId(letter))?.state;
  }

  /** Fails all pending dials. */
  failDials(): void {
    for (const url of this.dials.splice(0)) this.handle({ kind: 'dialFailed', url, reason: 'refused' });
  }
}

test('in a partial view, a killed member is suspect until it is declared down, even if its address is forgotten', () => {
  const peer = new PartialViewReplica();
  expect(peer.getState('X')).toBe('connected');
  peer.handle({ kind: 'linkClosed', link: peer.x, reason: 'broken' });
  const seen = new Set<string | undefined>();
  let isForgotten = false;
  while (!peer.replica.liveness.isDown(peerId('X'))) {
    seen.add(peer.getState('X'));
    peer.advance(100);
    peer.failDials();
    for (const { id } of activeLinks(peer.replica.core)) peer.receive(id, { type: 'same', round: 1 });
    isForgotten ||= peer.replica.core.addresses.get('http://x:1') === undefined;
  }
  expect(isForgotten).toBe(true);
  expect([...seen]).toEqual(['suspect']);
  expect(peer.getState('X')).toBe('down');
});

/**
 * A replica with one neighbour, A. The last comparison found both peers in sync, and neighbour A announced
 * its vector at time 1 s. The time is now 10 s.
 */
class Pair extends TestReplica {
  readonly a: LinkId;

  constructor() {
    super();
    this.a = this.connect('A', { hello: { buckets: [buildDigest('')], url: 'http://a:1' } });
    receiveMembers(this, this.a, member('A', 1_000));
    this.#keepUpUntil(10_000);
  }

  #keepUpUntil(until: number): void {
    while (this.now < until) {
      this.advance(100);
      for (const { id } of this.sent('ping', this.a)) {
        this.receive(this.a, { type: 'pong', id, clock: EPOCH + this.now });
      }
    }
  }

  writeSome(count: number): void {
    for (let i = 0; i < count; i++) this.write([`${this.now} ${i}`, 'x']);
  }

  closeLink(): void {
    this.handle({ kind: 'linkClosed', link: this.a, reason: 'broken' });
  }

  get lag(): object {
    const { core } = this.replica;
    const peers = listPeerLags(core, activeLinks(core), this.replica);
    const { ahead, unconfirmed, asOf } = peers.find(({ name }) => name === 'A') as PeerSync;
    return { ahead, unconfirmed, asOf };
  }
}

describe('the lag of a peer without a link', () => {
  test('is based on its state when the link closed', () => {
    const pair = new Pair();
    pair.writeSome(3);
    expect(pair.lag).toEqual({ ahead: 0 });
    pair.receive(pair.a, { type: 'goodbye', code: 'LEAVING', reason: 'bye' });
    pair.closeLink();
    const asOf = { at: EPOCH + 10_000, by: 'link' };
    expect(pair.lag).toEqual({ ahead: 0, asOf });
    pair.advance(3_000);
    pair.writeSome(5);
    expect(pair.lag).toEqual({ ahead: 5, asOf });
  });

  test('is based on its announcement, if that is newer', () => {
    const pair = new Pair();
    pair.closeLink();
    pair.advance(5_000);
    pair.writeSome(2);
    const b = pair.connect('B');
    receiveMembers(pair, b, member('A', 14_000, 'm:1-1'));
    expect(pair.lag).toEqual({ ahead: 1, asOf: { at: EPOCH + 14_000, by: 'announcement' } });
  });

  test('excludes buckets that were never compared', () => {
    const subject = new TestReplica();
    const a = subject.connect('A', { hello: { url: 'http://a:1', buckets: [] } });
    subject.handle({ kind: 'linkClosed', link: a, reason: 'broken' });
    subject.write(['k', 'v']);
    const { core } = subject.replica;
    expect(listPeerLags(core, [], subject.replica)).toMatchObject([{ name: 'A', ahead: 0 }]);
  });
});

describe('the placeholder of an omitted vector', () => {
  function announceOmitted(): Pair {
    const pair = new Pair();
    pair.closeLink();
    pair.advance(5_000);
    const record = member('A', 14_000, '', { vectors: [[BUCKET, createOmittedVector()]] });
    receiveMembers(pair, pair.connect('B'), record);
    return pair;
  }

  test('does not count as lag', () => {
    const { replica } = announceOmitted();
    const lag = listPeerLags(replica.core, [], replica).find(({ name }) => name === 'A');
    expect(lag).toMatchObject({ behind: 0, asOf: { by: 'announcement' } });
  });
});

test('reports writes as unconfirmed if they were made after a silent neighbour last responded', () => {
  const pair = new Pair();
  const isInSync = (): boolean | undefined => getSyncState(pair).inSync;
  pair.writeSome(5);
  expect(isInSync()).toBe(true);
  expect(pair.lag).toEqual({ ahead: 0 });
  pair.advance(8_000);
  expect(isInSync()).toBe(false);
  expect(pair.lag).toEqual({ ahead: 0, unconfirmed: 5 });
  pair.writeSome(1);
  pair.closeLink();
  expect(pair.lag).toMatchObject({ ahead: 0, unconfirmed: 6, asOf: { by: 'link' } });
});

test('the timeout of a link that a newer one has replaced is no warning', () => {
  const subject = new TestReplica();
  const old = subject.connect('A');
  subject.advance(1_000);
  const current = subject.connect('A');
  while (!subject.closes.includes(old) && subject.now < 60_000) {
    for (const { id } of subject.sent('ping', current)) {
      subject.receive(current, { type: 'pong', id, clock: EPOCH + subject.now });
    }
    subject.advance(100);
  }
  expect(subject.closes).toEqual([old]);
  expect(subject.logMessages.join()).not.toContain('stopped responding');
});

describe('describeOverlay', () => {
  const getOverlay = ({ replica }: TestReplica): ReturnType<typeof describeOverlay> =>
    describeOverlay(replica.core, activeLinks(replica.core), replica);

  test('lists unreached seeds, unless a linked peer advertises that address', () => {
    const subject = new TestReplica({ peers: ['http://a:1', 'http://b:1'] });
    subject.advance(0);
    expect(getOverlay(subject)).toEqual({
      unreachedSeeds: [
        { url: 'http://a:1', state: 'connecting' },
        { url: 'http://b:1', state: 'connecting' },
      ],
    });
    for (let i = 0; i < 40; i++) {
      for (const url of subject.dials.splice(0)) {
        subject.handle({ kind: 'dialFailed', url, reason: 'refused' });
      }
      subject.advance(1_000);
    }
    subject.connect('B', { hello: { url: 'http://b:1' } });
    expect(getOverlay(subject)).toEqual({ unreachedSeeds: [{ url: 'http://a:1', state: 'down' }] });
  });

  test('reports the size of the active view in partial view mode', () => {
    expect(getOverlay(new PartialViewReplica())).toEqual({ activeView: { min: 2, max: 2 } });
  });
});

test('lists a dead seed by id and name, even if this peer never dialled it successfully', () => {
  const url = 'http://x:1';
  const subject = new TestReplica({ peers: [url] });
  const link = subject.connect('X', { hello: { url } });
  receiveMembers(subject, link, member('X', 0, '', { url }));
  subject.handle({ kind: 'linkClosed', link, reason: 'broken' });
  const { core } = subject.replica;
  expect(core.addresses.get(url)?.record.id).toBeUndefined();
  expect(listPeers(core, activeLinks(core), subject.replica)).toMatchObject([
    { url, id: peerId('X'), name: 'X' },
  ]);
});

test('reports no lag for a live member without a link, whose announcement is outdated', () => {
  const peer = new PartialViewReplica();
  receiveMembers(peer, peer.x, member('Y', 0, '', { url: 'http://y:1' }));
  peer.write(['k', 'v']);
  const { core } = peer.replica;
  const row = listPeerLags(core, activeLinks(core), peer.replica).find(({ id }) => id === peerId('Y'));
  expect(row).toMatchObject({ state: 'alive', ahead: 0, buckets: {} });
  expect(row?.asOf).toBeUndefined();
});

test('ignores the outdated vector of an on-demand link when it decides whether a bucket is in sync', () => {
  const peer = new PartialViewReplica();
  const { core } = peer.replica;
  const link = core.links.get(peer.x) as Link;
  peer.write(['k', 'v']);
  peer.receive(peer.x, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('')]] });
  const isInSync = () =>
    buildBucketStatuses(peer.replica, { links: [link], hasStopped: false, unreachable: [] }, core.view)[
      BUCKET
    ]?.inSync;
  expect(isInSync()).toBe(false);
  link.isOnDemand = true;
  expect(isInSync()).toBe(true);
});

test('in a partial view, old dial failures do not mark a live seed as down', () => {
  const peer = new PartialViewReplica();
  const { core } = peer.replica;
  const url = 'http://y:1';
  receiveMembers(peer, peer.x, member('Y', 0, '', { url }));
  const seed = {
    record: { url, id: peerId('Y'), source: 'config' },
    failures: 3,
    lastFailure: { reason: 'refused' },
  };
  jest.spyOn(core.addresses, 'active').mockReturnValue([seed] as never);
  const row = listPeers(core, [], peer.replica).find(({ id }) => id === peerId('Y'));
  expect(row?.state).toBe('alive');
  expect(row?.failure).toBeUndefined();
});
