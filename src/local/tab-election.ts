/**
 * Lets one tab sync for all: the one that was shown last, so that a frozen tab in the background blocks nothing.
 * The Web Lock only saves connections. Two tabs that sync at once do no harm.
 */
import type { ErrorBody } from '../client/connect.ts';
import { RumeurError } from '../client/connect-browser.ts';
import { browser, type Channel } from './browser.ts';
import { Sync, type SyncOptions, type SyncStatus } from './sync.ts';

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

  /** @param options `onStatus` receives the status of whichever tab syncs */
  constructor(name: string, options: SyncOptions) {
    this.#name = name;
    this.#options = options;
    this.#channel = new browser.BroadcastChannel(`${name} status`);
    this.#channel.onmessage = ({ data: { isLive, error } }) => {
      options.onStatus({ isLive, error: error && new RumeurError(error.code, error.message, error) });
    };
    const { signal } = this.#closed;
    // A tab that was frozen may not know yet that it has lost the lock, so it always takes it.
    browser.addEventListener?.('visibilitychange', () => this.#takeOverIfShown(), { signal });
    // A new sync connects at once, instead of after its pause.
    browser.addEventListener?.('online', () => this.#takeOverIfShown(), { signal });
    void this.#compete({ steals: !browser.document?.hidden });
  }

  #takeOverIfShown(): void {
    if (!browser.document?.hidden) void this.#compete({ steals: true });
  }

  close(): void {
    this.#closed.abort();
    this.#candidacy.abort();
    this.#channel.close();
  }

  async #compete({ steals }: { readonly steals: boolean }): Promise<void> {
    this.#candidacy.abort();
    this.#candidacy = new AbortController();
    const { signal } = this.#candidacy;
    const sync = new Sync({ ...this.#options, onStatus: (status) => this.#report(status) }, signal);
    const hold = (): Promise<void> =>
      new Promise((release) => {
        // A sync may still wait for `connect` when it is aborted, and the next tab must not wait for that.
        if (signal.aborted) release();
        signal.addEventListener('abort', () => release());
        void sync.run();
      });
    try {
      await browser.navigator.locks.request(this.#name, steals ? { steal: true } : { signal }, hold);
    } catch (error) {
      if (signal.aborted) return;
      const wasStolen = (error as Error).name === 'AbortError';
      // If the browser refuses the lock, this tab syncs without it.
      if (wasStolen) void this.#compete({ steals: false });
      else void sync.run();
    }
  }

  #report(status: SyncStatus): void {
    this.#channel.postMessage({ isLive: status.isLive, error: status.error?.toBody() });
    this.#options.onStatus(status);
  }
}
