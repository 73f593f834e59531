import { describe, expect, test } from '@jest/globals';
import { SiblingLimiter } from '../../../../src/services/kv/engines/siblings-engine.ts';
import type { BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import type { LocalOp } from '../../../../src/model/write-op.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import { STAMP_ZERO, createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { openBucket } from '../../../../src/replica/core/bucket-state.ts';

const WRITER_ID = 'writer-00000000000000' as WriterId;
const createBucket = (policy: PolicyName) => openBucket('b' as BucketName, policy, undefined);
const seen = (...seqs: number[]): VersionVector =>
  VersionVector.fromDots(seqs.map((seq) => ({ writerId: WRITER_ID, seq })));

const cell: readonly Entry[] = [1, 2, 3].map((seq) =>
  sealEntry({ writerId: WRITER_ID, seq, stamp: createStamp(seq), key: 'k', value: '1' }),
);
const op = (dots?: VersionVector): LocalOp =>
  dots === undefined
    ? { key: 'k', value: '1' }
    : { key: 'k', value: '1', context: { dots, stamp: STAMP_ZERO } };

describe('SiblingLimiter', () => {
  const bucket = createBucket('siblings');
  const createLimiter = (max: number) => new SiblingLimiter(max, () => cell);
  const limitReached = expect.objectContaining({
    code: 'LIMIT_REACHED',
    hint: expect.stringContaining('siblings'),
  });

  test('counts the siblings that the context of a write does not cover', () => {
    expect(() => createLimiter(3).reserve(bucket, [op(seen())])).toThrow(limitReached);
    expect(() => createLimiter(4).reserve(bucket, [op(seen())])).not.toThrow();
    expect(() => createLimiter(3).reserve(bucket, [op(seen(1))])).not.toThrow();
    expect(() => createLimiter(1).reserve(bucket, [op(seen(1, 2, 3))])).not.toThrow();
  });

  test('counts pending writes until they are released', () => {
    const limiter = createLimiter(5);
    const release = limiter.reserve(bucket, [op(seen())]);
    const releaseSecond = limiter.reserve(bucket, [op(seen())]);
    expect(() => limiter.reserve(bucket, [op(seen())])).toThrow(limitReached);
    release();
    expect(() => limiter.reserve(bucket, [op(seen())])).not.toThrow();
    releaseSecond();
  });

  test('keeps no reservation for a rejected batch', () => {
    const limiter = createLimiter(5);
    expect(() => limiter.reserve(bucket, [op(seen()), op(seen()), op(seen())])).toThrow(limitReached);
    expect(() => limiter.reserve(bucket, [op(seen()), op(seen())])).not.toThrow();
  });

  test('ignores writes without a context, and buckets without siblings', () => {
    expect(() => createLimiter(1).reserve(bucket, [op(), { key: 'k', increment: 1 }])).not.toThrow();
    expect(() => createLimiter(1).reserve(createBucket('lww'), [op(seen())])).not.toThrow();
  });
});
