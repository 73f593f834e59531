import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { type ProbeRound, evaluateRound } from '../../../../src/replica/overlay/failure-detector.ts';
import { peerId } from '../builders.ts';
import { down, member, buildRoster, receiveMembers } from '../membership/builders.ts';
import { Neighbourhood, X } from './neighbourhood.ts';

/**
 * A `Neighbourhood` in which peer X is a cluster member. The fixture counts the messages that announce X as
 * down.
 */
class MemberFixture extends Neighbourhood {
  constructor(...letters: string[]) {
    super(...letters);
    receiveMembers(this.subject, this.x, member('X', 0));
    this.subject.clear();
  }

  get isAnnounced(): boolean {
    return this.subject.replica.members.isDown(X);
  }

  get marksSent(): number {
    const notified = this.others.filter((link) => {
      const listed = this.subject.sent('roster', link).flatMap(({ members }) => members);
      return listed.some(({ downUpTo }) => downUpTo > 0n);
    });
    return notified.length;
  }
}

/** Like `MemberFixture`, except that the replica dialled peer X instead of accepting its connection. */
class DialledFixture extends MemberFixture {
  protected override connectX(): LinkId {
    this.subject.receive(this.subject.connect('Y'), {
      type: 'peers',
      addresses: [{ url: 'http://x:1', id: X, name: 'X' }],
    });
    this.subject.advance(0);
    return this.subject.connect('X', { direction: 'out', url: 'http://x:1', hello: { url: 'http://x:1' } });
  }
}

describe('indirect probes', () => {
  const since = 100;
  const round = (heardAt: readonly number[], answers = heardAt.length): ProbeRound => ({
    id: 1,
    askedAt: 0,
    waiting: new Set(),
    answers,
    heardAt: [...heardAt],
  });

  test.each([
    ['no neighbour', round([]), { kind: 'unanswered' }],
    ['neighbours that do not know the peer', round([], 3), { kind: 'unknown' }],
    ['one neighbour that hears the peer', round([150], 3), { kind: 'heard', heardAt: 150 }],
    ['one neighbour that does not hear the peer', round([50], 3), { kind: 'silent', witnesses: 1 }],
    ['two neighbours that disagree', round([150, 50]), { kind: 'split' }],
    ['two neighbours that agree', round([160, 150]), { kind: 'heard', heardAt: 150 }],
    [
      'three neighbours, one falsely reporting the peer alive',
      round([50, 200, 60]),
      { kind: 'silent', witnesses: 3 },
    ],
    [
      'three neighbours, one falsely reporting the peer silent',
      round([150, 0, 160]),
      { kind: 'heard', heardAt: 150 },
    ],
  ])('evaluates the responses of %s', (_, answers, finding) => {
    expect(evaluateRound(answers, since)).toEqual(finding);
  });

  test('announces a peer as down only if a probed neighbour was linked to it', () => {
    for (const { heardMsAgo, isAnnounced, marksSent } of [
      { heardMsAgo: null, isAnnounced: false, marksSent: 0 },
      { heardMsAgo: 14_000, isAnnounced: true, marksSent: 3 },
    ]) {
      const fixture = new MemberFixture('A', 'B', 'C');
      fixture.disconnectX();
      fixture.advance(20_000, () => heardMsAgo);
      // The local replica treats peer X as down in both cases.
      expect(fixture.isSuspect).toBe(false);
      expect(fixture.isDown).toBe(true);
      expect(fixture.isAnnounced).toEqual(isAnnounced);
      expect(fixture.marksSent).toEqual(marksSent);
      expect(fixture.subject.logEvents.includes('peer-down')).toBe(isAnnounced);
    }
  });

  test('announces a peer as down without confirmation from neighbours if dials used to succeed and now fail', () => {
    const fixture = new DialledFixture('A', 'B');
    fixture.disconnectX();
    fixture.advance(20_000, () => null);
    expect(fixture.isAnnounced).toBe(true);
    expect(fixture.marksSent).toBe(2);
  });

  test('follows the majority when one neighbour falsely reports that the peer is alive', () => {
    const fixture = new MemberFixture('A', 'B', 'C');
    const [liar] = fixture.others;
    // A probed neighbour reports how many milliseconds ago it last heard from X.
    const answer = (link: LinkId): number => (link === liar ? 0 : fixture.subject.now);
    // Peer X sends nothing on its link, and one neighbour reports that X is alive. That single report is not
    // enough to make the replica close the link.
    fixture.advance(14_900, answer);
    expect(fixture.isSuspect).toBe(true);
    expect(fixture.subject.closes).toEqual([]);
    fixture.disconnectX();
    fixture.advance(5_000, answer);
    expect(fixture.isAnnounced).toBe(true);
  });

  test('stays undecided when two neighbours disagree, and pauses between probes', () => {
    const fixture = new MemberFixture('A', 'B');
    const [liar] = fixture.others;
    fixture.disconnectX();
    let probes = 0;
    fixture.advance(60_000, (link) => {
      probes++;
      return link === liar ? 0 : 14_000;
    });
    expect(fixture.isSuspect).toBe(true);
    expect(fixture.isAnnounced).toBe(false);
    expect(probes).toBeLessThan(40);
  });
});

describe('logs a down peer exactly once', () => {
  const getDownMessages = ({ subject }: MemberFixture): string[] =>
    subject.logMessages.filter((line) => line.includes('is down'));

  test('when this peer detects the failure', () => {
    const fixture = new MemberFixture('A', 'B', 'C');
    fixture.disconnectX();
    fixture.advance(20_000, () => 14_000);
    expect(getDownMessages(fixture)).toEqual([
      'X is down: silent for 15 s, confirmed by its other neighbours',
    ]);
  });

  test('when other peers detected it first and no longer remember the last contact', () => {
    const fixture = new DialledFixture('A', 'B', 'C');
    const [a] = fixture.others as [LinkId];
    fixture.disconnectX();
    fixture.advance(14_000, () => 13_000);
    const markedDown = down(member('X', 0));
    fixture.subject.receive(a, buildRoster([markedDown], { full: false }));
    fixture.advance(6_000, () => null);
    expect(fixture.isSuspect).toBe(false);
    expect(fixture.isDown).toBe(true);
    expect(getDownMessages(fixture)).toEqual(['member X is down']);
  });
});

describe('a peer that only this replica considers down', () => {
  const createUnconfirmed = (): MemberFixture => {
    const fixture = new MemberFixture('A');
    fixture.disconnectX();
    fixture.advance(20_000, () => null);
    expect(fixture.isDown).toBe(true);
    expect(fixture.isAnnounced).toBe(false);
    return fixture;
  };

  test('is considered up again after a newer announcement via any neighbour, but not after an older one', () => {
    const fixture = createUnconfirmed();
    const [a] = fixture.others as [LinkId];
    receiveMembers(fixture.subject, a, member('X', 0));
    expect(fixture.isDown).toBe(true);
    receiveMembers(fixture.subject, a, member('X', 21_000));
    expect(fixture.isDown).toBe(false);
  });

  test('loses its local down state when other peers mark it down', () => {
    const fixture = createUnconfirmed();
    const [a] = fixture.others as [LinkId];
    const markedDown = down(member('X', 0));
    fixture.subject.receive(a, buildRoster([markedDown], { full: false }));
    receiveMembers(fixture.subject, a, member('X', 21_000));
    expect(fixture.isDown).toBe(false);
  });

  test('loses its local down state after four times pingTimeoutMs', () => {
    const fixture = createUnconfirmed();
    fixture.advance(50_000);
    expect(fixture.isDown).toBe(true);
    fixture.advance(10_000);
    expect(fixture.isDown).toBe(false);
  });

  test('forgets the oldest suspects when there are too many', () => {
    const fixture = new MemberFixture('A');
    const { subject } = fixture;
    for (let i = 0; i < 1_100; i++) {
      const peer = `p${i}`.padStart(21, 'p') as typeof X;
      const link = subject.connect('P', { hello: { peer } });
      subject.handle({
        kind: 'linkClosed',
        link,
        reason: 'broken',
      });
    }
    const first = 'p0'.padStart(21, 'p') as typeof X;
    const last = 'p1099'.padStart(21, 'p') as typeof X;
    expect(subject.replica.liveness.isSuspect(first)).toBe(false);
    expect(subject.replica.liveness.isSuspect(last)).toBe(true);
    expect(subject.replica.liveness.isSuspect(peerId('A'))).toBe(false);
  });
});
