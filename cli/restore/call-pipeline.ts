import { setTimeout as pause } from 'node:timers/promises';
import { type ErrorCode, toRumeurError } from '../../src/model/base/errors.js';

/** Enough calls to keep the peer busy while earlier commits wait for the disk. */
const MAX_CALLS = 16;
const MAX_BYTES = 4 * 2 ** 20;

/**
 * The errors after which a call is repeated. Disk errors and lost connections are not among them: the peer
 * may have lost writes that its neighbours have, so it must catch up before the restore continues.
 */
const TRANSIENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'PRECONDITION_FAILED',
  'KEY_LOCKED',
  'OVERLOADED',
  'RATE_LIMITED',
  'NOT_LEADER',
  'CATCHING_UP',
  'BUCKET_UNAVAILABLE',
  'TIMEOUT',
  'OUTCOME_UNKNOWN',
]);

/** Repeats a call for up to `timeoutMs` after its first transient error. */
export async function callWithRetries<T>(timeoutMs: number, call: () => Promise<T>): Promise<T> {
  let deadline: number | undefined;
  for (let pauseMs = 5; ; pauseMs = Math.min(2 * pauseMs, 500)) {
    try {
      return await call();
    } catch (error) {
      deadline ??= performance.now() + timeoutMs;
      const { code } = toRumeurError(error);
      if (!TRANSIENT_ERRORS.has(code) || performance.now() > deadline) throw error;
    }
    await pause(pauseMs);
  }
}

/** Keeps a bounded number of independent calls in flight. Both methods throw the error of an earlier call. */
export class CallPipeline {
  readonly #pending: { readonly bytes: number; readonly done: Promise<void> }[] = [];
  #bytes = 0;

  async add(bytes: number, call: () => Promise<void>): Promise<void> {
    while (this.#pending.length >= MAX_CALLS || this.#bytes > MAX_BYTES) await this.#awaitOldest();
    const done = call();
    // `#awaitOldest` throws the error later.
    done.catch(() => undefined);
    this.#pending.push({ bytes, done });
    this.#bytes += bytes;
  }

  async drain(): Promise<void> {
    while (this.#pending.length > 0) await this.#awaitOldest();
  }

  async #awaitOldest(): Promise<void> {
    const oldest = this.#pending.shift();
    this.#bytes -= oldest?.bytes ?? 0;
    await oldest?.done;
  }
}
