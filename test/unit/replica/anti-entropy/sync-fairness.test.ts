import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import type { Chunk } from '../../../../src/protocol/messages.ts';
import { openLink } from '../../../../src/protocol/link-state.ts';
import { PeerBackoff } from '../../../../src/replica/sync/sync-fairness.ts';
import { BUCKET, chunk, EPOCH, buildHello, op, TestReplica, vector, type Overrides } from '../builders.ts';

const vectors = (text: string) =>
  ({ type: 'vectors', reply: false, buckets: [[BUCKET, vector(text)]] }) as const;
/** A value that takes about ten seconds to transfer over a 64 kbit/s link. */
const LARGE = 'v'.repeat(60_000);

/**
 * A replica that pulls a delta from neighbour A, which advertises the most writes. Neighbour G has one more
 * write that the replica lacks.
 */
class Fixture extends TestReplica {
  readonly a = this.connect('A');
  readonly g = this.connect('G');
  #n = 0;
  /** The id of the last delta request sent to neighbour A. */
  lastRequest = 0;

  begin(): this {
    this.receive(this.a, vectors('z:1-900000'));
    this.receive(this.g, vectors('b:1-1'));
    this.advance(200);
    this.lastRequest = this.expectDeltaRequest(this.a);
    return this;
  }

  /** Returns the id of the single delta request sent on a link since the last call. */
  expectDeltaRequest(link: LinkId): number {
    const requests = this.sent('deltaRequest', link);
    expect(requests).toHaveLength(1);
    return requests[0]?.request ?? 0;
  }

  /** Delivers a chunk from neighbour A every ten seconds, and keeps both links alive. */
  receiveChunks(seconds: number, change: (n: number) => Overrides<Chunk>): void {
    for (let s = 0; s < seconds; s += 10) {
      const n = this.#n++;
      this.receive(this.a, chunk({ request: this.lastRequest, n, ...change(n + 1) }));
      this.keepAlive(10);
    }
  }

  keepAlive(seconds: number): void {
    for (let s = 0; s < seconds; s += 5) {
      for (const link of [this.a, this.g]) this.receive(link, { type: 'pong', id: 0, clock: EPOCH });
      this.advance(5_000);
    }
  }
}

const claimsOnly = (n: number): Overrides<Chunk> => ({ claims: vector(`z:${n}-${n}`) });
const entries = (n: number): Overrides<Chunk> => ({ entries: [op('z', n, n, `k${n}`, LARGE)] });

describe('a slow delta', () => {
  test('yields to another neighbour if its chunks contain claims but no writes', () => {
    const fixture = new Fixture().begin();
    fixture.receiveChunks(30, claimsOnly);
    fixture.expectDeltaRequest(fixture.g);
    expect(fixture.sent('cancel', fixture.a)).toMatchObject([{ reason: 'other sources are waiting' }]);
    expect(fixture.logEvents).toContain('slow-peer');
  });

  test('may keep sending chunks without writes until another neighbour has writes that this peer lacks', () => {
    const fixture = new Fixture().begin();
    fixture.receive(fixture.g, vectors(''));
    fixture.receiveChunks(60, claimsOnly);
    expect(fixture.sent('deltaRequest')).toEqual([]);
    fixture.receive(fixture.g, vectors('b:1-1'));
    fixture.advance(5_000);
    fixture.expectDeltaRequest(fixture.g);
  });

  test('gets a time slice on a 64 kbit/s link, yields to others, and then resumes', () => {
    const fixture = new Fixture().begin();
    fixture.receiveChunks(110, entries);
    expect(fixture.sent('deltaRequest')).toEqual([]);
    fixture.receiveChunks(20, entries);
    const request = fixture.expectDeltaRequest(fixture.g);
    fixture.receive(
      fixture.g,
      chunk({ request, entries: [op('b', 1, 1, 'b')], claims: vector('b:1-1'), last: true }),
    );
    fixture.advance(100);
    const [next] = fixture.sent('deltaRequest', fixture.a);
    const receivedBeforeYield = op('z', 11, 0, '');
    expect(next?.vector.covers(receivedBeforeYield)).toBe(true);
  });
});

test('a slow repair session also yields to another neighbour', () => {
  const fixture = new Fixture();
  fixture.receiveWrites(fixture.g, op('x', 1, 1, 'k'));
  fixture.begin();
  fixture.receive(fixture.a, { type: 'repairRequired', request: fixture.lastRequest });
  for (let i = 0; i < 3; i++) {
    fixture.advance(0);
    for (const { request, n, blocks } of fixture.sent('compare', fixture.a)) {
      const start = n === 0 ? { vector: vector('z:1-900000'), gcWatermark: vector('') } : null;
      fixture.receive(fixture.a, { type: 'differ', request, n, blocks: [...blocks.keys()], start });
    }
    fixture.keepAlive(10);
  }
  fixture.expectDeltaRequest(fixture.g);
  expect(fixture.logEvents).toContain('slow-peer');
});

describe('backing off from a neighbour', () => {
  test('prefers another neighbour when the first re-advertises writes that it did not deliver', () => {
    const fixture = new Fixture().begin();
    fixture.receive(fixture.a, chunk({ request: fixture.lastRequest, last: true }), vectors('z:1-900000'));
    fixture.advance(0);
    fixture.expectDeltaRequest(fixture.g);
  });

  test('prefers another neighbour when the first requires a repair', () => {
    const fixture = new Fixture().begin();
    fixture.receive(fixture.a, { type: 'repairRequired', request: fixture.lastRequest });
    fixture.advance(0);
    const [asked] = fixture.sent('compare', fixture.a);
    const start = { vector: vector('z:1-900000'), gcWatermark: vector('') };
    fixture.receive(fixture.a, { type: 'differ', request: asked?.request ?? 0, n: 0, blocks: [], start });
    fixture.advance(0);
    fixture.expectDeltaRequest(fixture.g);
  });

  test('doubles the backoff up to a limit, and eventually resets it', () => {
    const backoff = new PeerBackoff();
    const link = openLink(1 as LinkId, 'in', 'remote', undefined, 0);
    link.hello = buildHello('A');
    const minutes: number[] = [];
    for (let i = 0; i < 7; i++) {
      backoff.add(link, 0);
      let minute = 0;
      while (backoff.rank(link, minute * 60_000) > 0) minute++;
      minutes.push(minute);
    }
    expect(minutes).toEqual([1, 2, 4, 8, 16, 16, 16]);
    expect(backoff.rank(link, 0)).toBe(7);
    backoff.add(link, 5_000_000);
    expect(backoff.rank(link, 5_000_000)).toBe(1);
  });

  test('remembers only the most recent peers', () => {
    const backoff = new PeerBackoff();
    const link = openLink(1 as LinkId, 'in', 'remote', undefined, 0);
    const setPeer = (i: number): void => {
      link.hello = { ...buildHello('A'), peer: `peer ${i}` as ReturnType<typeof buildHello>['peer'] };
    };
    const rememberedPeers = 1024;
    for (let i = 0; i <= rememberedPeers; i++) {
      setPeer(i);
      backoff.add(link, 0);
    }
    expect(backoff.rank(link, 0)).toBe(1);
    setPeer(0);
    expect(backoff.rank(link, 0)).toBe(0);
  });
});
