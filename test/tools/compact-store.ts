import { openStore } from '../../src/storage/open-store.ts';

/** Rewrites the log of a stopped peer, as its background compaction would. Unlike `compact`, it collects nothing. */
export async function compactStore(directory: string, newId: () => string): Promise<void> {
  const readable = await openStore({ directory, newId });
  const store = await readable.begin();
  try {
    await store.compact();
  } finally {
    await store.close();
  }
}
