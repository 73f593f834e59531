import { RumeurError } from '../../model/base/errors.js';
import type { Health } from '../../contract/types/health.js';

/** Between two looks, milliseconds. */
const LOOK_AGAIN_MS = 20;

interface Waiting {
  /** As `performance.now` has it. */
  readonly until: number;
  /** Without an argument: it is ready. */
  readonly tell: (error?: RumeurError) => void;
}

/** Lets wait until a peer is ready, as `/readyz` sees it. It looks while somebody waits, once for all of them. */
export class Readiness {
  readonly #health: () => Health;
  readonly #closed: () => RumeurError | undefined;
  readonly #waiting = new Set<Waiting>();

  /** @param closed why there is nothing to wait for any more */
  constructor(health: () => Health, closed: () => RumeurError | undefined) {
    this.#health = health;
    this.#closed = closed;
  }

  /** @throws `TIMEOUT` saying what is missing, and what `closed` says */
  within(ms: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const tell = (error?: RumeurError): void => (error ? reject(error) : resolve());
      this.#waiting.add({ until: performance.now() + ms, tell });
      if (this.#waiting.size === 1) this.#look();
    });
  }

  #look(): void {
    const closed = this.#closed();
    const { store, sync } = this.#health();
    const missing = store ?? sync;
    for (const one of this.#waiting) {
      const isLate = performance.now() >= one.until;
      if (!closed && missing !== undefined && !isLate) continue;
      this.#waiting.delete(one);
      one.tell(closed ?? (missing === undefined ? undefined : notYet(missing)));
    }
    if (this.#waiting.size > 0) setTimeout(() => this.#look(), LOOK_AGAIN_MS);
  }
}

const notYet = (missing: string): RumeurError =>
  new RumeurError('TIMEOUT', `the peer is not ready in time: ${missing}`, {
    hint: 'wait for longer, or go on without: the status says who is how far ahead',
  });
