import { describe, expect, test } from '@jest/globals';
import type { LinkId, PeerId } from '../../../../src/model/base/ids.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { PUSH_WINDOW_BYTES } from '../../../../src/protocol/limits.ts';
import type { Link } from '../../../../src/protocol/link-state.ts';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import { BUCKET, writerId, TestReplica } from '../builders.ts';
import { down, evicted, formatMembers, member, buildRoster, receiveMembers } from './builders.ts';

// `formatMembers` prints `name@seconds` for an announcement, with `!` if evicted and `?` if down.

/** The id that each replica of a pair gives to the link between them. */
const PAIR_LINK = 1 as LinkId;

/** Builds the vectors of a record whose only writer has `count` separate intervals. */
function buildSparseVectors(count: number) {
  const gaps = Array.from({ length: count }, (_, i) => [2 * i + 1, 2 * i + 1]).flat();
  const sparse = new VersionVector([[writerId('a'), gaps]]);
  return [[BUCKET, sparse]] as const;
}

const takeSentNames = (subject: TestReplica, link?: LinkId): string[] =>
  subject.sent('members', link).map(({ records }) =>
    records
      .map(({ name }) => name)
      .sort()
      .join(' '),
  );

const formatPeers = (members: readonly { peer: PeerId }[]): string =>
  members.map(({ peer }) => peer[0]).join(' ');

/**
 * A member list so long that the rate limit lets the replica send the full roster only once every three
 * seconds.
 */
const MANY = Array.from('abcdefghijklmnopqrstuvwxyz', (letter) => member(letter, 1));

/** A digest whose hash of the member list differs from the local replica's hash. */
const differingDigest = {
  type: 'digest',
  round: 1,
  buckets: [],
  membersHash: new Uint8Array(16).fill(1),
} as const;

/** Creates two connected replicas. `exchange` delivers their membership messages. */
function createPair(): { left: TestReplica; right: TestReplica; exchange: () => number } {
  const left = new TestReplica();
  const right = new TestReplica();
  const link = left.connect('R');
  right.connect('L');
  const deliver = (from: TestReplica, to: TestReplica): number => {
    const messages: PeerMessage[] = [...from.sent('members'), ...from.sent('roster')];
    if (messages.length > 0) to.receive(link, ...messages);
    return messages.length;
  };
  return { left, right, exchange: () => deliver(left, right) + deliver(right, left) };
}

describe('rosters', () => {
  test('sends a roster on a new link, and responds to a roster with the newer records, if any', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    expect(subject.sent('roster', link)).toEqual([buildRoster([])]);
    receiveMembers(subject, link, member('B', 5), member('C', 5), evicted(member('D', 5)));
    subject.advance(600);
    subject.clear();
    subject.receive(link, buildRoster([member('B', 5), member('C', 4), member('D', 5)]));
    expect(takeSentNames(subject)).toEqual(['C D']);
    subject.receive(link, buildRoster(subject.replica.members.all()));
    expect(takeSentNames(subject)).toEqual(['']);
    expect(subject.sent('roster')).toEqual([]);
  });

  test('responds with its own roster when it is behind', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    receiveMembers(subject, link, member('B', 5));
    subject.advance(600);
    for (const newer of [member('B', 6), member('C', 1)]) {
      subject.clear();
      subject.receive(link, buildRoster([newer]));
      expect(subject.sent('roster', link)).toHaveLength(1);
      receiveMembers(subject, link);
      subject.advance(600);
    }
  });

  test('applies evicted and down marks directly from a roster', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    receiveMembers(subject, link, member('B', 5000), member('C', 5000));
    subject.advance(600);
    subject.clear();
    subject.receive(
      link,
      buildRoster([evicted(member('B', 5000)), down(member('C', 6000)), down(member('D', 1))]),
    );
    expect(formatMembers(subject)).toBe('B@5! C@5?');
    // The replica has an outdated record of member C and no record of member D, so it requests both records.
    expect(subject.sent('roster', link)).toHaveLength(1);
  });

  test('starts an exchange only when the members hash of a digest differs', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    receiveMembers(subject, link);
    subject.advance(600);
    subject.clear();
    const membersHash = subject.replica.members.hash();
    subject.receive(link, { type: 'digest', round: 1, buckets: [], membersHash });
    expect(subject.sent('roster')).toEqual([]);
    subject.receive(link, { type: 'digest', round: 2, buckets: [], membersHash: new Uint8Array(16).fill(1) });
    expect(subject.sent('roster', link)).toHaveLength(1);
  });

  test('two peers converge on the same records', () => {
    const { left, right, exchange } = createPair();
    receiveMembers(left, PAIR_LINK, member('B', 5000), member('C', 9000), evicted(member('D', 1000)));
    receiveMembers(
      right,
      PAIR_LINK,
      member('B', 6000),
      evicted(member('C', 8000)),
      member('D', 1000),
      member('E', 2000),
    );
    let delivered = exchange();
    while (delivered > 0) delivered = exchange();
    expect(formatMembers(left)).toBe('B@6 C@9 D@1! E@2');
    expect(formatMembers(right)).toBe(formatMembers(left));
    expect(left.replica.members.hash()).toEqual(right.replica.members.hash());
  });

  test("terminates when two peers reject each other's records", () => {
    const { left, right, exchange } = createPair();
    // Each peer accepts a member record while its own clock is ahead. The clock of the `right` replica is
    // further ahead than the clock of the `left` replica.
    left.skew = 3_600_000;
    right.skew = 7_200_000;
    receiveMembers(left, PAIR_LINK, member('B', left.skew));
    receiveMembers(right, PAIR_LINK, member('C', right.skew));
    right.skew = 0;
    left.now = 1000;
    right.now = 1000;
    left.receive(PAIR_LINK, buildRoster(right.replica.members.all()));
    let messages = 0;
    while (messages < 1000) {
      const delivered = exchange();
      if (delivered === 0) break;
      messages += delivered;
    }
    expect(messages).toBeLessThan(10);
    expect(formatMembers(left)).toBe('B@3600');
    expect(formatMembers(right)).toBe('C@7200');
  });

  test('sends a full roster first, and only changes afterwards', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const other = subject.connect('B');
    receiveMembers(subject, link, ...MANY);
    const queried = (): string[] => {
      // An empty response ends any query that is still open.
      for (const neighbour of [link, other]) receiveMembers(subject, neighbour);
      subject.advance(500);
      subject.clear();
      subject.receive(link, differingDigest);
      return subject
        .sent('roster', link)
        .map(({ full, members }) => `${full ? 'full' : 'changes'} ${formatPeers(members)}`);
    };
    queried();
    receiveMembers(subject, other, member('C', 5), member('D', 5));
    expect(queried()).toEqual(['changes C D']);
    receiveMembers(subject, link, member('E', 5));
    receiveMembers(subject, other, member('C', 6));
    expect(queried()).toEqual(['changes E C']);
    subject.receive(link, buildRoster([member('D', 4)], { full: false }));
    expect(takeSentNames(subject, link).join()).toContain('D');
    expect(queried()).toEqual(['changes ']);
  });

  test.each([
    ['no announcement explains the difference', () => [], 3],
    ['it has rejected a record', (at: number) => [member('C', at), member('D', 1e9)], 3],
    ['announcements keep arriving', (at: number) => [member('C', at)], 27],
  ])('repeats the full roster if %s', (_name, listRecords, seconds) => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    receiveMembers(subject, link, ...MANY);
    let elapsed = 0;
    do {
      elapsed++;
      subject.advance(1000);
      receiveMembers(subject, link, ...listRecords(elapsed));
      subject.clear();
      subject.receive(link, differingDigest);
    } while (elapsed < 60 && !subject.sent('roster', link).some(({ full }) => full));
    expect(elapsed).toBe(seconds);
  });

  test('queries one neighbour at a time, and moves on after a response, link loss or timeout', () => {
    const subject = new TestReplica({ links: 8, pingTimeoutMs: 1e9 });
    const a = subject.connect('A');
    const b = subject.connect('B');
    const c = subject.connect('C');
    const d = subject.connect('D');
    const queried = (): LinkId[] => [a, b, c, d].filter((link) => subject.sent('roster', link).length > 0);
    expect(queried()).toEqual([a]);
    // These neighbours send their own rosters, which list an unknown member.
    for (const link of [b, c, d]) subject.receive(link, buildRoster([member('X', 5)]));
    expect(queried()).toEqual([]);
    receiveMembers(subject, b, member('B', 5));
    expect(queried()).toEqual([]);
    receiveMembers(subject, a, member('X', 5));
    expect(queried()).toEqual([b]);
    subject.handle({ kind: 'linkClosed', link: b, reason: 'gone' });
    expect(queried()).toEqual([c]);
    // Neighbour C never responds.
    subject.advance(1500);
    subject.receive(d, differingDigest);
    expect(queried()).toEqual([]);
    subject.advance(1000);
    subject.receive(d, differingDigest);
    expect(queried()).toEqual([d]);
  });

  test('queries every neighbour in turn, even if one never responds and keeps triggering exchanges', () => {
    const subject = new TestReplica({ links: 8, pingTimeoutMs: 1e9, antiEntropyMs: [1e8, 1e8] });
    const silent = subject.connect('A');
    const others = [subject.connect('B'), subject.connect('C')];
    const queried = new Map<LinkId, number>();
    for (let i = 0; i < 60; i++) {
      subject.clear();
      subject.advance(500);
      // The responsive neighbours send a mismatching digest only in the first iterations. The replica must
      // still query those neighbours later, after their digests have stopped.
      const differing = i < 8 ? [silent, ...others] : [silent];
      for (const link of differing) subject.receive(link, differingDigest);
      for (const link of [silent, ...others]) {
        const count = subject.sent('roster', link).length;
        queried.set(link, (queried.get(link) ?? 0) + count);
        if (count > 0 && link !== silent) receiveMembers(subject, link);
      }
    }
    expect(queried.get(silent)).toBeGreaterThan(10);
    for (const link of others) expect(queried.get(link)).toBeGreaterThan(1);
  });

  test('wakes up to query the next neighbour when the response times out', () => {
    const subject = new TestReplica({ links: 8, pingTimeoutMs: 1e9, antiEntropyMs: [1e8, 1e8] });
    subject.connect('A');
    const waiting = subject.connect('B');
    subject.advance(1999);
    expect(subject.sent('roster', waiting)).toEqual([]);
    subject.advance(1);
    expect(subject.sent('roster', waiting)).toHaveLength(1);
  });

  test('does not resend records that the neighbour has received or listed', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const other = subject.connect('B');
    receiveMembers(subject, link, member('C', 5));
    receiveMembers(subject, other, member('D', 5), member('E', 5));
    subject.receive(link, buildRoster([member('E', 5)]));
    expect(takeSentNames(subject, link)).toEqual(['C D']);
    subject.receive(link, buildRoster([], { full: false }));
    expect(takeSentNames(subject, link)).toEqual(['']);
    // A full roster means that the neighbour has restarted or dropped records, so the replica sends all
    // records again.
    subject.receive(link, buildRoster([]));
    expect(takeSentNames(subject, link)).toEqual(['C D E']);
  });

  test('resends the full roster while the hashes differ, and does so less often in a larger cluster', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    receiveMembers(subject, link, ...MANY);
    const full: number[] = [];
    for (let second = 0.5; second <= 7; second += 0.5) {
      subject.advance(500);
      subject.clear();
      subject.receive(link, differingDigest);
      const [roster] = subject.sent('roster', link);
      if (roster?.full) full.push(second);
      receiveMembers(subject, link);
    }
    expect(full).toEqual([3, 6]);
  });

  test('uses a full roster to fetch a record from the future again, once its timestamp is acceptable', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    const future = [member('B', 61_000), member('C', 62_000)];
    receiveMembers(subject, link, ...future);
    expect(formatMembers(subject)).toBe('');
    for (const expected of ['B@61', 'B@61 C@62']) {
      subject.advance(1_000);
      subject.clear();
      subject.receive(link, differingDigest);
      expect(subject.sent('roster', link)).toEqual([buildRoster(subject.replica.members.all())]);
      receiveMembers(subject, link, ...future);
      expect(formatMembers(subject)).toBe(expected);
    }
  });

  test('splits large records over several messages, and sends none when the window is full', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const vectors = buildSparseVectors(2 ** 14);
    for (const letter of 'bcdefgh') receiveMembers(subject, link, member(letter, 5, '', { vectors }));
    subject.clear();
    subject.receive(link, buildRoster([]));
    expect(takeSentNames(subject, link).length).toBeGreaterThan(2);
    const { flow } = subject.replica.core.links.get(link) as Link;
    flow.acknowledged = flow.sent - PUSH_WINDOW_BYTES;
    subject.receive(link, buildRoster([]));
    expect(takeSentNames(subject, link)).toEqual([]);
    subject.receive(link, { type: 'ack', bytes: flow.sent });
    subject.receive(link, buildRoster([]));
    expect(takeSentNames(subject, link)).not.toEqual([]);
  });

  test('queries the next neighbour only after the last message of a split response', () => {
    const { left, right } = createPair();
    const vectors = buildSparseVectors(2 ** 14 + 1);
    for (const letter of 'bc') receiveMembers(right, PAIR_LINK, member(letter, 5, '', { vectors }));
    right.clear();
    right.receive(PAIR_LINK, buildRoster([]));
    const answer = right.sent('members');
    const waiting = left.connect('W');
    left.clear();
    const queried = answer.map((message) => {
      left.receive(PAIR_LINK, message);
      return left.sent('roster', waiting).length;
    });
    expect(queried).toEqual([0, 0, 1]);
    expect(formatMembers(left)).toBe('b@0 c@0');
  });

  test('rate-limits repeated requests for large records', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const other = subject.connect('B');
    const vectors = buildSparseVectors(2 ** 14);
    for (const letter of 'bc') receiveMembers(subject, link, member(letter, 5, '', { vectors }));
    const { flow } = subject.replica.core.links.get(link) as Link;
    const sendRoster = (): boolean => {
      subject.clear();
      // The neighbour acknowledges all bytes, whether or not it has read them.
      subject.receive(link, { type: 'ack', bytes: flow.sent }, buildRoster([]));
      return subject.sent('members', link).length > 0;
    };
    const answers = Array.from({ length: 20 }, sendRoster);
    expect(answers.filter((isAnswer) => isAnswer).length).toBeLessThan(8);
    subject.receive(other, buildRoster([]));
    expect(subject.sent('members', other)).not.toEqual([]);
    subject.advance(1000);
    expect(sendRoster()).toBe(true);
  });
});
