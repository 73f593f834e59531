import { cpSync } from 'node:fs';
import { has, type Intervals } from '../../../src/model/base/intervals.ts';
import { newId } from '../../../src/runtime/new-id.ts';
import { verifyStore } from '../../../src/storage/offline-maintenance.ts';
import { openStore } from '../../../src/storage/open-store.ts';
import type { ReadableStore } from '../../../src/storage/store-types.ts';

/** Copies a data directory, except for the lock's sockets, which cannot be copied. */
export const copyStore = (from: string, to: string): void =>
  cpSync(from, to, { recursive: true, filter: (path) => !path.includes('in-use') });

interface StoredRow {
  readonly bucket: string;
  readonly key: string;
  readonly version: string;
  /** The JSON text, or `null` for a delete. */
  readonly text: string | null;
}

/** The contents of a store, and any corruption found while reading it. */
export interface StoreReading {
  readonly rows: readonly StoredRow[];
  /** Returns whether the store's version vector includes a version (`writerId.seq`). */
  readonly covers: (bucket: string, version: string) => boolean;
  readonly problems: readonly string[];
}

/** Reads a closed store without modifying it. */
export async function readStore(directory: string): Promise<StoreReading> {
  const problems: string[] = [];
  const store = await openStore({
    directory,
    newId,
    onCorruption: ({ message }) => void problems.push(message),
  });
  try {
    return { ...readContent(store), problems };
  } finally {
    await store.close();
  }
}

export function readContent({ view, stored }: ReadableStore): Omit<StoreReading, 'problems'> {
  const rows: StoredRow[] = [];
  for (const bucket of stored?.buckets.keys() ?? []) {
    for (const cell of view.cells(bucket, {})) {
      for (const entry of cell) {
        rows.push({
          bucket,
          key: entry.key,
          version: `${entry.writerId}.${entry.seq}`,
          text: entry.value,
        });
      }
    }
  }
  const vectors = new Map<string, Map<string, Intervals>>();
  for (const [name, { vector }] of stored?.buckets ?? []) vectors.set(name, new Map(vector.entries()));
  const covers = (bucket: string, version: string): boolean => {
    const at = version.lastIndexOf('.');
    const writerId = version.slice(0, at);
    const seq = Number(version.slice(at + 1));
    const intervals = vectors.get(bucket)?.get(writerId) ?? [];
    return has(intervals, seq);
  };
  return { rows, covers };
}

/** Verifies every byte of a closed store, and describes each corruption. */
export async function findCorruption(directory: string): Promise<string[]> {
  const { problems } = await verifyStore(directory, () => undefined);
  return problems.map(({ file, at }) => `${file} is corrupt at byte ${at}`);
}
