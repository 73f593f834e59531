/**
 * The `Invoker` of an embedded peer. It calls the dispatcher directly: nothing is serialised, and a read that
 * needs no I/O returns synchronously.
 */
import type { Invoker, StreamItem, StreamSource } from '../contract/invoker.js';
import { formatChange, STORED_CODEC } from '../contract/value-codec.js';
import { StreamBuffer } from '../contract/stream-buffer.js';
import { type RowChange, type FeedBatch, toCursorField } from '../contract/types/watch-and-topic-events.js';
import { createLocalRouter } from '../services/placement/local-router.js';
import type { FullCaller, Dispatcher } from '../services/dispatcher.js';
import type { Services } from '../services/services.js';
import { CursorCache } from '../services/watch/cursor-cache.js';
import { openFeed, RoutedWatch, type StreamScope } from '../services/watch/routed-streams.js';

/**
 * The page size for embedded peers. Small pages keep the event loop responsive, and extra pages are cheap
 * because there is no network round trip.
 */
const MAX_LOCAL_PAGE_BYTES = 2 ** 20;

/** @param services replaces the dispatcher's services, for example to read from a snapshot */
export function createLocalInvoker(
  dispatcher: Dispatcher,
  close: () => Promise<void>,
  services = dispatcher.defaultCaller.services,
): Invoker {
  // The `Database` facade in this process has already validated and encoded the values, so `encode` returns
  // them unchanged.
  const codec = { ...STORED_CODEC, encode: (text: unknown) => text as string };
  const { defaultCaller } = dispatcher;
  const isSnapshot = services !== defaultCaller.services;
  const caller: FullCaller = {
    ...defaultCaller,
    services,
    router: isSnapshot ? createLocalRouter(services.engine) : defaultCaller.router,
    codec,
    maxPageBytes: MAX_LOCAL_PAGE_BYTES,
    getOwner: () => services.ephemeral.embeddedOwner,
  };
  return {
    limits: caller.limits,
    call: (name, args, options, _kind, signal) =>
      dispatcher.call<typeof name, 'stored'>(name, args, options, signal ? { ...caller, signal } : caller),
    stream(name, args, options) {
      let source: StreamSource | undefined;
      const keep = (opened: StreamSource): string => {
        source = opened;
        return '';
      };
      const watches: FullCaller['watches'] = {
        start: (bucket, prefix, _raw, since) =>
          keep(openWatch(new RoutedWatch(caller, { bucket, prefix }, since))),
        follow: (bucket, prefix, since) => keep(readFeed(caller, { bucket, prefix }, since)),
        subscribe: (pattern) => keep(openSubscription(services, pattern)),
        stop: () => false,
      };
      // Only a session or a remote holder can delay the start.
      const started = dispatcher.call(name, args, options, { ...caller, watches });
      const getSource = (): StreamSource => source as StreamSource;
      return started instanceof Promise ? deferSource(started.then(getSource)) : getSource();
    },
    close,
  };
}

/** Returns a stream that reads from `opening` once it has started. */
function deferSource(opening: Promise<StreamSource>): StreamSource {
  const opened = opening.catch(() => undefined);
  return {
    next: async () => (await opening).next(),
    return: async () => (await (await opened)?.return?.()) ?? { done: true, value: undefined },
    end: () => void opened.then((source) => source?.end()),
  };
}

const toItem = (change: RowChange): StreamItem => formatChange(change, (value) => ({ value }));

function openWatch(watch: RoutedWatch): StreamSource {
  const cursorCache = new CursorCache(watch.getCursor);
  const buffer = new StreamBuffer<StreamItem>(
    (push): (() => void) => {
      const onChange = (change: RowChange): void => {
        cursorCache.countDelivery();
        push(toItem(change), change.key.length + (change.value?.length ?? 0));
      };
      return watch.start(onChange, (error) => buffer.fail(error));
    },
    { getCursor: () => cursorCache.cursor },
  );
  return buffer;
}

const openSubscription = ({ pubsub }: Services, pattern: string): StreamSource =>
  new StreamBuffer((push) => pubsub.subscribe(pattern, (one) => push({ ...one }, one.message.length)));

/** Opens a change feed. It needs no buffer, because the reader pulls changes from the store on demand. */
function readFeed(caller: FullCaller, scope: StreamScope, since: string): StreamSource {
  const ending = new AbortController();
  const items = flattenFeed(openFeed(caller, scope, since, ending.signal));
  return {
    next: () => items.next(),
    // Abort before calling `return`. Otherwise a generator that is waiting for a change would not finish
    // until that change arrives.
    return: () => {
      ending.abort();
      return items.return(undefined);
    },
    end: () => ending.abort(),
  };
}

async function* flattenFeed(feed: AsyncIterable<FeedBatch>): AsyncGenerator<StreamItem, undefined> {
  for await (const { rows, cursor, isUpToDate } of feed) {
    for (const [i, row] of rows.entries()) {
      yield i < rows.length - 1 ? toItem(row) : { ...toItem(row), ...toCursorField(cursor) };
    }
    if (isUpToDate) yield { upToDate: true, cursor };
  }
}
