import { type RumeurError, toRumeurError } from '../../model/base/errors.ts';

/**
 * Holds the events of one watch until the writes that they report are in the log.
 *
 * A write is readable slightly earlier. If the process crashes in between, the write is lost, and a watch that
 * resumes after the restart has no change with which to take the value back. The limit on the disk backlog
 * bounds the number of held events.
 */
export class WrittenChanges {
  readonly #whenWritten: () => Promise<void>;
  readonly #onFailure: (error: RumeurError) => void;
  readonly #held: (() => void)[] = [];
  #isDraining = false;

  /** @param onFailure called if the log fails. No event is sent after that, so it must end the watch. */
  constructor(whenWritten: () => Promise<void>, onFailure: (error: RumeurError) => void) {
    this.#whenWritten = whenWritten;
    this.#onFailure = onFailure;
  }

  /** Calls `send` after the earlier events, once all writes that are readable now are in the log. */
  hold(send: () => void): void {
    this.#held.push(send);
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.#drain().catch((thrown: unknown) => this.#onFailure(toRumeurError(thrown)));
  }

  async #drain(): Promise<void> {
    // The other changes of the current commit share the first wait.
    await Promise.resolve();
    while (this.#held.length > 0) {
      const events = this.#held.splice(0);
      await this.#whenWritten();
      for (const send of events) send();
    }
    this.#isDraining = false;
  }
}
