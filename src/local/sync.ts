/** Connects, downloads and uploads, and starts again after each failure. One tab runs this at a time. */
import type { Database } from '../client/connect.ts';
import { RumeurError } from '../client/connect-browser.ts';
import { download } from './download.ts';
import type { Owner } from './owner.ts';
import type { Store } from './store.ts';
import type { LocalOptions, Resolve } from './types.ts';
import { type Condition, findChanged, Uploader } from './uploader.ts';
import { getBackoffMs, type Waiter } from './waiter.ts';

/** It doubles after each timeout, because the feed may only be slow. */
const FIRST_FEED_TIMEOUT_MS = 5_000;
const MAX_FEED_TIMEOUT_MS = 160_000;

export interface SyncStatus {
  readonly isLive: boolean;
  readonly error: RumeurError | undefined;
}

export interface SyncOptions extends Pick<LocalOptions, 'bucket' | 'prefix' | 'connect'> {
  readonly resolve: Resolve;
  readonly store: Store;
  readonly owner: Owner;
  /** The caller notifies it after each change of the store. */
  readonly waiter: Waiter;
  readonly onStatus: (status: SyncStatus) => void;
}

export class Sync {
  readonly #options: SyncOptions;
  readonly #signal: AbortSignal;
  #isLive = false;
  #downloadError: RumeurError | undefined;
  #uploadError: RumeurError | undefined;
  #failures = 0;
  #feedTimeoutMs = FIRST_FEED_TIMEOUT_MS;
  /** The peers have another version of one of these keys, which the last feed has not delivered in time. */
  #undelivered: readonly Condition[] | undefined;

  constructor(options: SyncOptions, signal: AbortSignal) {
    this.#options = options;
    this.#signal = signal;
  }

  /** Resolves when the signal is aborted. It never rejects. */
  async run(): Promise<void> {
    this.#report();
    while (!this.#signal.aborted) {
      const error = await this.#runConnection().then(() => undefined, explainFailure);
      const hasFeedTimedOut = error?.code === 'TIMEOUT' && this.#isLive;
      if (hasFeedTimedOut) this.#feedTimeoutMs = Math.min(MAX_FEED_TIMEOUT_MS, 2 * this.#feedTimeoutMs);
      this.#uploadError = undefined;
      this.#setLive(false, error);
      this.#failures++;
      const pause = this.#options.waiter.waitUntil(() => false, this.#signal, getBackoffMs(this.#failures));
      await pause.catch(() => undefined);
    }
  }

  async #runConnection(): Promise<void> {
    await this.#options.store.refresh();
    const db = await this.#options.connect();
    const ended = new AbortController();
    const end = (): void => ended.abort();
    this.#signal.addEventListener('abort', end);
    try {
      this.#signal.throwIfAborted();
      await Promise.race([this.#download(db, ended.signal), this.#upload(db, ended.signal)]);
    } finally {
      this.#signal.removeEventListener('abort', end);
      end();
      db.close().catch(() => undefined);
    }
  }

  #download(db: Database, signal: AbortSignal): Promise<void> {
    const onLive = (): void => {
      if (signal.aborted) return;
      this.#failures = 0;
      this.#undelivered = undefined;
      this.#setLive(true, undefined);
    };
    const onOutage = (error: RumeurError | undefined): void => {
      const outage = error ?? new RumeurError('PEER_UNREACHABLE', 'the connection to the peer is lost');
      if (!signal.aborted) this.#setLive(false, explainFailure(outage));
    };
    const hasDiverged = (): boolean =>
      this.#undelivered !== undefined && !findChanged(this.#options.store, this.#undelivered);
    return download({ ...this.#options, db, signal, hasDiverged, onLive, onOutage });
  }

  #upload(db: Database, signal: AbortSignal): Promise<void> {
    const uploader = new Uploader({
      ...this.#options,
      db,
      signal,
      state: this.#options.store,
      feedTimeoutMs: this.#feedTimeoutMs,
      isLive: () => this.#isLive,
      onUndelivered: (conditions) => {
        this.#undelivered = conditions;
      },
      onBlocked: (error) => {
        this.#uploadError = error && explainFailure(error);
        this.#report();
      },
    });
    return uploader.run();
  }

  #setLive(isLive: boolean, error: RumeurError | undefined): void {
    this.#isLive = isLive;
    this.#downloadError = error;
    this.#report();
    this.#options.waiter.notify();
  }

  #report(): void {
    if (this.#signal.aborted) return;
    const error = this.#downloadError ?? this.#uploadError ?? this.#options.store.unstored?.error;
    this.#options.onStatus({ isLive: this.#isLive, error });
  }
}

/** The client may come from another bundle, which has its own class of errors. */
const isRumeurError = (error: unknown): error is RumeurError => error instanceof Error && 'toBody' in error;

function explainFailure(cause: unknown): RumeurError {
  if (!isRumeurError(cause)) {
    const hint = 'the option "connect" must return the result of connect() from rumeur/client';
    return new RumeurError('ARGUMENT_INVALID', `cannot connect: ${String(cause)}`, { hint, cause });
  }
  const isTokenUnreachable = cause.details?.['reason'] === 'token-function' && isOutage(cause.cause);
  return isTokenUnreachable ? new RumeurError('PEER_UNREACHABLE', cause.message, { cause }) : cause;
}

/** Whether a token function has failed for another reason than a logout. */
function isOutage(error: unknown): boolean {
  const { name, code } = Object(error) as Partial<RumeurError>;
  // Without a network, `fetch` rejects with a `TypeError`.
  return (
    name === 'TypeError' || name === 'TimeoutError' || name === 'AbortError' || code === 'PEER_UNREACHABLE'
  );
}
