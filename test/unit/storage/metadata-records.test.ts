import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { StoreMetadata } from '../../../src/storage/metadata/store-metadata.ts';
import {
  type ChangeMetadata,
  type Checkpoint,
  decodeMember,
  encodeMember,
} from '../../../src/storage/metadata/metadata-records.ts';
import { type MemberRecord, NO_STATUS_STAMPS } from '../../../src/protocol/member-records.ts';
import { BUCKET, peerId } from '../replica/builders.ts';

function writers(from: number, to: number): VersionVector {
  const vector = new VersionVector();
  for (let n = from; n < to; n++) vector.add(String(n).padStart(21, 'w') as WriterId, 1, 1);
  return vector;
}

describe('the large vector of a member in the log', () => {
  const own = writers(0, 1000);
  const announced = writers(2, 1003);
  const about = {
    peer: peerId('A'),
    name: 'a',
    url: null,
    number: createStamp(5),
    writerIds: [],
    ...NO_STATUS_STAMPS,
  };
  const record: MemberRecord = { ...about, vectors: [[BUCKET, announced]] };
  const metadata = encodeMember(record, () => own);

  test("is stored as a patch against the bucket's own vector", () => {
    expect(JSON.stringify(metadata).length).toBeLessThan(500);
    const { vectors } = decodeMember(metadata, () => own);
    const decoded = new Map(vectors).get(BUCKET);
    expect(decoded?.toText()).toBe(announced.toText());
  });

  test("is discarded if corruption has changed the bucket's vector, so that the announcement is fetched again", () => {
    const read = decodeMember(metadata, () => writers(0, 990));
    expect(read.vectors).toEqual([]);
    expect(read.number).toBeLessThan(record.number);
  });
});

describe('a merge of a large vector', () => {
  const emptyBatch = { puts: [], vectors: [], gcWatermarks: [], dropped: [], members: [] };
  const collected = writers(0, 300);
  collected.add('x'.repeat(21) as WriterId, 5, 7);
  const claimed = writers(1, 302);
  const state = new StoreMetadata();
  const commit = (into: 'vector' | 'gcWatermark', dots: VersionVector): string =>
    JSON.stringify(state.applyBatch({ ...emptyBatch, merges: [{ bucket: BUCKET, into, dots }] }));
  const watermarkRecord = commit('gcWatermark', collected);
  const claimRecord = commit('vector', claimed);

  function replay(...records: string[]): StoreMetadata {
    const replayed = new StoreMetadata();
    for (const record of records) replayed.replay(JSON.parse(record) as ChangeMetadata);
    return replayed;
  }

  test('is stored as a patch of the GC watermark', () => {
    expect(claimRecord.length).toBeLessThan(500);
    const { vector, gcWatermark } = replay(watermarkRecord, claimRecord).bucket(BUCKET);
    expect(vector.toText()).toBe(claimed.toText());
    expect(gcWatermark.toText()).toBe(collected.toText());
  });

  test('covers nothing if corruption has changed its base', () => {
    expect(replay(claimRecord).bucket(BUCKET).vector.size).toBe(0);
  });
});

describe('a stored sync target', () => {
  const target = { collected: writers(0, 2), awaited: writers(1, 4) };
  const emptyBatch = { puts: [], vectors: [], gcWatermarks: [], dropped: [], members: [] };

  function storeTarget(): StoreMetadata {
    const state = new StoreMetadata();
    state.applyBatch({ ...emptyBatch, syncTargets: [{ bucket: BUCKET, target }] });
    return state;
  }

  test('survives a checkpoint', () => {
    const reopened = new StoreMetadata();
    const json = JSON.stringify(storeTarget().toCheckpoint());
    reopened.reset(JSON.parse(json) as Checkpoint);
    const { syncTarget } = reopened.bucket(BUCKET);
    expect(syncTarget?.collected.toText()).toBe(target.collected.toText());
    expect(syncTarget?.awaited.toText()).toBe(target.awaited.toText());
  });

  test('is removed by a row without a target', () => {
    const state = storeTarget();
    state.applyBatch({ ...emptyBatch, syncTargets: [{ bucket: BUCKET, target: undefined }] });
    expect(state.bucket(BUCKET).syncTarget).toBeUndefined();
  });
});
