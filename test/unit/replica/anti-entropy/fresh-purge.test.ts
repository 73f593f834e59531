import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import type { UnsealedEntry } from '../../../../src/model/entry.ts';
import { answer, BUCKET, chunk, op, TestReplica, vector } from '../builders.ts';
import { TestStore } from '../store.ts';
import { member, receiveMembers } from '../membership/builders.ts';

/** The current holders have collected the tombstone `a:3` of `DELETED`. An outdated holder has only `a:1`. */
const DELETED = op('a', 1, 1, 'deleted');
const KEPT = op('a', 2, 2, 'kept');
const CURRENT = 'a:1-3';

/** Advertises a vector, and returns the number of the delta request that follows. */
function offer(subject: TestReplica, link: LinkId, covered: string): number {
  subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
  subject.advance(100);
  const request = subject.sent('deltaRequest', link).at(-1);
  if (!request) throw new Error('no delta was requested');
  return request.request;
}

function serveDelta(subject: TestReplica, link: LinkId, covered: string, entry: UnsealedEntry): void {
  const request = offer(subject, link, covered);
  subject.receive(link, chunk({ request, entries: [entry], claims: vector(covered), last: true }));
}

/** Answers a repair as a current holder. Every block differs, and every listed entry is gone. */
function serveRepair(subject: TestReplica, link: LinkId): void {
  const start = { vector: vector(CURRENT), gcWatermark: vector(CURRENT) };
  for (;;) {
    subject.advance(1);
    const [query] = [...subject.sent('compare', link), ...subject.sent('listing', link)];
    if (!query) return;
    const { request, n } = query;
    if (query.type === 'listing') {
      subject.receive(link, answer({ request, n, drop: [0] }));
    } else {
      const blocks = query.blocks.map((_, i) => i);
      subject.receive(link, { type: 'differ', request, n, blocks, start: n === 0 ? start : null });
    }
  }
}

/** Returns an empty peer that has adopted the watermark, and has then lost its link to the responder. */
function adoptWatermark(): TestReplica {
  const subject = new TestReplica();
  const link = subject.connect('A');
  const request = offer(subject, link, CURRENT);
  subject.receive(link, { type: 'repairRequired', request });
  serveRepair(subject, link);
  subject.receive(link, { type: 'goodbye', code: 'LEAVING', reason: 'leaving' });
  subject.clear();
  return subject;
}

function pullOutdated(subject: TestReplica): TestReplica {
  serveDelta(subject, subject.connect('B'), 'a:1-1', DELETED);
  return subject;
}

function receivePush(subject: TestReplica): TestReplica {
  subject.receiveWrites(subject.connect('B'), DELETED);
  return subject;
}

const restart = ({ storage }: TestReplica): TestReplica =>
  new TestReplica({}, new TestStore(undefined, storage));

describe('a peer that has adopted a GC watermark', () => {
  test('needs no second repair to pull from another current holder', () => {
    const subject = adoptWatermark();
    serveDelta(subject, subject.connect('C'), CURRENT, KEPT);
    expect(subject.covered).toBe(CURRENT);
  });

  test('takes only new writes from an outdated neighbour while a member covers the watermark', () => {
    const subject = adoptWatermark();
    const link = subject.connect('B');
    receiveMembers(subject, link, member('C', 1, CURRENT));
    subject.receiveWrites(link, DELETED, op('b', 1, 9, 'new'));
    expect(subject.data).toEqual({ new: 'new' });
  });

  test.each([
    ['a delta', pullOutdated],
    ['a push', receivePush],
    ['a delta, also after a restart,', (subject: TestReplica) => restart(pullOutdated(subject))],
  ])('purges a deleted value from %s before it covers the tombstone', (_, receiveDeleted) => {
    const subject = receiveDeleted(adoptWatermark());
    const link = subject.connect('C');
    serveDelta(subject, link, CURRENT, KEPT);
    expect(subject.covered).toBe('a:1-1');
    serveRepair(subject, link);
    serveDelta(subject, link, CURRENT, KEPT);
    expect(subject.covered).toBe(CURRENT);
    expect(subject.data).toEqual({ kept: 'kept' });
  });
});
