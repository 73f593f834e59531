/**
 * The `Invoker` of an embedded peer. It calls the dispatcher directly: nothing is serialised, and a read that
 * needs no I/O returns synchronously.
 */
import type { CallContext, Invoker, StreamItem, StreamSource } from '../contract/invoker.ts';
import type { ArgsOf, OperationName, ReplyOf } from '../contract/operations/operation-map.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import { formatStoredChange, STORED_CODEC } from '../contract/value-codec.ts';
import { StreamBuffer } from '../plumbing/async/stream-buffer.ts';
import { toFeedItems, type TopicMessage } from '../contract/types/watch-and-topic-events.ts';
import { createLocalRouter } from '../services/placement/local-router.ts';
import type { FullCaller, Dispatcher } from '../services/dispatcher.ts';
import { MAX_CACHED_VALUE_BYTES } from '../services/kv/reads/value-cache.ts';
import type { Services } from '../services/services.ts';
import { openFeed, type StreamScope } from '../services/watch/routed-streams.ts';
import { RoutedWatch } from '../services/watch/routed-watch.ts';
import type { Subscriptions } from '../services/define-operation.ts';
import { assert } from '../model/base/errors.ts';
import { CallScheduler } from '../client/flow/call-scheduler.ts';
import { MAX_WAITING_BYTES } from '../client/client-limits.ts';
import { processHeap } from '../runtime/js-heap.ts';
import { CallWindow } from '../client/flow/call-window.ts';
import { namesKeys, OPERATION_TABLE } from '../contract/operations/operation-table.ts';
import { MAX_WRITE_BYTES } from '../runtime/pending-requests.ts';
import { ConditionVariable } from '../plumbing/async/condition-variable.ts';
import { measureArguments } from '../contract/measure-arguments.ts';
import type { Options } from '../contract/shared-options.ts';
import { getTextOption } from '../contract/operations/call-keys.ts';
import { findPeerListener } from '../client/serving-peer.ts';
import { rememberLast } from '../plumbing/remember-last.ts';
import { timed } from '../services/meter.ts';
import { DEFAULT_CALL_TIMEOUT_MS } from '../services/call-waits.ts';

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
    usage: defaultCaller.services.diagnostics.clients.embedded,
    maxPageBytes: MAX_LOCAL_PAGE_BYTES,
    minValueBytes: MAX_CACHED_VALUE_BYTES + 1,
    getOwner: () => services.ephemeral.embeddedOwner,
  };
  // The facade repeats a lock request, and needs the error of an attempt to say why the request waits.
  const lockCaller: FullCaller = { ...caller, replyWithinMs: DEFAULT_CALL_TIMEOUT_MS };
  return {
    limits: caller.limits,
    stalls: services.lagGuard,
    decode: (text) => defaultCaller.services.kv.decode(text),
    call(name, args, options, context) {
      const signal = context?.signal;
      const baseCaller = name === 'lock' ? lockCaller : caller;
      const abortableCaller = signal ? { ...baseCaller, signal } : baseCaller;
      const withSession = addSession(options, context?.session?.getToken());
      return dispatcher.call<typeof name, 'stored'>(name, args, withSession, abortableCaller);
    },
    stream(name, args, options, sessionToken) {
      const watches = new LocalSubscription(caller);
      const started = dispatcher.call(name, args, addSession(options, sessionToken), { ...caller, watches });
      if (!(started instanceof Promise)) return watches.source;
      // Only a session or a remote holder can delay the start.
      return deferSource(started.then(() => watches.source));
    },
    close,
  };
}

/** The dispatcher takes a session token as an option, because plain Socket.IO clients pass it that way. */
const addSession = (options: unknown, session: string | undefined): unknown =>
  session === undefined ? options : Object.assign({ session }, options);

/** Adds the application's calls to the metrics and the slow-call log, and this peer to their traces. */
export function observeCalls(invoker: Invoker, { engine, diagnostics }: Services, peerName: string): Invoker {
  const recorder = diagnostics.calls;
  // The closures are outside `call`, so that a call that is not timed allocates nothing.
  const callTimed = <N extends OperationName>(
    weight: number,
    operation: N,
    args: ArgsOf<N>,
    options: unknown,
    context?: CallContext,
  ) =>
    timed(
      () => invoker.call(operation, args, options, context),
      (outcome, durationMs) => {
        const bucket = getTextOption(options, 'bucket');
        recorder.record({ operation, bucket, caller: 'embedded', outcome, durationMs }, weight);
      },
    );
  return {
    ...invoker,
    call(name, args, options, context) {
      findPeerListener()?.({ id: engine.peerId, name: peerName, url: undefined });
      const weight = recorder.nextWeight();
      if (weight === 0) return invoker.call(name, args, options, context);
      return callTimed(weight, name, args, options, context);
    },
  };
}

/** The share of the peer's limits on pending writes that the window of its own application has. */
const WINDOW_SHARE = 1 / 4;
const WAITING_HEAP_SHARE = 1 / 8;
/** The limits of leader buckets and forwarded calls are not configurable, and are above this. */
const MAX_EMBEDDED_CALLS = 5_000;
/** An embedded peer has no option `timeoutMs`, but a call must not start long after its caller has given up. */
const MAX_QUEUE_WAIT_MS = 60_000;

/**
 * Keeps the calls of a key in order, and makes a burst wait. `close` first lets the pending calls finish.
 * @param pendingWrites the setting `limits.pendingWrites`
 */
export function scheduleCalls(
  invoker: Invoker,
  { engine, placement, lagGuard, decider }: Services,
  pendingWrites: number,
): Invoker {
  const calls = Math.min(MAX_EMBEDDED_CALLS, WINDOW_SHARE * pendingWrites);
  const orderedBuckets = new Set(placement.listOrderedBuckets());
  const maxWaitingBytes = Math.min(MAX_WAITING_BYTES, WAITING_HEAP_SHARE * processHeap.maxBytes);
  const window = new CallWindow({ calls, bytes: WINDOW_SHARE * MAX_WRITE_BYTES }, maxWaitingBytes);
  const scheduler = new CallScheduler(window, orderedBuckets, (bucket) => placement.hasLeader(bucket));
  /** @param started the reply, if the call has started already */
  const schedule = <N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown,
    context?: CallContext,
    started?: Promise<ReplyOf<N, 'stored'>>,
  ): MaybePromise<ReplyOf<N, 'stored'>> => {
    const deadline = performance.now() + MAX_QUEUE_WAIT_MS;
    const call = { name, args, options, signal: context?.signal, deadline, bytes: measureArguments(args) };
    return scheduler.run(call, () => started ?? invoker.call(name, args, options, context));
  };
  return {
    ...invoker,
    call(name, args, options, context) {
      const traits = OPERATION_TABLE[name];
      // The scheduler would add a fifth to the cost of a local call, so it starts only under load.
      const hasRoom =
        !traits.isWrite || (namesKeys(traits) && engine.writeLoad + decider.load < WINDOW_SHARE);
      const isCrowded = lagGuard.heldCount >= calls;
      if (hasRoom && !isCrowded && scheduler.mayBypass(options)) {
        return invoker.call(name, args, options, context);
      }
      const readsOneKey = traits.subject === 'key' && !traits.isWrite;
      if (!readsOneKey || isCrowded || !scheduler.isIdle) return schedule(name, args, options, context);
      // No later call can overtake a read that returns at once, so only one that waits needs a place in the order.
      const reply = invoker.call(name, args, options, context);
      return reply instanceof Promise ? schedule(name, args, options, context, reply) : reply;
    },
    async close(pendingCalls) {
      if (pendingCalls) await pendingCalls;
      await invoker.close();
    },
  };
}

/** The reader stops an embedded stream through its iterator, so the stream needs no id. */
const NO_ID = '';

/** Holds the one stream that the handler of a call starts. */
class LocalSubscription implements Subscriptions {
  readonly #caller: FullCaller;
  #source: StreamSource | undefined;

  constructor(caller: FullCaller) {
    this.#caller = caller;
  }

  get source(): StreamSource {
    assert(this.#source !== undefined, 'the handler must start a stream');
    return this.#source;
  }

  start(bucket: string, prefix: string, _raw: boolean, since?: string): string {
    this.#source = openWatch(this.#caller, { bucket, prefix }, since);
    return NO_ID;
  }

  follow(bucket: string, prefix: string, since: string, options: Options): string {
    this.#source = readFeed(this.#caller, { bucket, prefix }, since, options);
    return NO_ID;
  }

  subscribe(pattern: string): string {
    this.#source = openSubscription(this.#caller.services, pattern);
    return NO_ID;
  }

  stop(): boolean {
    return false;
  }
}

/** Returns a stream that reads from `opening` once it has started. */
function deferSource(opening: Promise<StreamSource>): StreamSource {
  const ended = new ConditionVariable();
  const openedOrEnded = Promise.race([opening, ended.wait().then(() => undefined)]);
  // Only `next` reports a failed start. `return` and `end` then have nothing to stop.
  const settled = openedOrEnded.catch(() => undefined);
  const end = (): void => {
    ended.notify();
    opening.then((source) => source.end()).catch(() => undefined);
  };
  return {
    async next() {
      const source = await openedOrEnded;
      return source ? source.next() : { done: true, value: undefined };
    },
    async return() {
      end();
      const source = await settled;
      return source?.return() ?? { done: true, value: undefined };
    },
    end,
  };
}

/** The watches of a key receive each change one after the other. */
const formatSharedChange = rememberLast(formatStoredChange);

function openWatch(caller: FullCaller, scope: StreamScope, since: string | undefined): StreamSource {
  const watch = new RoutedWatch(caller, scope, since, {
    onChange(change) {
      const size = change.key.length + (change.value?.length ?? 0);
      buffer.push(formatSharedChange(change), size);
    },
    onEnd: (error) => buffer.fail(error),
  });
  const stop = (): void => watch.stop();
  const buffer: StreamBuffer<StreamItem> = new StreamBuffer<StreamItem>(() => stop, {
    getCursor: () => watch.cursor,
  });
  return buffer;
}

function openSubscription({ pubsub }: Services, pattern: string): StreamSource {
  const buffer = new StreamBuffer<StreamItem>((push): (() => void) => {
    const onMessage = (event: TopicMessage): void => push(event, event.message.length);
    return pubsub.subscribe(pattern, {
      onMessage,
      getReader: () => buffer,
      onGap: () => push({ status: 'gap' }, 0),
      onEnd: (error) => buffer.fail(error),
    });
  });
  return buffer;
}

/** Opens a change feed. It needs no buffer, because the reader pulls changes from the store on demand. */
function readFeed(caller: FullCaller, scope: StreamScope, since: string, options: Options): StreamSource {
  const ending = new AbortController();
  const feed = openFeed(caller, scope, since, ending.signal, options);
  async function* readItems(): AsyncGenerator<StreamItem, undefined> {
    for await (const batch of feed) {
      for (const item of toFeedItems(batch, formatStoredChange, options.purpose)) yield item;
    }
  }
  const items = readItems();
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
