import { describe, expect, test } from '@jest/globals';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { LinkId, PeerId } from '../../../../src/model/base/ids.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { openLink } from '../../../../src/protocol/link-state.ts';
import type { MemberRecord } from '../../../../src/protocol/member-records.ts';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import { MAX_KEPT_MEMBERS } from '../../../../src/replica/membership/member-table.ts';
import { Turn } from '../../../../src/replica/core/turn.ts';
import {
  BUCKET,
  EPOCH,
  buildHello,
  id,
  writerId,
  peerId,
  formatVector,
  TestReplica,
  vector,
} from '../builders.ts';
import { evicted, formatMembers, member, receiveMembers } from './builders.ts';
import { TestStore } from '../store.ts';
import { MAX_REMOTE_INTERVALS } from '../../../../src/protocol/limits.ts';

// `formatMembers` prints `name@seconds` for an announcement, with `!` if the member is evicted.

/** Builds the record of a fake member. */
const buildFakeMember = (n: number, at: number): MemberRecord => ({
  ...member('X', at),
  peer: `${n}`.padStart(21, 'x') as PeerId,
  name: `made up ${n}`,
});

/** Builds a record that fills a sixteenth of the table. */
const largest = (letter: string): MemberRecord => {
  // Every odd sequence number is an interval of its own.
  const gaps = Array.from({ length: 2 ** 16 }, (_, i) => [2 * i + 1, 2 * i + 1]).flat();
  const sparse = new VersionVector([[writerId('a'), gaps]]);
  return member(letter, 5, '', {
    vectors: [
      [BUCKET, sparse],
      ['other' as typeof BUCKET, sparse],
    ],
  });
};

const reopened = (storage: TestStore): TestStore => new TestStore(undefined, storage);

function fillTable(
  subject: TestReplica,
  at: (n: number) => number,
  change = (record: MemberRecord) => record,
): void {
  const link = subject.connect('H');
  const list = Array.from({ length: MAX_KEPT_MEMBERS }, (_, n) => buildFakeMember(n, at(n))).map(change);
  receiveMembers(subject, link, ...list);
}

const tryEvict = (subject: TestReplica, target: string): string | undefined => {
  const [reply] = subject.handle({ kind: 'evict', request: 1, target }).replies;
  return reply?.outcome instanceof RumeurError ? reply.outcome.code : undefined;
};

describe('MemberTable', () => {
  test('replaces a record with a later announcement, and ignores an earlier one', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    receiveMembers(subject, link, member('B', 5, 'a:1-3'));
    receiveMembers(subject, link, member('B', 4, 'a:1-9'));
    expect(subject.replica.members.get(peerId('B'))?.number).toBe(member('B', 5).number);
    const before = subject.replica.members.version;
    receiveMembers(subject, link, member('B', 5, 'a:1-3'));
    expect(subject.replica.members.version).toBe(before);
    receiveMembers(subject, link, member('B', 6, 'a:1-2'));
    const record = subject.replica.members.get(peerId('B'));
    const announced = new Map(record?.vectors).get(BUCKET);
    expect(formatVector(announced ?? vector(''))).toBe('a:1-2');
  });

  test('persists records in the store', () => {
    const storage = new TestStore();
    const subject = new TestReplica({}, storage);
    receiveMembers(subject, subject.connect('A'), member('B', 5000, 'a:1-3'), evicted(member('C', 7000)));
    const next = new TestReplica({}, reopened(storage));
    expect(formatMembers(next)).toBe('B@5 C@7!');
    expect(next.replica.members.hash()).toEqual(subject.replica.members.hash());
  });

  test('rejects and logs an announcement from the future', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    receiveMembers(subject, link, member('B', 60_001, 'a:1-3'));
    receiveMembers(subject, link, member('B', 60_002, 'a:1-3'), member('C', 59_000));
    expect(formatMembers(subject)).toBe('C@59');
    expect(subject.logEvents.filter((event) => event === 'member-refused')).toHaveLength(2);
  });

  test('replaces a record that it accepted while the local clock was ahead', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.skew = 3_600_000;
    receiveMembers(subject, link, member('B', 3_600_000));
    subject.skew = 0;
    receiveMembers(subject, link, member('B', 1000));
    expect(formatMembers(subject)).toBe('B@1');
  });

  test('rejects a record with too many intervals', () => {
    const subject = new TestReplica();
    const gaps = Array.from({ length: MAX_REMOTE_INTERVALS + 1 }, (_, i) => [2 * i + 1, 2 * i + 1]).flat();
    const huge = new VersionVector([[writerId('a'), gaps]]);
    receiveMembers(
      subject,
      subject.connect('A'),
      member('B', 5, '', { vectors: [[BUCKET, huge]] }),
      member('C', 6000),
    );
    expect(formatMembers(subject)).toBe('C@6');
  });

  test("limits the total size, and drops the stalest record with vectors to make room for a neighbour's record", () => {
    const { replica, storage } = new TestReplica({ links: 32 });
    const link = openLink(1 as LinkId, 'in', 'remote', undefined, 0);
    link.hello = buildHello('A');
    replica.core.links.set(link.id, link);
    // Merge the records directly, because encoding them as messages would take seconds.
    const turn = new Turn({ mono: 0, wall: EPOCH }, storage, replica.core.counters);
    const merge = (record: MemberRecord): void => replica.members.mergeRecord(turn, link, record);
    merge(member('Z', 9, 'a:1-3'));
    merge(evicted(member('Y', 1, '', { vectors: [] })));
    for (const letter of 'bcdefghijklmnopqrstu') merge(largest(letter));
    expect(replica.members.size).toBe(17);
    merge(largest('A'));
    expect(replica.members.get(peerId('A'))).toBeDefined();
    expect(replica.members.get(peerId('Z'))).toBeDefined();
    expect(replica.members.size).toBe(17);
    expect(turn.finish(0, undefined).persist?.removedMembers).toEqual([peerId('b')]);
  });
});

describe('a full member table', () => {
  test('is limited, keeps existing members, and always leaves room for neighbours and this peer', () => {
    const subject = new TestReplica({ durable: true, links: 8 });
    const friend = subject.connect('F');
    subject.advance(1);
    receiveMembers(subject, friend, member('F', 1000), member('G', 2000));
    fillTable(subject, (n) => 10_000 + n);
    expect(subject.replica.members.size).toBe(MAX_KEPT_MEMBERS);
    expect(subject.replica.members.get(peerId('G'))).toBeDefined();
    expect(subject.replica.members.own).toBeDefined();
    receiveMembers(subject, friend, member('N', 20_000));
    expect(subject.replica.members.get(peerId('N'))).toBeUndefined();
    const newcomer = subject.connect('N');
    receiveMembers(subject, newcomer, member('N', 20_000));
    expect(subject.replica.members.get(peerId('N'))).toBeDefined();
    // To make room, the table drops one member. Of the members that are not neighbours, it picks the one that
    // has been silent the longest.
    expect(subject.replica.members.get(peerId('G'))).toBeUndefined();
    expect(subject.replica.members.get(peerId('F'))).toBeDefined();
    expect(subject.replica.members.size).toBe(MAX_KEPT_MEMBERS);
  });

  test('drops a member that was evicted long ago to admit an active one', () => {
    const subject = new TestReplica({ evictAfterMs: 1000 });
    fillTable(subject, (n) => n - 3000, evicted);
    const link = subject.connect('A');
    // Neither is active: B is evicted, and C has been silent for longer than `evictAfterMs`.
    receiveMembers(subject, link, evicted(member('B', 0)), member('C', -2000));
    expect(subject.replica.members.get(peerId('B'))).toBeUndefined();
    expect(subject.replica.members.get(peerId('C'))).toBeUndefined();
    receiveMembers(subject, link, member('D', 0));
    expect(subject.replica.members.get(peerId('D'))).toBeDefined();
    expect(subject.replica.members.get(buildFakeMember(0, 0).peer)).toBeUndefined();
    expect(subject.replica.members.get(buildFakeMember(1, 0).peer)).toBeDefined();
  });

  test('removes a dropped member from the store', () => {
    const storage = new TestStore();
    const subject = new TestReplica({ links: 8 }, storage);
    fillTable(subject, (n) => 10_000 + n);
    const newcomer = subject.connect('N');
    receiveMembers(subject, newcomer, member('N', 20_000));
    const ids = (): PeerId[] => reopened(storage).initial.members.map(({ peer }) => peer);
    expect(ids()).toHaveLength(MAX_KEPT_MEMBERS);
    expect(ids()).toContain(peerId('N'));
    expect(ids()).not.toContain(buildFakeMember(0, 0).peer);
    receiveMembers(subject, subject.connect('O'), member('O', 20_000));
    expect(ids()).not.toContain(buildFakeMember(1, 0).peer);
  });
});

describe('manual eviction', () => {
  test('bans the peer on all peers until it is added again', () => {
    const subject = new TestReplica({ peers: ['http://b:1'] });
    const a = subject.connect('A');
    const b = subject.connect('B', { direction: 'out', url: 'http://b:1' });
    receiveMembers(subject, b, member('B', 5000));
    subject.clear();
    expect(tryEvict(subject, id('B'))).toBeUndefined();
    expect(formatMembers(subject)).toBe('B@5!');
    expect(subject.sent('goodbye', b)).toMatchObject([{ code: 'EVICTED' }]);
    const [eviction] = subject.sent('members', a);
    receiveMembers(subject, a, member('B', 6000));
    expect(formatMembers(subject)).toBe('B@6!');

    const bystander = new TestReplica();
    const link = bystander.connect('B');
    bystander.receive(bystander.connect('A'), eviction as PeerMessage);
    expect(bystander.sent('goodbye', link)).toMatchObject([{ code: 'EVICTED' }]);
    const whileBanned = bystander.connect('B');
    expect(bystander.sent('goodbye', whileBanned)).toMatchObject([{ code: 'EVICTED' }]);

    subject.handle({ kind: 'linkClosed', link: b, reason: 'refused' });
    subject.handle({ kind: 'addPeer', request: 1, url: 'http://b:1' });
    const again = subject.connect('B', { direction: 'out', url: 'http://b:1' });
    expect(subject.sent('goodbye', again)).toEqual([]);
    expect(formatMembers(subject)).toBe('B@6');
    const [readmission] = subject.sent('members', a);
    bystander.receive(bystander.connect('C'), readmission as PeerMessage);
    const afterReadmission = bystander.connect('B');
    expect(bystander.sent('goodbye', afterReadmission)).toEqual([]);
  });

  test('accepts an address, even of a peer that is not a member', () => {
    const subject = new TestReplica();
    subject.connect('B', { hello: { url: 'http://b:1' } });
    expect(tryEvict(subject, 'http://b:1')).toBeUndefined();
    expect(subject.replica.members.isBanned(peerId('B'))).toBe(true);
  });

  test('rejects an unknown peer and this peer', () => {
    const subject = new TestReplica({ durable: true });
    subject.advance(1);
    expect(tryEvict(subject, id('Z'))).toBe('NOT_FOUND');
    expect(tryEvict(subject, 'http://z:1')).toBe('NOT_FOUND');
    expect(tryEvict(subject, id('M'))).toBe('ARGUMENT_INVALID');
  });

  test('an evicted peer that learns of its eviction announces itself again', () => {
    const subject = new TestReplica({ durable: true });
    const link = subject.connect('A');
    subject.advance(1);
    const own = subject.replica.members.own as MemberRecord;
    receiveMembers(subject, link, evicted(own));
    expect(formatMembers(subject)).toBe('subject@0!');
    subject.advance(5000);
    expect(formatMembers(subject)).toBe('subject@5');
  });
});

describe('automatic eviction', () => {
  const settings = { evictAfterMs: 80_000, pingTimeoutMs: 1e9, antiEntropyMs: [50_000, 50_000] as const };

  test('evicts a member that has not announced itself for evictAfterMs', () => {
    const subject = new TestReplica(settings);
    const link = subject.connect('A');
    receiveMembers(subject, link, member('B', 0), member('C', 30_000));
    subject.advance(79_000);
    expect(formatMembers(subject)).toBe('B@0 C@30');
    subject.advance(12_000);
    expect(formatMembers(subject)).toBe('B@0! C@30');
    subject.advance(30_000);
    expect(formatMembers(subject)).toBe('B@0! C@30!');
  });

  test('never evicts a neighbour, and evicts no member right after this peer starts', () => {
    const storage = new TestStore();
    const former = new TestReplica(settings, storage);
    receiveMembers(former, former.connect('A'), member('A', 0), member('B', 0));
    const subject = new TestReplica(settings, reopened(storage));
    subject.now = 205_000;
    subject.connect('A');
    subject.advance(9_000);
    expect(formatMembers(subject)).toBe('A@0 B@0');
    subject.advance(20_000);
    expect(formatMembers(subject)).toBe('A@0 B@0!');
  });

  test('evicts no member while the local clock is skewed', () => {
    const subject = new TestReplica({ ...settings, pingMs: 1e9 });
    const links = ['A', 'B'].map((letter) => subject.connect(letter, { hello: { clock: EPOCH - 200_000 } }));
    for (const link of links) receiveMembers(subject, link, member('C', -200_000));
    subject.advance(60_000);
    expect(formatMembers(subject)).toBe('C@-200');
  });

  test('keeps an eviction when older announcements arrive', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    receiveMembers(subject, link, evicted(member('B', 5000)));
    receiveMembers(subject, link, member('B', 4000), member('B', 5000));
    expect(formatMembers(subject)).toBe('B@5!');
  });
});
