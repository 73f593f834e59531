/**
 * Reports which keys of a store change, to a listener that has no way to handle an error. A live view does not fit,
 * because it would keep every value in memory.
 */
import { type FeedFollower, followFeed } from '../../client/follow-feed.ts';
import type { FeedItem } from '../../contract/types/options.ts';
import type { ItemStore } from './item-store.ts';

type Listener = (event: 'update' | 'remove', key: string) => void;

/**
 * Resolves once the feed has started, with a function that stops it. After a failure, it logs the error,
 * starts another feed, and reports every key, because any of them may have changed.
 */
export async function followKeys(items: ItemStore, listener: Listener): Promise<() => void> {
  const bucket = await items.bucket.open();
  const controller = new AbortController();
  const { signal } = controller;
  const stop = (): void => controller.abort();
  /** The keys that exist, by their stored form. A peer that has lost its data cannot report which keys are gone. */
  let keys: Map<string, string> | undefined;
  let mustList = true;

  const notify: Listener = (event, key) => {
    if (event === 'remove') keys?.delete(items.toStoredKey(key));
    else keys?.set(items.toStoredKey(key), key);
    try {
      if (!signal.aborted) listener(event, key);
    } catch (error) {
      console.error(error);
    }
  };

  async function listKeys(): Promise<void> {
    const listed = await items.listKeys('');
    const current = new Map(listed.map((key) => [items.toStoredKey(key), key]));
    mustList = false;
    if (!keys) {
      keys = current;
      return;
    }
    for (const [storedKey, key] of keys) {
      if (!current.has(storedKey)) notify('remove', key);
    }
    for (const key of listed) notify('update', key);
  }

  return new Promise((resolve, reject) => {
    const follower: FeedFollower<FeedItem<unknown>> = {
      open: (options) => bucket.changes({ ...options, ...items.toRange('') }),
      async onPage({ changes }) {
        if (mustList) await listKeys();
        resolve(stop);
        for (const change of changes) {
          const key = items.toItem(change.key, change.value)?.key ?? keys?.get(change.key);
          if (key !== undefined) notify(change.deleted ? 'remove' : 'update', key);
        }
      },
      onFailure(error) {
        if (!keys) throw error;
        if (!mustList) console.error(error);
        mustList = true;
      },
    };
    followFeed(follower, signal).then(() => resolve(stop), reject);
  });
}
