import { setTimeout as sleep } from 'node:timers/promises';
import { toRumeurError } from '../../model/base/errors.ts';
import type { SecurityHooks } from '../credentials.ts';
import type { KeySource } from './key-sources.ts';
import type { PublicKey } from './public-keys.ts';

/** How many tokens may wait for one load. Further tokens are checked against the current keys. */
const MAX_WAITING_TOKENS = 1024;
/** Tokens wait for a load only this long after its start, because a Socket.IO client must authenticate in 5 s. */
const MAX_LOAD_WAIT_MS = 3000;
const MAX_ERROR_LENGTH = 200;

/**
 * The keys that verify JWTs, kept up to date with their source. If a key server fails, the known keys stay in
 * use meanwhile. The remote key set of `jose` would reject every token once its cache is stale.
 */
export class JwtKeys {
  readonly #source: KeySource;
  readonly #onLog: SecurityHooks['onLog'];
  readonly #closed = new AbortController();
  #keys: readonly PublicKey[];
  #error: string | undefined;
  #loading: Promise<void> | undefined;
  #loadedOrOverdue: Promise<void> | undefined;
  #loadedAt = -Infinity;
  #waitingTokens = 0;
  #timer: NodeJS.Timeout | undefined;

  /** Starts the first load. @param keys the result of `source.loadInitial` */
  constructor(source: KeySource, keys: readonly PublicKey[], onLog: SecurityHooks['onLog']) {
    this.#source = source;
    this.#keys = keys;
    this.#onLog = onLog;
    this.#startLoad();
  }

  get status(): { count: number; error?: string } {
    return { count: this.#keys.length, ...(this.#error !== undefined && { error: this.#error }) };
  }

  has(digest: string): boolean {
    return this.#keys.some((key) => key.digest === digest);
  }

  /** Returns the keys that match the `kid` of a token. If none does, the source may have a new key. */
  async find(kid: string | undefined): Promise<PublicKey[]> {
    const matches = (key: PublicKey): boolean =>
      kid === undefined || key.kid === undefined || key.kid === kid;
    if (!this.#keys.some(matches)) await this.#reloadEarly();
    return this.#keys.filter(matches);
  }

  async #reloadEarly(): Promise<void> {
    // Any stranger can invent a `kid`, and must not be able to flood the key server.
    const hasCooledDown = performance.now() - this.#loadedAt >= this.#source.cooldownMs;
    if (hasCooledDown) this.#startLoad();
    if (this.#waitingTokens >= MAX_WAITING_TOKENS) return;
    this.#waitingTokens++;
    await this.#loadedOrOverdue;
    this.#waitingTokens--;
  }

  #startLoad(): void {
    if (this.#closed.signal.aborted || this.#loading) return;
    clearTimeout(this.#timer);
    this.#loading = this.#load();
    const overdue = sleep(MAX_LOAD_WAIT_MS, undefined, { ref: false });
    this.#loadedOrOverdue = Promise.race([this.#loading, overdue]);
  }

  async #load(): Promise<void> {
    const error = await this.#replaceKeys();
    if (this.#closed.signal.aborted) return;
    if (error !== undefined && error !== this.#error) {
      const message = `${error}; the peer verifies JWTs with ${this.#keys.length} keys`;
      this.#onLog({ level: 'warn', event: 'jwt-keys-failed', message });
    }
    this.#error = error;
    this.#loading = undefined;
    this.#loadedAt = performance.now();
    const delayMs = error === undefined ? this.#source.reloadMs : this.#source.cooldownMs;
    this.#timer = setTimeout(() => this.#startLoad(), delayMs).unref();
  }

  /** Returns the problem, if there is one. */
  async #replaceKeys(): Promise<string | undefined> {
    const use = (keys: PublicKey[]): void => {
      this.#keys = keys;
    };
    try {
      await this.#source.load(use, this.#closed.signal);
      return this.#keys.length === 0 ? 'the key set has no usable public key' : undefined;
    } catch (thrown) {
      return toRumeurError(thrown).message.slice(0, MAX_ERROR_LENGTH);
    }
  }

  async close(): Promise<void> {
    this.#closed.abort();
    clearTimeout(this.#timer);
    await this.#loading;
  }
}
