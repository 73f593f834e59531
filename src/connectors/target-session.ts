import { unlessAborted, waitAtMost, whenAborted } from '../plumbing/async/abort.ts';
import { createBucketFilter } from '../model/base/wildcard-pattern.ts';
import type { Database } from '../contract/database.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { ParsedConnector } from '../contract/connectors/definition.ts';
import { type DeliveredCursors, type PreparedRecord, readStates, type RecordBuilder } from './records.ts';
import type { Sink, SinkSession } from '../contract/connectors/sink.ts';

const MAX_CLOSE_MS = 5000;
/** The part of a call's time limit that the target may use. The rest is for its response. */
const TARGET_TIME_SHARE = 0.9;

/** Returns a controller that is also aborted with its parents. Abort it to release them. */
export function createChildController(...parents: readonly AbortSignal[]): AbortController {
  const child = new AbortController();
  const aborted = parents.find((parent) => parent.aborted);
  if (aborted) {
    child.abort(aborted.reason);
  } else {
    for (const parent of parents) {
      const stopListening = whenAborted(parent, () => child.abort(parent.reason));
      whenAborted(child.signal, stopListening);
    }
  }
  return child;
}

/** One session of a sink, from `open` to `close`. Each call has a time limit and a named error. */
export class TargetSession {
  readonly sink: Sink;
  readonly #connector: ParsedConnector;
  readonly #ending: AbortController;

  constructor(sink: Sink, connector: ParsedConnector, signal?: AbortSignal) {
    this.sink = sink;
    this.#connector = connector;
    this.#ending = signal ? createChildController(signal) : new AbortController();
  }

  open(
    fields: Pick<SinkSession, 'source' | 'readSecret' | 'fence' | 'isTakeover'>,
  ): Promise<string | undefined> {
    const { name: connector, from } = this.#connector;
    const hasSeveralBuckets = from.bucket.includes('*');
    const timeoutMs = Math.ceil(TARGET_TIME_SHARE * this.#connector.timeoutMs);
    return this.call(() =>
      this.sink.open?.({
        ...fields,
        connector,
        from,
        hasSeveralBuckets,
        timeoutMs,
        signal: this.#ending.signal,
      }),
    );
  }

  /** @throws `TARGET_FAILED`, or the sink's own `RumeurError` */
  async call<T>(work: () => T | Promise<T>): Promise<T> {
    const { timeoutMs } = this.#connector;
    const { signal } = this.#ending;
    const fail = (message: string): RumeurError =>
      new RumeurError('TARGET_FAILED', message, { hint: 'check that the target is running and reachable' });
    const timer = setTimeout(() => {
      this.#ending.abort(fail(`the target did not respond within ${timeoutMs} ms`));
    }, timeoutMs);
    try {
      return await unlessAborted(signal, async () => await work());
    } catch (thrown) {
      signal.throwIfAborted();
      if (thrown instanceof RumeurError) throw thrown;
      throw fail(`the target failed: ${toRumeurError(thrown).message}`);
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Scans the target, and yields for each page the deletes of the keys that it should not have. Keys outside
   * the connector's source belong to other writers, and are ignored.
   */
  async *findExtraKeys(
    source: Database,
    records: RecordBuilder,
    includes = createBucketFilter(this.#connector.from.bucket),
    delivered?: DeliveredCursors,
  ): AsyncGenerator<PreparedRecord[]> {
    const pages = await this.call(() => {
      if (!this.sink.scan) return undefined;
      const scan = this.sink.scan();
      return scan[Symbol.asyncIterator]();
    });
    if (!pages) return;
    for (;;) {
      const page = await this.call(() => pages.next());
      if (page.done === true) return;
      const keys = page.value.filter(
        ({ bucket, key }) => includes(bucket) && key.startsWith(this.#connector.from.prefix),
      );
      const states = await readStates(source, keys, delivered);
      const current = await records.build(states);
      const deletes = current.filter(({ value, error }) => value === undefined && !error);
      yield deletes;
    }
  }

  /** Never rejects, because the caller needs the error that ended the session. */
  async close(): Promise<void> {
    this.#ending.abort();
    const closeSink = async (): Promise<void> => await this.sink.close?.();
    const closed = closeSink().catch(() => undefined);
    await waitAtMost(closed, MAX_CLOSE_MS);
  }
}
