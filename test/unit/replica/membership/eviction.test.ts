import { describe, expect, test } from '@jest/globals';
import { createStamp, stampMillis } from '../../../../src/model/timestamp.ts';
import type { MemberRecord } from '../../../../src/protocol/member-records.ts';
import { createTrustStore } from '../../../simulation/security/handshake.ts';
import { EPOCH, peerId, TestReplica } from '../builders.ts';
import { evicted, formatMembers, member, receiveMembers } from './builders.ts';

// `formatMembers` prints `name@seconds` for an announcement, with `!` if the member is evicted.

const HOUR = 3_600_000;
const upTo = (at: number): Partial<MemberRecord> => ({ evictedUpTo: createStamp(EPOCH + at) });
const ownNumber = (subject: TestReplica): number => {
  const own = subject.replica.members.own as MemberRecord;
  return stampMillis(own.number) - EPOCH;
};

describe('eviction of a silent member', () => {
  test("the member announces a number above its eviction stamp, even if the evicting peer's clock is ahead", () => {
    const subject = new TestReplica({ durable: true, pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    subject.advance(1);
    const own = subject.replica.members.own as MemberRecord;
    receiveMembers(subject, link, { ...own, ...upTo(50_000) });
    expect(formatMembers(subject)).toBe('subject@0!');
    subject.advance(5000);
    expect(formatMembers(subject)).toBe('subject@50');
    subject.write(['k', 'v']);
    subject.advance(5000);
    expect(formatMembers(subject)).toBe('subject@50');
    expect(ownNumber(subject)).toBe(50_000);
  });

  test('ignores an eviction mark from the far future', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    receiveMembers(subject, link, member('B', 5), { ...member('C', 5), ...upTo(HOUR) });
    expect(formatMembers(subject)).toBe('B@0');
    receiveMembers(subject, link, { ...member('B', 5), ...upTo(HOUR) });
    expect(formatMembers(subject)).toBe('B@0');
    expect(subject.logEvents).toContain('member-refused');
  });
});

test('readmits an evicted member that has a later announcement', () => {
  const subject = new TestReplica({ evictAfterMs: 80_000, pingTimeoutMs: 1e9 });
  const link = subject.connect('A');
  receiveMembers(subject, link, member('B', 5000));
  subject.advance(90_000);
  expect(subject.replica.members.get(peerId('B'))).toEqual(evicted(member('B', 5000)));
  receiveMembers(subject, link, member('B', 60_000));
  expect(formatMembers(subject)).toBe('B@60');
});

test('the eviction of a key evicts its peer without a ban', () => {
  const trustStore = createTrustStore('subject');
  const other = createTrustStore('B');
  trustStore.declare({ kind: 'admit', subject: other.self, name: 'B' });
  other.declare({ kind: 'peer', subject: peerId('B') });
  for (const { json } of other.records) trustStore.add(json);
  const subject = new TestReplica({ trustStore });
  receiveMembers(subject, subject.connect('A'), member('B', 5));
  expect(formatMembers(subject)).toBe('B@0');
  trustStore.declare(trustStore.state.buildEviction(other.self));
  subject.handle({ kind: 'wake' });
  expect(formatMembers(subject)).toBe('B@0!');
});
