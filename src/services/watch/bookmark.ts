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

  get cursor(): string {
    return this.#cursor;
  }
}
