import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { type Stamp, createStamp } from '../../../../src/model/timestamp.ts';
import type { MemberRecord } from '../../../../src/protocol/member-records.ts';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import { Turn } from '../../../../src/replica/core/turn.ts';
import { BUCKET, EPOCH, peerId, formatVector, TestReplica } from '../builders.ts';
import { down, formatMembers, member, buildRoster, receiveMembers } from './builders.ts';
import { TestStore } from '../store.ts';

// `formatMembers` prints `name@seconds` for an announcement, with `!` if evicted and `?` if down.

/** Settings under which no link times out and no anti-entropy round starts. */
const SLOW_TIMERS = { pingTimeoutMs: 1e9, antiEntropyMs: [1e8, 1e8] } as const;

/**
 * Marks member `letter` as down, as the failure detector would. Returns the number of messages sent on each
 * link.
 */
function markDown(subject: TestReplica, letter: string, links: readonly LinkId[] = []): number[] {
  const { replica, storage, now } = subject;
  const turn = new Turn({ mono: now, wall: EPOCH + now }, storage, replica.core.counters);
  replica.members.markDown(turn, peerId(letter));
  const { sends, persist } = turn.finish(0, undefined);
  if (persist) storage.commit(persist);
  return links.map((link) => sends.filter((sent) => sent.link === link).length);
}

/** Returns this replica's store as the next process would open it. */
const reopened = ({ storage }: TestReplica): TestStore => new TestStore(undefined, storage);

const own = (subject: TestReplica): MemberRecord => subject.replica.members.own as MemberRecord;
const announcements = (subject: TestReplica, link: LinkId): MemberRecord[] =>
  subject.sent('members', link).flatMap(({ records }) => records.filter(({ peer }) => peer === peerId('M')));

describe('marking a member down', () => {
  test('notifies all neighbours immediately, stores the mark, and keeps waiting for the member', () => {
    const subject = new TestReplica(SLOW_TIMERS);
    const links = [subject.connect('A'), subject.connect('B')];
    receiveMembers(subject, links[0] as LinkId, member('C', 5000, 'a:1-3'));
    expect(subject.replica.members.isDown(peerId('C'))).toBe(false);
    expect(markDown(subject, 'C', links)).toEqual([1, 1]);
    expect(formatMembers(subject)).toBe('C@5?');
    expect(subject.replica.members.isDown(peerId('C'))).toBe(true);
    const announced = [...subject.replica.members.listAnnouncedVectors(BUCKET)].map(([, covered]) =>
      formatVector(covered),
    );
    expect(announced).toEqual(['a:1-3']);
    const restarted = new TestReplica({}, reopened(subject));
    expect(formatMembers(restarted)).toBe('C@5?');
    // Nothing is sent for a member that is already down (C), a non-member (D) or this peer itself (M).
    for (const letter of ['C', 'D', 'M']) expect(markDown(subject, letter, links)).toEqual([0, 0]);
    receiveMembers(subject, links[0] as LinkId, member('C', 6000));
    expect(formatMembers(subject)).toBe('C@6');
    expect(subject.logEvents.slice(-1)).toEqual(['member-up']);
  });

  test('notifies a member in the next roster exchange that another peer has marked it down', () => {
    const subject = new TestReplica(SLOW_TIMERS);
    const link = subject.connect('A');
    const markedLink = subject.connect('C');
    receiveMembers(subject, link);
    receiveMembers(subject, markedLink, member('C', 5000));
    subject.receive(link, buildRoster([down(member('C', 5000))], { full: false }));
    subject.advance(600);
    subject.clear();
    subject.receive(markedLink, buildRoster([member('C', 5000)]));
    expect(subject.sent('members', markedLink)[0]?.records).toEqual([down(member('C', 5000))]);
  });
});

test('a down mark does not postpone the eviction of a silent member', () => {
  const subject = new TestReplica({ ...SLOW_TIMERS, evictAfterMs: 80_000 });
  const link = subject.connect('A');
  receiveMembers(subject, link, member('C', 1000));
  subject.advance(60_000);
  subject.receive(link, buildRoster([down(member('C', 1000))], { full: false }));
  expect(formatMembers(subject)).toBe('C@1?');
  subject.advance(40_000);
  expect(formatMembers(subject)).toBe('C@1!?');
});

describe('a peer that is marked down', () => {
  test('announces that it is alive immediately the first few times, then only at the normal interval', () => {
    const subject = new TestReplica({ ...SLOW_TIMERS, durable: true });
    const link = subject.connect('A');
    subject.advance(3000);
    subject.clear();
    subject.receive(link, buildRoster([down(own(subject))], { full: false }));
    expect(formatMembers(subject)).toBe('subject@0?');
    subject.advance(0);
    expect(formatMembers(subject)).toBe('subject@3');
    expect(announcements(subject, link)).toEqual([own(subject)]);
    const repeatMarks = (): number[] => {
      const begin = subject.now;
      const times: number[] = [];
      while (subject.now < begin + 20_000) {
        subject.receive(link, buildRoster([down(own(subject))], { full: false }));
        subject.advance(50);
        if (announcements(subject, link).length > 0) times.push((subject.now - begin) / 1000);
      }
      return times;
    };
    // The local peer responds to the next three reports that it is down by immediately announcing that it is
    // alive. After that, it sends an announcement only every 5 s (`durableWatermarkIntervalMs`).
    expect(repeatMarks()).toEqual([0.05, 0.1, 0.15, 5.1, 10.1, 15.1]);
  });

  test('caps the down stamp at its own latest announcement, and ignores a down stamp from the far future', () => {
    const subject = new TestReplica({ ...SLOW_TIMERS, durable: true });
    const link = subject.connect('A');
    subject.advance(3000);
    const ahead = createStamp(EPOCH + 40_000);
    const { number } = own(subject);
    const farFuture = (ahead * 2n) as Stamp;
    subject.receive(link, buildRoster([{ ...own(subject), downUpTo: farFuture }], { full: false }));
    expect(formatMembers(subject)).toBe('subject@0');
    subject.receive(link, buildRoster([{ ...own(subject), downUpTo: ahead }], { full: false }));
    expect(own(subject).downUpTo).toBe(number);
    subject.advance(0);
    expect(formatMembers(subject)).toBe('subject@3');
  });
});

describe('repeated down and eviction marks', () => {
  /** Alternates between the two messages that can carry a mark. */
  const buildNthMessage = (n: number, record: MemberRecord): PeerMessage =>
    n % 2 === 0 ? buildRoster([record], { full: false }) : { type: 'members', records: [record] };
  const countStored = (subject: TestReplica, link: LinkId, message: PeerMessage): number =>
    subject.receive(link, message).persist?.members.length ?? 0;

  test('stores nothing when a member that is already down is marked down again', () => {
    const subject = new TestReplica(SLOW_TIMERS);
    const link = subject.connect('A');
    receiveMembers(subject, link, member('C', 5000));
    const rows = Array.from({ length: 20 }, (_, i) => {
      const received = { ...member('C', 0), downUpTo: createStamp(EPOCH + 6000 + i) };
      return countStored(subject, link, buildNthMessage(i, received));
    });
    // Only the first message changes the store, because the replica limits `downUpTo` to the announcement
    // number of the member's latest record.
    expect(rows).toEqual([1, ...Array.from({ length: 19 }, () => 0)]);
    expect(subject.replica.members.get(peerId('C'))?.downUpTo).toBe(createStamp(EPOCH + 5000));
  });

  test('applies a down mark only after receiving the announcement that it refers to, and both peers converge', () => {
    const left = new TestReplica(SLOW_TIMERS);
    const right = new TestReplica(SLOW_TIMERS);
    const link = left.connect('R');
    right.connect('L');
    receiveMembers(left, link, down(member('C', 5000)));
    receiveMembers(right, link, down(member('C', 6000)));
    left.clear();
    left.receive(link, buildRoster(right.replica.members.all(), { full: false }));
    expect(left.replica.members.get(peerId('C'))?.downUpTo).toBe(createStamp(EPOCH + 5000));
    receiveMembers(left, link, member('C', 6000));
    expect(formatMembers(left)).toBe('C@6');
    left.receive(link, buildRoster(right.replica.members.all(), { full: false }));
    expect(formatMembers(left)).toBe('C@6?');
    expect(left.replica.members.hash()).toEqual(right.replica.members.hash());
  });
});

describe('a member record from a third peer', () => {
  test('counts also if it describes a neighbour', () => {
    const subject = new TestReplica(SLOW_TIMERS);
    const relay = subject.connect('R');
    const neighbour = subject.connect('N');
    receiveMembers(subject, neighbour, member('N', 5000));
    receiveMembers(subject, relay, member('N', 9000));
    expect(formatMembers(subject)).toBe('N@9');
  });

  test('that describes this peer is logged and refuted, and the link stays open', () => {
    const subject = new TestReplica({ ...SLOW_TIMERS, durable: true });
    const relay = subject.connect('L');
    const friend = subject.connect('F');
    subject.advance(3000);
    for (const letter of ['p', 'q', 'r']) {
      const received = subject.logEvents.length;
      const raised = { ...own(subject), number: createStamp(EPOCH + subject.now + 500), name: letter };
      receiveMembers(subject, relay, raised);
      if (letter === 'p') expect(subject.logEvents.slice(received)).toContain('unknown-own-announcement');
      subject.clear();
      subject.advance(1000);
      expect(announcements(subject, friend)).toMatchObject([
        { name: 'subject', vectors: own(subject).vectors },
      ]);
      expect(own(subject).number).toBeGreaterThan(raised.number);
      // The other neighbour has also received the record, and relays it.
      receiveMembers(subject, friend, raised);
      expect(subject.closes).toEqual([]);
    }
  });

  test('that describes this peer is harmless if this peer has no durable store and never announces itself', () => {
    const subject = new TestReplica({ ...SLOW_TIMERS, durable: false });
    const link = subject.connect('L');
    receiveMembers(subject, link, member('M', 1000));
    subject.advance(5000);
    expect(announcements(subject, link)).toEqual([]);
    expect(subject.closes).toEqual([]);
  });
});

describe('member addresses', () => {
  test('announces the local address, and announces again when it changes', () => {
    const subject = new TestReplica({ ...SLOW_TIMERS, durable: true });
    subject.advance(1);
    expect(own(subject).url).toBe('http://subject:1');
    const moved = new TestReplica(
      { ...SLOW_TIMERS, durable: true, url: 'http://moved:1' },
      reopened(subject),
    );
    moved.now = 5000;
    moved.advance(1);
    expect(own(moved)).toEqual({ ...own(subject), url: 'http://moved:1', number: own(moved).number });
    expect(own(moved).number).toBeGreaterThan(own(subject).number);
  });
});
