import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { createHash } from 'node:crypto';
import { toHex } from '../../../src/model/base/bytes.ts';
import type { BucketName, WriterId, PeerId } from '../../../src/model/base/ids.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import {
  isDown,
  isEvicted,
  hasNewerStamps,
  hashMemberVersion,
  type MemberRecord,
  mergeRecord,
  NO_STATUS_STAMPS,
  mergeStatusStamps,
} from '../../../src/protocol/member-records.ts';
import { record, toPlainData } from './arbitrary.ts';

const P = 'p'.repeat(21) as PeerId;
const stamps = fc.nat(3).map((millis) => createStamp(millis));
/**
 * Generates records of a single member. The records often have the same announcement number but different
 * content.
 */
const sameMemberRecord = record.chain((generated) =>
  fc
    .record({ number: stamps, evictedUpTo: stamps, downUpTo: stamps, bannedAt: stamps, readmittedAt: stamps })
    .map((update) => ({ ...generated, peer: P, ...update })),
);
const base: MemberRecord = {
  peer: P,
  name: 'one',
  url: null,
  number: createStamp(2),
  writerIds: [],
  vectors: [],
  ...NO_STATUS_STAMPS,
};

describe('merging records of a member', () => {
  test('is commutative, associative and idempotent', async () => {
    await fc.assert(
      fc.property(sameMemberRecord, sameMemberRecord, sameMemberRecord, (a, b, c) => {
        expect(toPlainData(mergeRecord(a, b))).toEqual(toPlainData(mergeRecord(b, a)));
        const leftFirst = mergeRecord(mergeRecord(a, b), c);
        const rightFirst = mergeRecord(a, mergeRecord(b, c));
        expect(toPlainData(leftFirst)).toEqual(toPlainData(rightFirst));
        expect(mergeRecord(a, a)).toBe(a);
        expect(mergeRecord(mergeRecord(a, b), b)).toEqual(mergeRecord(a, b));
      }),
    );
  });

  test('keeps the later announcement, the later eviction stamp and the later down stamp', () => {
    const down = { ...base, downUpTo: createStamp(7) };
    expect(mergeRecord({ ...base, number: createStamp(9) }, down)).toEqual({
      ...down,
      number: createStamp(9),
    });
    expect(mergeRecord(down, { ...base, downUpTo: createStamp(6) })).toBe(down);
    const announced = { ...base, number: createStamp(9), name: 'new' };
    const evicted = { ...base, evictedUpTo: createStamp(5) };
    expect(mergeRecord(announced, evicted)).toEqual({ ...announced, evictedUpTo: createStamp(5) });
    expect(mergeRecord(evicted, announced)).toEqual({ ...announced, evictedUpTo: createStamp(5) });
  });

  test('returns the first record if the second has nothing new', () => {
    const stored = { ...base, number: createStamp(9), evictedUpTo: createStamp(5), downUpTo: createStamp(5) };
    for (const old of [base, { ...base, evictedUpTo: createStamp(5) }, { ...stored, writerIds: [] }]) {
      expect(mergeRecord(stored, old)).toBe(stored);
    }
  });

  test('ignores the order of the vectors when the announcement numbers are equal', () => {
    const writerId = 'o'.repeat(21) as WriterId;
    const row = (name: string, seq: number) =>
      [name as BucketName, new VersionVector([[writerId, [1, seq]]])] as const;
    const a = row('a', 1);
    const b = row('b', 2);
    const record = { ...base, vectors: [a, b] };
    expect(mergeRecord(record, { ...base, vectors: [b, a] })).toBe(record);
  });

  test('chooses the same record in either order when only the addresses differ', () => {
    const a = { ...base, url: 'http://a:1' };
    const b = { ...base, url: 'http://b:1' };
    expect(mergeRecord(a, b)).toBe(mergeRecord(b, a));
  });
});

describe('an evicted member', () => {
  test('becomes a member again when it sends a later announcement', () => {
    const evicted = { ...base, evictedUpTo: base.number };
    expect(isEvicted(base)).toBe(false);
    expect(isEvicted(evicted)).toBe(true);
    expect(isEvicted({ ...evicted, number: createStamp(2, 1) })).toBe(false);
  });
});

describe('a member that is down', () => {
  test('stays down until a later announcement, but is not evicted', () => {
    const down = { ...base, downUpTo: base.number };
    expect(isDown(base)).toBe(false);
    expect(isDown(down)).toBe(true);
    expect(isEvicted(down)).toBe(false);
    expect(isDown({ ...down, number: createStamp(2, 1) })).toBe(false);
  });
});

describe('a member version', () => {
  test('is newer if its announcement number, eviction stamp or down stamp is greater', () => {
    expect(hasNewerStamps(base, undefined)).toBe(true);
    expect(hasNewerStamps(base, base)).toBe(false);
    const later = [{ number: createStamp(3) }, { evictedUpTo: createStamp(1) }, { downUpTo: createStamp(1) }];
    for (const change of later) {
      expect(hasNewerStamps({ ...base, ...change }, base)).toBe(true);
      expect(hasNewerStamps(base, { ...base, ...change })).toBe(false);
    }
  });

  test('never lowers a stamp or changes the announcement when it is merged into a record', () => {
    const record = { ...base, evictedUpTo: createStamp(5), downUpTo: createStamp(1) };
    const update = { ...base, number: createStamp(9), evictedUpTo: createStamp(4), downUpTo: createStamp(6) };
    expect(mergeStatusStamps(record, update)).toEqual({ ...record, downUpTo: createStamp(6) });
    expect(mergeStatusStamps(record, base)).toBe(record);
  });

  test('has the documented hash, which changes with each stamp', () => {
    const text = [P, '0000000000020000', ...Array<string>(4).fill('0000000000000000')].join(':');
    const sha256 = createHash('sha256').update(text).digest('hex');
    expect(toHex(hashMemberVersion(base))).toBe(sha256.slice(0, 32));
    const changes = [
      { number: createStamp(3) },
      { evictedUpTo: createStamp(1) },
      { downUpTo: createStamp(1) },
    ];
    const digests = [base, ...changes.map((change) => ({ ...base, ...change }))]
      .map(hashMemberVersion)
      .map(toHex);
    expect(new Set(digests).size).toBe(4);
  });
});
