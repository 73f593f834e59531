import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { WriterId, PeerId } from '../../../src/model/base/ids.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import type { MemberRecord } from '../../../src/protocol/member-records.ts';
import type { PeerMessage } from '../../../src/protocol/messages.ts';
import { eventually } from '../../tools/eventually.ts';
import { BUCKET, MAX_SEQ, FaultyPeerFixture, buildVector } from '../../tools/faulty-peer-fixture.ts';
import { longTest } from '../../tools/long.ts';
import { NO_STATUS_STAMPS } from '../../../src/protocol/member-records.ts';

const HOUR = 3_600_000;
/**
 * The maximum memory growth that a flood may cause. This is a small fraction of the data that the flood sends
 * or requests.
 */
const MAX_RETAINED_BYTES = 16 * 2 ** 20;
const TIMEOUT_MS = 15_000;

function buildRecord(changes: Partial<MemberRecord> = {}): MemberRecord {
  return {
    peer: nanoid<PeerId>(),
    name: 'made-up',
    url: null,
    number: createStamp(Date.now()),
    writerIds: [nanoid<WriterId>()],
    vectors: [[BUCKET, buildVector([nanoid<WriterId>(), 1, MAX_SEQ])]],
    ...NO_STATUS_STAMPS,
    ...changes,
  };
}

describe('a faulty peer that sends member records', () => {
  let fixture: FaultyPeerFixture;
  beforeAll(async () => {
    fixture = await FaultyPeerFixture.open();
  });
  afterAll(() => fixture.cluster.stop());
  beforeEach(() => fixture.begin());
  afterEach(() => fixture.end());

  /** Requests the victim's member records. */
  async function fetchMembers(): Promise<Map<PeerId, MemberRecord>> {
    fixture.raw.received.length = 0;
    fixture.raw.send({ type: 'roster', full: true, members: [] });
    await fixture.raw.waitFor('members');
    await fixture.drain();
    const records = fixture.raw.received.flatMap((message) =>
      message.type === 'members' ? message.records : [],
    );
    return new Map(records.map((member) => [member.peer, member]));
  }

  test('records or evictions from the far future are ignored and logged', async () => {
    const future = buildRecord({ number: createStamp(Date.now() + HOUR) });
    const early = buildRecord({ number: createStamp(1), evictedUpTo: createStamp(Date.now() + HOUR) });
    fixture.raw.send({ type: 'members', records: [future, early] });
    await eventually('the rejection is logged', () => fixture.newLog.includes('is from the future'));
    const members = await fetchMembers();
    expect(members.has(future.peer)).toBe(false);
    expect(members.has(early.peer)).toBe(false);
  });

  test('an unknown record about the victim makes the victim announce a newer record at once', async () => {
    const { victim } = fixture;
    const unknown = buildRecord({
      peer: victim.id as PeerId,
      number: createStamp(Date.now() + 1000),
      evictedUpTo: createStamp(Date.now() + 1000),
    });
    fixture.raw.send({ type: 'members', records: [unknown] });
    await eventually('the victim has announced itself again', async () => {
      const members = await fetchMembers();
      const own = members.get(victim.id as PeerId);
      return own?.name === 'victim' && own.number > unknown.number;
    });
    expect(await fixture.timeReplication()).toBeLessThan(TIMEOUT_MS);
  });

  const fakeMembers = (): PeerMessage => ({
    type: 'members',
    records: Array.from({ length: 500 }, () => buildRecord()),
  });

  longTest('a flood of records is capped, and other peers are still served', async () => {
    const before = await fixture.retainedMemory();
    const flood = fixture.flood(fakeMembers, 60);
    expect(await fixture.timeReplication()).toBeLessThan(TIMEOUT_MS);
    await flood;
    await eventually('the rejection is logged', () =>
      fixture.newLog.includes('does not fit into the member table'),
    );
    const members = await fetchMembers();
    expect(members.size).toBeLessThanOrEqual(1024);
    expect(members.has(fixture.victim.id as PeerId)).toBe(true);
    expect(members.has(fixture.friend.id as PeerId)).toBe(true);
    const growth = (await fixture.retainedMemory()) - before;
    expect(growth).toBeLessThan(MAX_RETAINED_BYTES);
  });

  test('a flood of roster requests is answered only as fast as the sender reads, and other peers are still served', async () => {
    await fixture.flood(fakeMembers, 3);
    await fixture.drain();
    const before = await fixture.retainedMemory();
    fixture.raw.stopReading();
    const flood = fixture.flood((): PeerMessage => ({ type: 'roster', full: true, members: [] }), 3000);
    expect(await fixture.timeReplication()).toBeLessThan(TIMEOUT_MS);
    await flood;
    const growth = (await fixture.retainedMemory()) - before;
    expect(growth).toBeLessThan(MAX_RETAINED_BYTES);
    fixture.raw.resumeReading();
    await fixture.drain();
    // Flow control stops the responses while the sender is not reading. The send buffer therefore never
    // overflows, and the link stays open.
    expect(fixture.raw.closed).toBe(false);
    const responses = fixture.raw.received.filter(({ type }) => type === 'members').length;
    expect(responses).toBeGreaterThan(0);
    expect(responses).toBeLessThan(200);
  });
});
