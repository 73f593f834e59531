import { ERROR_CODES, RumeurError, type ErrorCode } from '../src/model/base/errors.js';
import { CLIENTS_PATH } from '../src/net/paths.js';
import { io, type Socket } from '../src/net/socket-io-client.cjs';
import { SELF } from './program-name.js';
import type { SafeWay } from './security/secure-endpoint.js';

/** Between two attempts to connect again, milliseconds. */
const LONGEST_PAUSE_MS = 2000;
const FROM_AFAR = `give --token-file (RUMEUR_TOKEN_FILE) and --fingerprint (RUMEUR_FINGERPRINT): on the peer's machine ${SELF} <config> token create and fingerprint print them, and with its config neither is needed`;
const GOOD_TOKEN = `give --token-file (RUMEUR_TOKEN_FILE) one that is good: on a peer's machine ${SELF} <config> token create makes one, and with its config none is needed`;

/** What a peer answers to an event: `value` and, depending on the event, more. */
export interface Answer {
  readonly ok: true;
  readonly value: unknown;
  readonly found?: unknown;
  readonly more?: unknown;
  readonly after?: unknown;
  readonly context?: unknown;
}

export interface ClientOptions {
  /** For connecting, and for each answer. */
  readonly timeoutMs: number;
  /** Whether to connect again when the connection is lost; default false. */
  readonly reconnect?: boolean;
}

/** Calls the Socket.IO events of a peer. */
export class PeerClient {
  readonly url: string;
  readonly #socket: Socket;
  readonly #timeoutMs: number;
  #again: NodeJS.Timeout | undefined;

  private constructor(url: string, socket: Socket, timeoutMs: number) {
    this.url = url;
    this.#socket = socket;
    this.#timeoutMs = timeoutMs;
  }

  /** @throws RumeurError `PEER_UNREACHABLE`; `FORBIDDEN` when the peer's guard refuses; the peer's own refusal */
  static async connect(
    to: string | SafeWay,
    { timeoutMs, reconnect = false }: ClientOptions,
  ): Promise<PeerClient> {
    const url = typeof to === 'string' ? to : to.url;
    const socket = io(url, {
      // The type of `agent` is that for browsers.
      ...(typeof to === 'object' && { agent: to.agent as never, auth: { token: to.token } }),
      path: CLIENTS_PATH,
      transports: ['websocket', 'polling'],
      tryAllTransports: true,
      forceNew: true,
      reconnection: reconnect,
      reconnectionDelay: 250,
      reconnectionDelayMax: LONGEST_PAUSE_MS,
      timeout: timeoutMs,
    });
    try {
      await connected(url, socket, timeoutMs);
    } catch (error) {
      socket.disconnect();
      throw error;
    }
    return new PeerClient(url, socket, timeoutMs);
  }

  /** @throws RumeurError the peer's error; `TIMEOUT` without an answer; `PEER_UNREACHABLE` when the connection is lost */
  call(event: string, ...args: readonly unknown[]): Promise<Answer> {
    return this.callWithin(this.#timeoutMs, event, ...args);
  }

  /** The same for what may take longer. */
  async callWithin(timeoutMs: number, event: string, ...args: readonly unknown[]): Promise<Answer> {
    if (!this.#isConnected()) throw this.#lost(event);
    let answer: unknown;
    try {
      answer = await this.#socket.timeout(timeoutMs).emitWithAck(event, ...args);
    } catch (cause) {
      if (!this.#isConnected()) throw this.#lost(event, cause);
      throw new RumeurError('TIMEOUT', `${this.url} did not answer ${event} within ${timeoutMs} ms`, {
        cause,
        hint: 'it may still be done; ask again, or give it longer with --timeout',
      });
    }
    return checked(answer, this.url, event);
  }

  /** Calls `listener` with the arguments of each such event of the peer. */
  on(event: string, listener: (message: unknown) => void): void {
    this.#socket.on(event, listener);
  }

  /** `lost` when the connection is lost; `again` each time it is back; `refused` when it will not be. Only with `reconnect`. */
  onConnection(lost: () => void, again: () => void, refused: (error: RumeurError) => void): void {
    this.#socket.on('disconnect', (reason) => {
      if (reason === 'io client disconnect') return;
      lost();
      // Socket.IO takes it as final when the other side says goodbye; a peer that restarts does.
      if (reason === 'io server disconnect') this.#socket.connect();
    });
    this.#socket.on('connect', again);
    this.#socket.on('connect_error', (failure) => {
      const error = connectError(this.url, failure);
      // All else may pass: a peer that stops, or is full, says 403 too.
      if (error.code === 'UNAUTHENTICATED' || error.code === 'PEER_REFUSED') refused(error);
      else if (!this.#socket.active) this.#again = setTimeout(() => this.#socket.connect(), LONGEST_PAUSE_MS);
    });
  }

  /**
   * Stops reading from the peer, so that TCP back-pressure reaches it. Returns the function that resumes.
   * HTTP long-polling cannot pause: that connection is closed instead, and `reconnect` opens a new one.
   */
  pause(): () => void {
    const { engine } = this.#socket.io;
    const { ws } = engine.transport as unknown as { ws?: { pause(): void; resume(): void } | null };
    if (ws) ws.pause();
    else engine.close();
    return () => ws?.resume();
  }

  close(): void {
    clearTimeout(this.#again);
    this.#socket.disconnect();
  }

  #isConnected(): boolean {
    return this.#socket.connected;
  }

  #lost(event: string, cause?: unknown): RumeurError {
    return new RumeurError(
      'PEER_UNREACHABLE',
      `${this.url} closed the connection before it answered ${event}`,
      {
        cause,
        hint: 'it may have stopped, or the message was too large for it; what was asked may or may not be done',
      },
    );
  }
}

function connected(url: string, socket: Socket, timeoutMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(silent(url, `no answer within ${timeoutMs} ms`)), timeoutMs);
    socket.once('connect', () => {
      clearTimeout(timer);
      resolve();
    });
    socket.once('connect_error', (error) => {
      clearTimeout(timer);
      reject(connectError(url, error));
    });
  });
}

/** What socket.io-client tells about a failed connection; neither is typed, as it depends on the transport. */
interface ConnectFailure extends Error {
  /** What the server's middleware sent. */
  readonly data?: unknown;
  readonly description?: { readonly error?: NodeJS.ErrnoException } | number;
  readonly context?: {
    readonly status?: number;
    readonly responseText?: string;
    readonly statusText?: NodeJS.ErrnoException;
  };
}

function connectError(url: string, failure: ConnectFailure): RumeurError {
  if (failure.data !== undefined) return bodyError(failure.data, failure.message);
  const { description, context } = failure;
  const cause = (typeof description === 'object' ? description.error : undefined) ?? context?.statusText;
  if (cause instanceof RumeurError) return cause;
  const code = cause?.code;
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'ERR_SSL_PACKET_LENGTH_TOO_LONG')
    return unreachable(url, 'what answers there does not speak TLS', {
      hint: 'check the port; a peer with security off accepts neither tokens nor invitations, and a change of security.mode needs a restart',
    });
  if (context?.status === 403 && context.responseText?.includes('is not encrypted'))
    return new RumeurError(
      'FORBIDDEN',
      `${url} requires security, and answers other machines only within TLS`,
      {
        hint: url.startsWith('https:')
          ? 'name its proxy in "trustedProxies", and have that send X-Forwarded-Proto and X-Forwarded-For'
          : FROM_AFAR,
      },
    );
  if (context?.status === 429)
    return new RumeurError('RATE_LIMITED', `${url} has had too many attempts from this address`, {
      hint: 'wait a few seconds',
    });
  if (context?.status === 403) {
    return new RumeurError('FORBIDDEN', `${url} refuses to be called by this name`, {
      hint: 'use an address of it, or add the host name to allowedHosts in its config',
    });
  }
  if (context?.status !== undefined && context.status > 0) {
    return unreachable(url, `what answers there is no Rumeur peer (HTTP ${context.status})`);
  }
  if (failure.message === 'timeout') return silent(url, 'no answer in time');
  return unreachable(url, REASONS[code ?? failure.message] ?? code ?? failure.message, {
    details: { absent: code === 'ECONNREFUSED' },
  });
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'the connection was closed at once',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'the host name cannot be looked up now',
  EHOSTUNREACH: 'no way to that host',
  ENETUNREACH: 'no way to that network',
  HPE_INVALID_CONSTANT: 'what answers there is no Rumeur peer',
};

function unreachable(
  url: string,
  reason: string,
  more?: ConstructorParameters<typeof RumeurError>[2],
): RumeurError {
  return new RumeurError('PEER_UNREACHABLE', `cannot reach ${url}: ${reason}`, more);
}

/** Nobody refused: it may well be running. */
const silent = (url: string, what: string): RumeurError =>
  new RumeurError('PEER_UNREACHABLE', `cannot reach ${url}: ${what}`, {
    hint: 'it may be stopped, very busy or behind a firewall; --timeout waits longer',
  });

function checked(answer: unknown, url: string, event: string): Answer {
  if (isRecord(answer)) {
    if (answer['ok'] === true && 'value' in answer) return answer as unknown as Answer;
    if (answer['ok'] === false) throw bodyError(answer['error'], `${event} failed`);
  }
  throw new RumeurError('INTERNAL', `${url} gave an answer to ${event} that makes no sense`, {
    hint: 'is it a Rumeur peer, and of this version?',
  });
}

/** An error as a peer sends it; of a code that this version does not know, the message is kept. */
export function bodyError(body: unknown, otherwise: string): RumeurError {
  if (!isRecord(body)) return new RumeurError('PEER_REFUSED', otherwise);
  const { code, message } = body;
  // The peer's own is for programs.
  const hint = code === 'UNAUTHENTICATED' ? GOOD_TOKEN : body['hint'];
  const known = ERROR_CODES.find((one): one is ErrorCode => one === code);
  return new RumeurError(
    known ?? 'INTERNAL',
    typeof message === 'string' ? message : otherwise,
    typeof hint === 'string' ? { hint } : {},
  );
}

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
