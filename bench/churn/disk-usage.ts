import { newId } from '../../src/runtime/new-id.js';
import { openStore } from '../../src/storage/open-store.js';

/** What a store takes on the disk, bytes. */
export interface FileUse {
  /** All segments of its log. */
  readonly file: number;
  /** About what of them stands. */
  readonly live: number;
}

/** Of a peer that has been closed. */
export async function fileUseOf(directory: string): Promise<FileUse> {
  const store = await openStore({ directory, newId });
  try {
    const { fileBytes = 0, liveBytes = 0 } = store.sizes() ?? {};
    return { file: fileBytes, live: liveBytes };
  } finally {
    await store.close();
  }
}
