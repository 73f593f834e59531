import { setImmediate as nextTurn } from 'node:timers/promises';
import { RumeurError } from '../../../model/base/errors.js';
import type { Soon } from '../../../contract/maybe-promise.js';

/** Reads under way that take several turns; each may hold some 8 MiB. */
const MAX_SLICED_READS = 16;

/** Cells that a slow read looks at in one turn of the event loop. */
export const MAX_CELLS_PER_TURN = 4000;

/** Lets reads that would hold up the event loop go on in later turns. */
export class SlicedReadRunner {
  #running = 0;

  /**
   * Runs `work`, and pauses it at each yield. The store may change during a pause. Work that never yields
   * completes synchronously.
   * @throws `OVERLOADED`
   */
  run<T>(work: Generator<undefined, T, undefined>): Soon<T> {
    const first = work.next();
    if (first.done === true) return first.value;
    if (this.#running < MAX_SLICED_READS) return this.#resume(work);
    // Runs the `finally` blocks of the generator.
    work.return(undefined as T);
    throw new RumeurError(
      'OVERLOADED',
      `${MAX_SLICED_READS} reads of very large sets are under way, which is the limit`,
      { hint: 'wait for some of them; smembers reads a set in pages' },
    );
  }

  async #resume<T>(work: Generator<undefined, T, undefined>): Promise<T> {
    this.#running++;
    try {
      for (;;) {
        await nextTurn();
        const step = work.next();
        if (step.done === true) return step.value;
      }
    } finally {
      this.#running--;
    }
  }
}
