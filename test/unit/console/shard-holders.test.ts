import { expect, test } from '@jest/globals';
import { describeLastCopies, listUnavailableShards } from '../../../console/data/shard-holders.ts';
import type { BucketDetails } from '../../../src/contract/schemas/buckets.ts';

const DOWN = { id: 'down', state: 'serving', reachable: false };
const up = (state: string) => ({ id: 'up', state, reachable: true });
const HOLDERS = [[DOWN], [DOWN, up('joining')], [DOWN, up('leaving')], [DOWN, up('serving')]];
const EVENTS = {
  name: 'events',
  shards: 4,
  placement: HOLDERS.map((holders, shard) => ({ shard, holders })),
} as BucketDetails;

test('only a serving copy makes a shard available', () => {
  expect(listUnavailableShards(EVENTS)).toEqual([0, 1, 2]);
});

test('a copy is the last one unless another is complete', () => {
  const plain = {
    name: 'stock',
    shards: null,
    placement: [{ shard: null, holders: [DOWN] }],
  } as BucketDetails;
  expect(describeLastCopies([EVENTS, plain], 'down')).toEqual([
    '2 of the 4 shards of events',
    'the bucket stock',
  ]);
  expect(describeLastCopies([EVENTS, plain], 'up')).toEqual([]);
});
