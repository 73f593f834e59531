import { RumeurError } from '../model/base/errors.js';

/**
 * What a slow reader may leave waiting, in MiB: much more than comes in one turn of the event loop while a peer catches up,
 * so that who reads whenever there is something never loses any.
 */
const CAPACITY_MIB = 64;
/** What a change takes up beside its key and value, in bytes. */
const CHANGE_BYTES = 256;

interface Buffered<T> {
  readonly item: T;
  readonly bytes: number;
}

/**
 * Turns calls into an async iterator with a bounded buffer: a reader that falls too far behind gets `WATCH_OVERFLOW`
 * rather than the process its memory.
 */
export class StreamBuffer<T> implements AsyncIterableIterator<T> {
  /** What came last is last. */
  #coming: Buffered<T>[] = [];
  /** What is read next is last: to take the first of a long list would move all others. */
  #going: Buffered<T>[] = [];
  #bufferedBytes = 0;
  readonly #capacityMib: number;
  readonly #getCursor: (() => string | undefined) | undefined;
  readonly #waiting: { resolve(result: IteratorResult<T>): void; reject(error: RumeurError): void }[] = [];
  #stop: (() => void) | undefined;
  #ended = false;
  #failure: RumeurError | undefined;

  /**
   * @param start begins to call `push`, and returns the function that stops it
   * @param options `getCursor` returns the cursor from which a watch can resume after an overflow
   */
  constructor(
    start: (push: (item: T, bytes: number) => void) => () => void,
    {
      capacityMib = CAPACITY_MIB,
      getCursor,
    }: { capacityMib?: number; getCursor?: () => string | undefined } = {},
  ) {
    this.#getCursor = getCursor;
    this.#capacityMib = capacityMib;
    this.#stop = start((item, bytes) => this.#push(item, bytes + CHANGE_BYTES));
  }

  /** The size of the unread items. */
  get bytes(): number {
    return this.#bufferedBytes;
  }

  #push(item: T, bytes: number): void {
    if (this.#ended) return;
    const waiting = this.#waiting.shift();
    if (waiting) return waiting.resolve({ value: item, done: false });
    if (this.#bufferedBytes + bytes > this.#capacityMib * 2 ** 20) return this.#overflow();
    this.#coming.push({ item, bytes });
    this.#bufferedBytes += bytes;
  }

  #overflow(): void {
    const message = `more than ${this.#capacityMib} MiB of changes were not read`;
    this.fail(createOverflowError(message, this.#getCursor?.()));
  }

  /** Ends the stream with an error; what is buffered can still be read before it. */
  fail(error: RumeurError): void {
    if (this.#ended) return;
    const waiting = this.#waiting.shift();
    if (waiting) waiting.reject(error);
    else this.#failure = error;
    this.end();
  }

  /** Ends the stream; what is buffered can still be read. */
  end(): void {
    this.#ended = true;
    this.#stop?.();
    this.#stop = undefined;
    for (const waiting of this.#waiting.splice(0)) waiting.resolve({ value: undefined, done: true });
  }

  next(): Promise<IteratorResult<T>> {
    if (this.#going.length === 0) {
      this.#going = this.#coming.reverse();
      this.#coming = [];
    }
    const next = this.#going.pop();
    if (next) {
      this.#bufferedBytes -= next.bytes;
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
    this.#coming = this.#going = [];
    this.#bufferedBytes = 0;
    this.end();
    return Promise.resolve({ value: undefined, done: true });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/** @param cursor of a watch: it covers only changes that the reader has received */
export function createOverflowError(message: string, cursor: string | undefined): RumeurError {
  if (cursor === undefined)
    return new RumeurError('WATCH_OVERFLOW', message, { hint: 'read faster, or listen to less' });
  return new RumeurError('WATCH_OVERFLOW', message, {
    hint: 'watch again with details.cursor as since: that misses nothing, however slowly it is read',
    details: { cursor },
  });
}
