/**
 * Lets one tab sync for all: the one that was shown last, so that a frozen tab in the background blocks nothing.
 * The Web Lock only saves connections. Two tabs that sync at once do no harm.
 */
import type { ErrorBody } from '../client/connect.js';
import { RumeurError } from '../client/connect-browser.js';
import { browser, type Channel } from './browser.js';
import { Sync, type SyncOptions, type SyncStatus } from './sync.js';

interface StatusMessage {
  readonly isLive: boolean;
  readonly error: ErrorBody | undefined;
}

export class TabElection {
  readonly #name: string;
  readonly #options: SyncOptions;
  readonly #channel: Channel<StatusMessage>;
  readonly #closed = new AbortController();
  /** Ends this tab's sync, or its wait for the lock. */
  #candidacy = new AbortController();
  /** Whether this tab syncs, and is connected. */
  #isLive = false;

  /** @param options `onStatus` receives the status of whichever tab syncs */
  constructor(name: string, options: SyncOptions) {
    this.#name = name;
    this.#options = options;
    this.#channel = new browser.BroadcastChannel(`${name} status`);
    this.#channel.onmessage = ({ data: { isLive, error } }) => {
      options.onStatus({ isLive, error: error && new RumeurError(error.code, error.message, error) });
    };
    // A new sync also connects at once, instead of after its pause.
    const takeOver = (): void => {
      if (!browser.document?.hidden && !this.#isLive) void this.#compete({ steals: true });
    };
    for (const event of ['visibilitychange', 'online']) {
      browser.addEventListener(event, takeOver, { signal: this.#closed.signal });
    }
    void this.#compete({ steals: true });
  }

  close(): void {
    this.#closed.abort();
    this.#candidacy.abort();
    this.#channel.close();
  }

  async #compete({ steals }: { readonly steals: boolean }): Promise<void> {
    this.#candidacy.abort();
    this.#candidacy = new AbortController();
    this.#isLive = false;
    const { signal } = this.#candidacy;
    const sync = new Sync({ ...this.#options, onStatus: (status) => this.#report(status) }, signal);
    const hold = (): Promise<void> =>
      new Promise((release) => {
        // A sync may still wait for `connect` when it is aborted, and the next tab must not wait for that.
        if (signal.aborted) release();
        signal.addEventListener('abort', () => release());
        void sync.run();
      });
    // The request rejects when another tab steals the lock.
    await browser.navigator.locks
      .request(this.#name, steals ? { steal: true } : { signal }, hold)
      .catch(() => undefined);
    if (!signal.aborted) void this.#compete({ steals: false });
  }

  #report(status: SyncStatus): void {
    this.#isLive = status.isLive;
    this.#channel.postMessage({ isLive: status.isLive, error: status.error?.toBody() });
    this.#options.onStatus(status);
  }
}
