/**
 * `rumeur/local`: a copy of one prefix of a leader bucket, which a web page reads and writes without a network.
 * It is a client, not a replica, and uses only the public API of `rumeur/client` and `whoami`.
 *
 * The design follows Replicache. A device stores the confirmed rows and a queue of writes, and shows the rows with
 * the queue replayed on top. An upload is the same replay, sent as one conditional batch. Read `merge.ts` and
 * `receipt.ts` first.
 *
 * @packageDocumentation
 */
import type { Json } from '../client/connect.ts';
import { checkBrowser } from './browser.ts';
import { LocalCopy } from './local-copy.ts';
import type { LocalBucket, LocalOptions } from './types.ts';
import { checkOptions } from './validation.ts';

export * from './types.ts';

/**
 * Opens the copy that this browser profile has stored, and syncs it in the background. It needs no network.
 *
 * ```ts
 * const todos = await openLocal<Todo>({
 *   name: userId,
 *   bucket: 'todos',
 *   prefix: `${userId}/`,
 *   connect: () => connect(url, { token: fetchToken }),
 * });
 * ```
 *
 * The snapshot's `error` reports the mistakes that only a peer detects, such as a bucket that is not a leader bucket.
 * @throws `ARGUMENT_INVALID`; `INVALID_STATE` without IndexedDB or HTTPS, or if a newer version has stored the
 *   data; `DISK_FAILED` or `DISK_FULL` if the browser refuses its storage
 */
export async function openLocal<T = Json>(options: LocalOptions): Promise<LocalBucket<T>> {
  checkOptions(options);
  checkBrowser();
  const copy = new LocalCopy(options);
  await copy.open();
  const { get, getSnapshot, subscribe, set, patch, batch, dismiss, close } = copy;
  return {
    get,
    getSnapshot,
    subscribe,
    set,
    patch,
    delete: copy.delete,
    batch,
    dismiss,
    close,
  } as LocalBucket<T>;
}
