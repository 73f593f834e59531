import { Fifo } from '../../model/base/collections.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { ConditionVariable } from './condition-variable.ts';

/** Data that a receiver has not read yet. */
export interface Backlog {
  readonly bytes: number;
  /** Resolves when `bytes` may have fallen, or when the receiver has gone. The caller must then check again. */
  whenDrained(): Promise<void>;
}

/**
 * The maximum total size of unread items, in MiB. The data that arrives in one event loop iteration is far
 * below this limit, even while a peer catches up. A reader that keeps reading therefore never overflows the
 * buffer.
 */
const CAPACITY_MIB = 64;
/** The memory overhead of a change, in addition to its key and value, in bytes. */
const CHANGE_BYTES = 256;

const MIB = 2 ** 20;

interface BufferOptions {
  readonly capacityMib?: number;
  /** Returns the cursor from which a watch can resume after an overflow. */
  readonly getCursor?: () => string | undefined;
}

/** Starts a producer, which calls `push`. Returns the function that stops it. */
type StartProducer<T> = (push: StreamBuffer<T>['push']) => () => void;

interface Buffered<T> {
  readonly item: T;
  readonly bytes: number;
}

/**
 * Turns pushed items into an async iterator with a bounded buffer. A reader that falls too far behind gets
 * `WATCH_OVERFLOW` instead of exhausting the process's memory.
 */
export class StreamBuffer<T> implements AsyncIterableIterator<T> {
  #items = new Fifo<Buffered<T>>();
  #bufferedBytes = 0;
  readonly #drained = new ConditionVariable();
  readonly #capacityMib: number;
  readonly #getCursor: (() => string | undefined) | undefined;
  readonly #waiting: { resolve(result: IteratorResult<T>): void; reject(error: RumeurError): void }[] = [];
  #stop: (() => void) | undefined;
  #ended = false;
  #failure: RumeurError | undefined;

  constructor(start: StartProducer<T>, { capacityMib = CAPACITY_MIB, getCursor }: BufferOptions = {}) {
    this.#getCursor = getCursor;
    this.#capacityMib = capacityMib;
    this.#stop = start((item, bytes) => this.push(item, bytes));
  }

  /** The size of the unread items. */
  get bytes(): number {
    return this.#bufferedBytes;
  }

  whenDrained(): Promise<void> {
    return this.#drained.wait();
  }

  push(item: T, contentBytes: number): void {
    if (this.#ended) return;
    const waiting = this.#waiting.shift();
    if (waiting) {
      waiting.resolve({ value: item, done: false });
      return;
    }
    const bytes = contentBytes + CHANGE_BYTES;
    if (this.#bufferedBytes + bytes > this.#capacityMib * MIB) {
      const message = `more than ${this.#capacityMib} MiB of changes were not read`;
      this.fail(createOverflowError(message, this.#getCursor?.()));
      return;
    }
    this.#items.push({ item, bytes });
    this.#bufferedBytes += bytes;
  }

  /** Ends the stream with an error. The reader gets the buffered items first. */
  fail(error: RumeurError): void {
    if (this.#ended) return;
    const waiting = this.#waiting.shift();
    if (waiting) waiting.reject(error);
    else this.#failure = error;
    this.end();
  }

  /** Ends the stream. The buffered items can still be read. */
  end(): void {
    this.#ended = true;
    this.#stop?.();
    this.#stop = undefined;
    for (const waiting of this.#waiting.splice(0)) waiting.resolve({ value: undefined, done: true });
  }

  next(): Promise<IteratorResult<T>> {
    const next = this.#items.shift();
    if (next) {
      this.#bufferedBytes -= next.bytes;
      this.#drained.notify();
      return Promise.resolve({ value: next.item, done: false });
    }
    if (this.#failure) {
      const error = this.#failure;
      this.#failure = undefined;
      return Promise.reject(error);
    }
    if (this.#ended) return Promise.resolve({ value: undefined, done: true });
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  return(): Promise<IteratorResult<T>> {
    this.#items = new Fifo();
    this.#bufferedBytes = 0;
    this.#drained.notify();
    this.end();
    return Promise.resolve({ value: undefined, done: true });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/**
 * Creates a `WATCH_OVERFLOW` error.
 * @param cursor the position from which a watch can resume. This position is never later than the last change
 *   that the reader has received.
 */
export function createOverflowError(message: string, cursor: string | undefined): RumeurError {
  if (cursor === undefined) {
    return new RumeurError('WATCH_OVERFLOW', message, {
      hint: 'read faster, or narrow the prefix or pattern',
    });
  }
  return new RumeurError('WATCH_OVERFLOW', message, {
    hint: 'watch again with the "since" option set to details.cursor. The resumed stream misses no changes',
    details: { cursor },
  });
}
