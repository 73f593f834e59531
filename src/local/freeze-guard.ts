/**
 * A transaction needs its tab's JavaScript between its read and its writes, and blocks all other tabs meanwhile. A
 * tab must therefore have none while the browser has frozen it. See the Page Lifecycle API.
 */
import { browser } from './browser.ts';

interface Transaction {
  abort(): void;
}

export class FreezeGuard {
  /** The transaction that has not issued its writes yet. The caller sets and clears it. */
  transaction: Transaction | undefined;
  /** Present while the tab is frozen. The caller must await it before it starts a transaction. */
  resumed: Promise<void> | undefined;
  readonly #document = browser.document;
  readonly #closed = new AbortController();

  constructor() {
    const { signal } = this.#closed;
    this.#document?.addEventListener('freeze', () => this.#freeze(), { signal });
  }

  close(): void {
    this.#closed.abort();
  }

  #freeze(): void {
    this.resumed = new Promise((resolve) => {
      const resume = (): void => {
        this.resumed = undefined;
        resolve();
      };
      this.#document?.addEventListener('resume', resume, { once: true });
    });
    try {
      this.transaction?.abort();
    } catch {
      // The transaction has ended already.
    }
  }
}
