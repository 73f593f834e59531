import { RumeurError } from '../model/base/errors.js';

/** Changes between two cursors: one takes longer to make than a change to tell. */
const EVERY = 1000;

/** A recent cursor of a watch of single changes: all that it covers was handed to the reader. */
export class Bookmark {
  readonly #present: () => string;
  #cursor: string;
  #count = 0;

  /** @param present the cursor that covers all that this peer has */
  constructor(present: () => string) {
    this.#present = present;
    this.#cursor = present();
  }

  /** One more change was handed over. */
  told(): void {
    // Not at once: the peer has the other changes of this step already, and they are still to be told.
    if (++this.#count % EVERY === 0) queueMicrotask(() => (this.#cursor = this.#present()));
  }

  /** What a reader hears who has fallen too far behind. */
  overflow(message: string): RumeurError {
    return new RumeurError('WATCH_OVERFLOW', message, {
      hint: 'watch again with details.cursor as since: that misses nothing, however slowly it is read',
      details: { cursor: this.#cursor },
    });
  }
}
