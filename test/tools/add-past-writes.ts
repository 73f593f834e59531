import { nanoid } from 'nanoid';
import type { BucketName, WriterId } from '../../src/model/base/ids.ts';
import { sealEntry } from '../../src/model/entry.ts';
import { createStamp } from '../../src/model/timestamp.ts';
import { openStore } from '../../src/storage/open-store.ts';

/** The key and the stored value that every past writer writes concurrently. */
export interface PastWrite {
  readonly key: string;
  readonly value: string;
}

/**
 * Adds one write of each of `count` new writer ids to buckets of a closed store.
 * @param choose returns the write for a stored bucket, `superseded` to store only its versions, or `undefined`
 *   to skip the bucket
 */
export async function addPastWrites(
  directory: string,
  count: number,
  choose: (bucket: BucketName) => PastWrite | 'superseded' | undefined,
): Promise<void> {
  const opened = await openStore({ directory, newId: nanoid });
  const store = await opened.begin();
  const writerIds = Array.from({ length: count }, () => nanoid<WriterId>());
  const begunAt = Date.now() - count;
  const unchanged = { puts: [], vectors: [], gcWatermarks: [], dropped: [], members: [] };
  for (const bucket of store.initial.buckets.keys()) {
    const write = choose(bucket);
    if (write === 'superseded') {
      store.commit({
        ...unchanged,
        vectors: writerIds.map((writerId) => ({ bucket, writerId, intervals: [1, 1] })),
      });
    } else if (write) {
      const after = writerIds.map((writerId, n) =>
        sealEntry({ ...write, writerId, seq: 1, stamp: createStamp(begunAt + n) }),
      );
      store.commit({ ...unchanged, puts: [{ bucket, key: write.key, before: [], after }] });
    }
  }
  await store.close();
}
