import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { WriterId, PeerId } from '../../../src/model/base/ids.js';
import { createStamp } from '../../../src/model/timestamp.js';
import type { MemberRecord } from '../../../src/protocol/member-records.js';
import type { PeerMessage } from '../../../src/protocol/messages.js';
import { eventually } from '../../tools/eventually.js';
import { BUCKET, MAX_SEQ, HostilePeerFixture, buildVector } from '../../tools/hostile-peer-fixture.js';
import { longTest } from '../../tools/long.js';
import { NO_STATUS_STAMPS } from '../../../src/protocol/member-records.js';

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

describe('a hostile peer that sends member records', () => {
  let fixture: HostilePeerFixture;
  beforeAll(async () => {
    fixture = await HostilePeerFixture.open();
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

  test('a forged record about the victim makes the victim announce a newer record at once', async () => {
    const { victim } = fixture;
    const forged = buildRecord({
      peer: victim.id as PeerId,
      number: createStamp(Date.now() + 1000),
      evictedUpTo: createStamp(Date.now() + 1000),
    });
    fixture.raw.send({ type: 'members', records: [forged] });
    await eventually('the victim has announced itself again', async () => {
      const members = await fetchMembers();
      const own = members.get(victim.id as PeerId);
      return own?.name === 'victim' && own.number > forged.number;
    });
    expect(await fixture.timeReplication()).toBeLessThan(TIMEOUT_MS);
  });

  test('a member that claims to have every write does not cause tombstones to be garbage-collected early', async () => {
    const { victim, friend } = fixture;
    const everything = buildVector([fixture.writerId, 1, MAX_SEQ]);
    const records = [buildRecord({ vectors: [[BUCKET, everything]] })];
    fixture.raw.send({ type: 'members', records });
    await fixture.drain();
    await victim.set('deleted', 1);
    await eventually('the friend has the write', async () => (await friend.get('deleted')) === 1);
    await victim.value('delete', 'deleted');
    await eventually(
      'the friend has the delete',
      async () => (await friend.call('get', 'deleted')).found === false,
    );
    expect(await victim.call('get', 'deleted')).toMatchObject({ found: false });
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

  test('a flood of roster requests is answered only as fast as the attacker reads, and other peers are still served', async () => {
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
    // Flow control stops the responses while the attacker is not reading. The send buffer therefore never
    // overflows, and the link stays open.
    expect(fixture.raw.closed).toBe(false);
    const responses = fixture.raw.received.filter(({ type }) => type === 'members').length;
    expect(responses).toBeGreaterThan(0);
    expect(responses).toBeLessThan(200);
  });
});
