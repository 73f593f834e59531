import type { TableRegistry } from '../../model/base/table-registry.ts';
import { ChangeBuffer, type StartWatch } from './change-buffer.ts';

const MAX_STARTING_WATCHES = 8_192;
/** The first pull follows once every shard has returned a cursor, which may need a dial. */
const MAX_WAIT_MS = 5_000;

interface StartingWatch {
  readonly buffer: ChangeBuffer;
  readonly timer: NodeJS.Timeout;
}

/**
 * Buffers the changes of routed watches between the call that returns the start cursor and the first pull. A
 * watch that finds no buffer reads those changes from the feed, which has only the latest value of each key.
 */
export class StartingWatches {
  /** The oldest watch of each position comes first. */
  readonly #byPosition = new Map<string, StartingWatch[]>();
  #count = 0;

  constructor(tables: TableRegistry) {
    tables.register('starting_watches', MAX_STARTING_WATCHES, () => this.#count);
  }

  /** @param cursor the present position of the bucket */
  add(cursor: string, prefix: string, watch: StartWatch): void {
    if (this.#count === MAX_STARTING_WATCHES) return;
    const buffer = new ChangeBuffer(watch);
    // The first `take` starts the buffering.
    buffer.take('watch');
    const timer = setTimeout(() => this.take(cursor, prefix)?.close(), MAX_WAIT_MS).unref();
    const watches = this.#byPosition.getOrInsertComputed(toPosition(cursor, prefix), () => []);
    watches.push({ buffer, timer });
    this.#count++;
  }

  /** Returns a buffer with all changes that follow the cursor, if there is one. */
  take(cursor: string, prefix: string): ChangeBuffer | undefined {
    const position = toPosition(cursor, prefix);
    const watches = this.#byPosition.get(position) ?? [];
    const oldest = watches.shift();
    if (!oldest) return undefined;
    if (watches.length === 0) this.#byPosition.delete(position);
    clearTimeout(oldest.timer);
    this.#count--;
    return oldest.buffer;
  }
}

/** A cursor names its bucket, but a reader could forge the checksum of another prefix. */
const toPosition = (cursor: string, prefix: string): string => JSON.stringify([cursor, prefix]);
