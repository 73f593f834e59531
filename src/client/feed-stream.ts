import { toChange } from './peer-input.js';
import type { FeedItem } from '../contract/types/options.js';
import type { Gate } from './call-guard.js';
import type { Told } from '../contract/types/events.js';

/**
 * A feed as an iterator of single items. It ends by itself when the gate is shut, and at once when it is left: a plain
 * generator would go on waiting for the next change.
 * @param open begins the feed, which ends with its signal
 */
export function feedItems<T>(
  open: (signal: AbortSignal) => AsyncIterable<Told>,
  gate: Gate,
): AsyncIterableIterator<FeedItem<T>> {
  const ending = new AbortController();
  const feed = open(ending.signal);
  const forget = gate.whenShut(() => ending.abort());
  const items = itemsOf<T>(feed, forget);
  return {
    next: () => items.next(),
    return: () => {
      forget();
      ending.abort();
      return items.return(undefined);
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}

async function* itemsOf<T>(
  feed: AsyncIterable<Told>,
  end: () => void,
): AsyncGenerator<FeedItem<T>, undefined> {
  try {
    for await (const { rows, cursor, isUpToDate } of feed) {
      for (const row of rows.slice(0, -1)) yield toChange<T>(row);
      for (const row of rows.slice(-1)) yield { ...toChange<T>(row), cursor };
      if (isUpToDate) yield { upToDate: true, cursor };
    }
  } finally {
    end();
  }
}
