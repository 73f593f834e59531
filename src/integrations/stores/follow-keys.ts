/** Reports which keys of a bucket change, to a listener that has no way to handle an error. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { AsyncStream, Bucket } from '../../contract/database.js';
import type { FeedItem } from '../../contract/types/options.js';
import { hasCode } from './has-code.js';

const RETRY_DELAY_MS = 1000;

type Listener = (event: 'update' | 'remove', key: string) => void;

interface Feed {
  readonly changes: AsyncStream<FeedItem<unknown>>;
  /** The keys that exist. A peer that has lost its data cannot report which keys are gone. */
  readonly keys: Set<string>;
}

/**
 * Resolves once the feed has started, with a function that stops it. After a failure, it logs the error,
 * starts another feed, and reports every key, because any of them may have changed.
 */
export async function followKeys(bucket: Bucket<unknown>, listener: Listener): Promise<() => void> {
  const controller = new AbortController();
  const { signal } = controller;
  const isFinal = (error: unknown): boolean => signal.aborted || hasCode(error, 'CLOSED');

  const notify: Listener = (event, key) => {
    try {
      if (!signal.aborted) listener(event, key);
    } catch (error) {
      console.error(error);
    }
  };

  async function reopen(): Promise<Feed | undefined> {
    while (true) {
      try {
        await sleep(RETRY_DELAY_MS, undefined, { signal, ref: false });
        return await openFeed(bucket, signal);
      } catch (error) {
        if (isFinal(error)) return undefined;
      }
    }
  }

  async function follow(feed: Feed): Promise<void> {
    while (true) {
      try {
        await readFeed(feed, notify);
        return;
      } catch (error) {
        if (isFinal(error)) return;
        console.error(error);
      }
      const next = await reopen();
      if (!next) return;
      for (const key of feed.keys) {
        if (!next.keys.has(key)) notify('remove', key);
      }
      for (const key of next.keys) notify('update', key);
      feed = next;
    }
  }

  void follow(await openFeed(bucket, signal));
  return () => controller.abort();
}

async function openFeed(bucket: Bucket<unknown>, signal: AbortSignal): Promise<Feed> {
  const changes = bucket.changes({ signal });
  // The first item confirms that the peer has started the feed.
  await changes.next();
  try {
    return { changes, keys: new Set(await bucket.keys({ signal }).toArray()) };
  } catch (error) {
    await changes.return();
    throw error;
  }
}

async function readFeed({ changes, keys }: Feed, notify: Listener): Promise<void> {
  for await (const { key, deleted } of changes) {
    if (key === undefined) continue;
    if (deleted) keys.delete(key);
    else keys.add(key);
    notify(deleted ? 'remove' : 'update', key);
  }
}
