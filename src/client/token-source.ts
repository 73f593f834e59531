/** Supplies the connections of one client with tokens from the application's function. */
import { TOKEN_EVENT } from '../contract/client-handshake.ts';
import { RumeurError } from '../model/base/errors.ts';
import type { TokenFunction } from './connect-options.ts';
import type { Connection } from './connection.ts';

/** Attempts to connect reuse a result for this long, which limits the rate of calls to the function. */
const REUSE_MS = 1000;
/** A peer closes a connection that has not authenticated within five seconds. */
const MAX_HANDSHAKE_WAIT_MS = 4000;
const FUNCTION_HINT = 'the "token" function of connect() must return a new token within "timeoutMs"';

type TokenResult = string | RumeurError;
type TokenAnswer = (token: string | null) => void;

export class TokenSource {
  readonly #getToken: TokenFunction;
  readonly #timeoutMs: number;
  readonly #onWarning: (error: RumeurError) => void;
  #latest: Promise<TokenResult> | undefined;
  /** When `#latest` settled, or `Infinity` while it is pending. The wall clock also runs while a device sleeps. */
  #settledAt = 0;
  #subject: string | undefined;
  #isOpen = false;

  constructor(getToken: TokenFunction, timeoutMs: number, onWarning: (error: RumeurError) => void) {
    this.#getToken = getToken;
    this.#timeoutMs = timeoutMs;
    this.#onWarning = onWarning;
  }

  /** Returns the first token. @throws `UNAUTHENTICATED` */
  async open(): Promise<string> {
    const result = await this.#fetch();
    if (typeof result !== 'string') throw result;
    this.#isOpen = true;
    return result;
  }

  /** Calls `create`, and supplies the new connection with its first token and with each later one. */
  createConnection(create: (getCredentials: () => Promise<object>) => Connection): Connection {
    let used: Promise<TokenResult> | undefined;
    const connection = create(async () => {
      used = this.#findRecent() ?? this.#fetch();
      // Give up before the attempt itself does, whose error would blame the peer.
      const result = await this.#limitWait(used, Math.min(MAX_HANDSHAKE_WAIT_MS, this.#timeoutMs / 2));
      if (typeof result !== 'string') throw result;
      return { token: result, refresh: true };
    });
    const refresh = async (answer: TokenAnswer): Promise<void> => {
      // All peers of a client ask at about the same time, and share one result.
      const newer = this.#latest === used ? undefined : this.#latest;
      used = newer ?? this.#fetch();
      const result = await used;
      if (!connection.isOpen) return;
      answer(typeof result === 'string' ? result : null);
      if (typeof result !== 'string' && !newer) this.#onWarning(result);
    };
    connection.onEvent(TOKEN_EVENT, (answer: TokenAnswer) => void refresh(answer));
    return connection;
  }

  #findRecent(): Promise<TokenResult> | undefined {
    const isPending = this.#settledAt === Infinity;
    const isRecent = Math.abs(Date.now() - this.#settledAt) < REUSE_MS;
    return isPending || isRecent ? this.#latest : undefined;
  }

  #fetch(): Promise<TokenResult> {
    this.#settledAt = Infinity;
    this.#latest = this.#limitWait(this.#callFunction(), this.#timeoutMs).finally(() => {
      this.#settledAt = Date.now();
    });
    return this.#latest;
  }

  async #callFunction(): Promise<TokenResult> {
    let token: unknown;
    try {
      token = await this.#getToken.call(undefined);
    } catch (cause) {
      return this.#createFunctionError(`failed: ${String(cause)}`, cause);
    }
    if (typeof token !== 'string') return this.#createFunctionError('did not return a string');
    const subject = readSubject(token);
    this.#subject ??= subject;
    if (subject === this.#subject) return token;
    if (subject === undefined) return this.#createFunctionError('did not return a JWT with a subject');
    // The client would otherwise resume the streams, ephemeral keys and retries of one user as another.
    return new RumeurError('UNAUTHENTICATED', 'the new token has another subject', {
      hint: 'close this client, and call connect() again for the new subject',
      details: { reason: 'subject-changed' },
    });
  }

  #limitWait(result: Promise<TokenResult>, ms: number): Promise<TokenResult> {
    return new Promise((resolve) => {
      const problem = `took more than ${ms} ms`;
      const giveUp = (): void =>
        resolve(this.#createFunctionError(problem, new DOMException(problem, 'TimeoutError')));
      const timer = setTimeout(giveUp, ms);
      // The timer must not keep a process alive whose client has closed. In a browser, it is a number.
      if (this.#isOpen && typeof timer === 'object') timer.unref();
      void result.then(resolve).then(() => clearTimeout(timer));
    });
  }

  #createFunctionError(problem: string, cause?: unknown): RumeurError {
    return new RumeurError('UNAUTHENTICATED', `the token function ${problem}`, {
      hint: FUNCTION_HINT,
      cause,
      details: { reason: 'token-function' },
    });
  }
}

/** Returns the unverified subject of a JWT, or `undefined` for any other text. */
export function readSubject(token: string): string | undefined {
  const [, payload = ''] = token.split('.');
  try {
    const json = atob(payload.replaceAll('-', '+').replaceAll('_', '/'));
    const { sub } = JSON.parse(json) as { sub?: unknown };
    return typeof sub === 'string' ? sub : undefined;
  } catch {
    return undefined;
  }
}
