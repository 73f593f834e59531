import { describe, expect, test } from '@jest/globals';
import type { LinkId, PeerId } from '../../../../src/model/base/ids.ts';
import type { MemberRecord } from '../../../../src/protocol/member-records.ts';
import type { Effects } from '../../../../src/replica/core/inputs-and-effects.ts';
import { BUCKET, EPOCH, op, writerId, formatVector, TestReplica } from '../builders.ts';
import { down, member, buildRoster, receiveMembers } from './builders.ts';
import { EMPTY_BATCH, TestStore } from '../store.ts';

function covered(record: MemberRecord | undefined): string {
  const vector = new Map(record?.vectors).get(BUCKET);
  return vector ? formatVector(vector) : '';
}

/** Returns the vectors that the replica has announced since the last call. */
const announced = (subject: TestReplica, link?: LinkId): string[] =>
  subject.sent('members', link).flatMap(({ records }) => records.map((record) => covered(record)));

describe('announcements', () => {
  test('a durable peer announces itself at the start, to every neighbour', () => {
    const subject = new TestReplica({ durable: true, name: 'paris' });
    const links = [subject.connect('A'), subject.connect('B')];
    subject.advance(0);
    for (const link of links) {
      const last = subject.sent('members', link).at(-1);
      expect(last?.records[0]?.name).toBe('paris');
    }
    expect(subject.replica.members.own?.writerIds).toEqual([writerId('m')]);
  });

  test('a peer without a durable store announces nothing', () => {
    const subject = new TestReplica({ durable: false });
    const link = subject.connect('A');
    subject.write(['k', 'v']);
    subject.advance(12_000);
    expect(announced(subject, link)).toEqual([]);
    expect(subject.replica.members.size).toBe(0);
  });

  test('announces changes with a higher number, at most once per durableWatermarkIntervalMs', () => {
    const subject = new TestReplica({ durable: true });
    const link = subject.connect('A');
    subject.advance(0);
    const first = subject.replica.members.own as MemberRecord;
    subject.clear();
    subject.advance(5000);
    expect(announced(subject, link)).toEqual([]);
    subject.write(['k', 'v'], ['l', 'v']);
    subject.advance(4999);
    expect(announced(subject, link)).toEqual([]);
    subject.write(['k', 'w']);
    subject.advance(1);
    expect(announced(subject, link)).toEqual(['m:1-3']);
    expect(subject.replica.members.own?.number).toBeGreaterThan(first.number);
    expect(subject.replica.members.own?.writerIds).toEqual([writerId('m')]);
  });

  test('announces less often in a large cluster, but still responds promptly when it is marked down', () => {
    const subject = new TestReplica({ durable: true, pingTimeoutMs: 1e9, antiEntropyMs: [1e8, 1e8] });
    const link = subject.connect('A');
    const peers = Array.from({ length: 1000 }, (_, n) => `${n}`.padStart(21, 'x') as PeerId);
    receiveMembers(subject, link, ...peers.map((peer) => ({ ...member('X', 1), peer })));
    for (const peer of peers) subject.bucket.vector.add(peer as never, 1, 1);
    subject.advance(1);
    // Only the rows that change count.
    const writeEverywhere = (seq: number): void => {
      for (const peer of peers) subject.bucket.vector.add(peer as never, 1, seq);
    };
    writeEverywhere(2);
    subject.advance(10_000);
    const times: number[] = [];
    for (let i = 0; i < 420; i++) {
      if (i % 100 === 0) writeEverywhere(i + 3);
      subject.write([`k${i}`, null]);
      subject.clear();
      subject.advance(2500);
      if (subject.sent('members', link).length > 0) times.push(subject.now);
    }
    // The interval is about 500 s, which is the time needed to send 1,001 records of about 8 kB at 16 KiB/s.
    // The replica checks every 5 s whether an announcement is due.
    expect(times).toHaveLength(2);
    const intervalMs = (times[1] as number) - (times[0] as number);
    expect(intervalMs).toBeGreaterThanOrEqual(480_000);
    expect(intervalMs).toBeLessThanOrEqual(510_000);
    // Tombstone GC also runs less often in a large cluster. In this test, only the GC, ping and shuffle
    // timers wake the peer, so a limit of 30 wake-ups per minute is enough.
    subject.write(['k', null]);
    subject.advance(60_000, 30);
    subject.clear();
    const markedDown = down(subject.replica.members.own as MemberRecord);
    subject.receive(link, buildRoster([markedDown], { full: false }));
    subject.advance(1000);
    expect(announced(subject, link)).toHaveLength(1);
  });

  test.each([
    ['a value after a minute', 'value', 60_000],
    ['a delete after 5 s, because tombstone collection waits for it', null, 5_000],
  ])('announces %s', (_name, value, delayMs) => {
    const subject = new TestReplica({ durable: true, pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    subject.write(['key', 'first']);
    subject.advance(1);
    subject.clear();
    subject.write(['key', value]);
    subject.advance(delayMs - 10);
    expect(announced(subject, link)).toEqual([]);
    subject.advance(10);
    expect(announced(subject, link)).toHaveLength(1);
  });

  test('announces itself often enough to avoid eviction, even when nothing changes', () => {
    const subject = new TestReplica({ durable: true, evictAfterMs: 80_000, pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    subject.advance(1);
    subject.clear();
    subject.advance(40_000);
    expect(announced(subject, link)).toHaveLength(4);
  });

  test('uses lower announcement numbers while the clock is behind, and a new highest number once it is corrected', () => {
    const subject = new TestReplica({ durable: true, pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    subject.skew = 20_000;
    subject.advance(1);
    const ahead = (subject.replica.members.own as MemberRecord).number;
    subject.skew = -3_600_000;
    subject.advance(5000);
    const late = (subject.replica.members.own as MemberRecord).number;
    expect(late).toBeLessThan(ahead);
    subject.skew = 0;
    subject.clear();
    subject.advance(5000);
    expect(subject.replica.members.own?.number).toBe(ahead + 1n);
    expect(announced(subject, link)).toEqual(['']);
    subject.advance(60_000);
    expect(announced(subject, link)).toEqual([]);
  });

  test('does not treat its own announcement from before a clock rollback as unknown', () => {
    const subject = new TestReplica({ durable: true, pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    subject.skew = 20_000;
    subject.advance(1);
    const ahead = subject.replica.members.own as MemberRecord;
    subject.skew = -3_600_000;
    subject.advance(5000);
    subject.skew = 0;
    subject.clear();
    for (let i = 0; i < 3; i++) receiveMembers(subject, link, ahead);
    subject.advance(1000);
    expect(subject.replica.members.own?.number).toBe(ahead.number + 1n);
    expect(announced(subject, link)).toEqual(['']);
    expect(subject.logEvents.includes('unknown-own-announcement')).toBe(false);
    expect(subject.closes).toEqual([]);
    receiveMembers(subject, link, member('M', 30_000));
    expect(subject.logEvents).toContain('unknown-own-announcement');
  });

  test('announces only after the flush, with the vector from the start of the flush', () => {
    const storage = new TestStore();
    const { replica } = new TestReplica({ durable: true }, storage);
    /** Handles an input at the time `mono` and commits its batch, but completes no flush. */
    const handleAt = (mono: number, input: Parameters<typeof replica.handle>[0]): Effects => {
      const step = replica.handle(input, { mono, wall: EPOCH + mono });
      if (step.persist) storage.commit(step.persist);
      return step;
    };
    const put = { key: 'k', value: '1' };
    handleAt(0, { kind: 'writes', writes: [{ bucket: BUCKET, ops: [put] }] });
    const { flushMark } = handleAt(0, { kind: 'wake' });
    if (flushMark === undefined) throw new Error('no flush was requested');
    handleAt(6000, { kind: 'writes', writes: [{ bucket: BUCKET, ops: [put] }] });
    const duringFlush = handleAt(12_000, { kind: 'wake' });
    expect(duringFlush.flushMark).toBeUndefined();
    handleAt(12_000, { kind: 'flushed', mark: flushMark + 1 });
    expect(replica.members.own).toBeUndefined();
    const flushed = handleAt(12_001, { kind: 'flushed', mark: flushMark });
    expect(covered(replica.members.own)).toBe('m:1-1');
    expect(flushed.persist?.members).toEqual([replica.members.own]);
    handleAt(12_002, { kind: 'flushed', mark: flushMark });
    const afterFlush = handleAt(60_001, { kind: 'wake' });
    expect(afterFlush.flushMark).toBe(flushMark + 1);
  });

  test('waits for another flush if the vector was rolled back during the flush', () => {
    const storage = new TestStore();
    const subject = new TestReplica({ durable: true }, storage);
    const link = subject.connect('A');
    subject.receiveWrites(link, op('a', 1, 1, 'x'), op('a', 2, 2, 'y'));
    const step = subject.replica.handle({ kind: 'wake' }, { mono: 0, wall: EPOCH });
    if (step.persist) storage.commit(step.persist);
    subject.replica.core.counters.vectorRollbacks++;
    subject.handle({ kind: 'flushed', mark: step.flushMark ?? 0 });
    expect(subject.replica.members.own).toBeUndefined();
    subject.handle({ kind: 'wake' });
    expect(covered(subject.replica.members.own)).toBe('a:1-2');
  });
});

describe('a store that was restored from an older copy', () => {
  test('picks a higher announcement number than it used before, and keeps listing its earlier writer ids', () => {
    const subject = new TestReplica({ durable: true });
    const link = subject.connect('A');
    subject.advance(0);
    const former = member('M', 50_000, 'm:1-9 a:1-4', { writerIds: [writerId('q'), writerId('p')] });
    receiveMembers(subject, link, former);
    expect(covered(subject.replica.members.own)).toBe('a:1-4 m:1-9');
    subject.clear();
    subject.advance(5000);
    const own = subject.replica.members.own as MemberRecord;
    expect(own.number).toBe(former.number + 1n);
    expect(covered(own)).toBe('');
    expect(own.writerIds).toEqual([writerId('m'), writerId('q'), writerId('p')]);
    expect(announced(subject, link)).toEqual(['']);
    expect(subject.logEvents).toContain('unknown-own-announcement');
  });

  test('lists at most 8 writer ids, starting with the current one', () => {
    const subject = new TestReplica({ durable: true });
    const link = subject.connect('A');
    receiveMembers(
      subject,
      link,
      member('M', 1, '', { writerIds: ['b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j'].map(writerId) }),
    );
    subject.advance(0);
    expect(subject.replica.members.own?.writerIds).toEqual(
      ['m', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].map(writerId),
    );
  });

  test('discards its own announcement number if the clock was ahead', () => {
    const storage = new TestStore();
    const members = [member('M', 3_600_000, 'm:1-1')];
    storage.commit({ ...EMPTY_BATCH, members });
    const subject = new TestReplica({ durable: true }, new TestStore(undefined, storage));
    subject.advance(0);
    expect(subject.replica.members.own?.number).toBe(member('M', 0).number);
  });
});
