import { nanoid } from 'nanoid';
import { DEFAULT_BUCKET, type WriterId } from '../../src/model/base/ids.ts';
import { sealEntry } from '../../src/model/entry.ts';
import { createStamp } from '../../src/model/timestamp.ts';
import { openStore } from '../../src/storage/open-store.ts';
import { Frame } from '../../src/protocol/frame/frame.ts';

interface HistoryOptions {
  readonly writers: number;
  readonly writes: number;
  /** Whether to compact the log afterwards, so that it holds only the current writes. */
  readonly compact: boolean;
}

/**
 * Creates the data directory of a peer that has already received `writes` writes. The writes are spread over
 * 100 keys, and each is committed separately. They come from `writers` different writers in round-robin
 * order.
 */
export async function createHistory(
  directory: string,
  { writers, writes, compact }: HistoryOptions,
): Promise<void> {
  const opened = await openStore({ directory, newId: nanoid });
  const store = await opened.begin();
  const writerIds = Array.from({ length: writers }, () => nanoid<WriterId>());
  const begunAt = Date.now() - writes;
  for (let n = 0; n < writes; n++) {
    const writerId = writerIds[n % writers] as WriterId;
    const seq = Math.floor(n / writers) + 1;
    const entry = sealEntry({
      writerId,
      seq,
      stamp: createStamp(begunAt + n),
      key: `job${n % 100}`,
      value: String(n),
    });
    const vectors = [{ bucket: DEFAULT_BUCKET, writerId, intervals: [1, seq] }];
    store.commit({
      frames: [Frame.of(DEFAULT_BUCKET, [entry])],
      puts: [],
      vectors,
      gcWatermarks: [],
      dropped: [],
      members: [],
    });
    if (n % 1000 === 0) await store.committed();
  }
  if (compact) await store.compact();
  await store.close();
}
