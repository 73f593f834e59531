/**
 * Reports which keys of a bucket change, to a listener that has no way to handle an error. A live view does not fit,
 * because it would keep every value of the bucket in memory.
 */
import type { Bucket } from '../../contract/database.js';
import { type FeedFollower, followFeed } from '../../contract/follow-feed.js';
import type { FeedItem } from '../../contract/types/options.js';

type Listener = (event: 'update' | 'remove', key: string) => void;

/**
 * Resolves once the feed has started, with a function that stops it. After a failure, it logs the error,
 * starts another feed, and reports every key, because any of them may have changed.
 */
export function followKeys(bucket: Bucket<unknown>, listener: Listener): Promise<() => void> {
  const controller = new AbortController();
  const { signal } = controller;
  const stop = (): void => controller.abort();
  /** The keys that exist. A peer that has lost its data cannot report which keys are gone. */
  let keys: Set<string> | undefined;
  let mustList = true;

  const notify: Listener = (event, key) => {
    if (event === 'remove') keys?.delete(key);
    else keys?.add(key);
    try {
      if (!signal.aborted) listener(event, key);
    } catch (error) {
      console.error(error);
    }
  };

  async function listKeys(): Promise<void> {
    const current = new Set(await bucket.keys({ signal }).toArray());
    mustList = false;
    if (!keys) {
      keys = current;
      return;
    }
    for (const key of keys) {
      if (!current.has(key)) notify('remove', key);
    }
    for (const key of current) notify('update', key);
  }

  return new Promise((resolve, reject) => {
    const follower: FeedFollower<FeedItem<unknown>> = {
      open: (options) => bucket.changes(options),
      async onPage({ changes }) {
        if (mustList) await listKeys();
        resolve(stop);
        for (const { key, deleted } of changes) notify(deleted ? 'remove' : 'update', key);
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
