import { type RumeurError, toRumeurError } from '../../model/base/errors.ts';

interface HeldEvent {
  readonly send: () => void;
  readonly onFailure: (error: RumeurError) => void;
}

/**
 * Holds the events of watches until the writes that they report are in the log. All watches share one queue, so
 * those of a connection receive each change together.
 *
 * A write is readable slightly earlier. If the process crashes in between, the write is lost, and a watch that
 * resumes after the restart has no change with which to take the value back. The limit on the disk backlog
 * bounds the number of held events.
 */
export class WrittenChanges {
  readonly #whenWritten: () => Promise<void>;
  readonly #held: HeldEvent[] = [];
  #isDraining = false;

  constructor(whenWritten: () => Promise<void>) {
    this.#whenWritten = whenWritten;
  }

  /**
   * Calls `send` after the earlier events, once all writes that are readable now are in the log.
   * @param onFailure called instead if the log fails, and also if `send` throws. It must end the watch.
   */
  hold(send: HeldEvent['send'], onFailure: HeldEvent['onFailure']): void {
    this.#held.push({ send, onFailure });
    if (this.#isDraining) return;
    this.#isDraining = true;
    void this.#drain();
  }

  async #drain(): Promise<void> {
    // The other changes of the current commit share the first wait.
    await Promise.resolve();
    while (this.#held.length > 0) {
      const events = this.#held.splice(0);
      try {
        await this.#whenWritten();
        for (const event of events) release(event);
      } catch (thrown) {
        // The failed log lacks the later writes too.
        const lost = [...events, ...this.#held.splice(0)];
        for (const { onFailure } of lost) onFailure(toRumeurError(thrown));
      }
    }
    this.#isDraining = false;
  }
}

function release({ send, onFailure }: HeldEvent): void {
  try {
    send();
  } catch (thrown) {
    onFailure(toRumeurError(thrown));
  }
}
