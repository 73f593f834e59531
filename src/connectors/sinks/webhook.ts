/**
 * Posts one signed request for each record, as Standard Webhooks 1.0 specifies. Batches differ between
 * attempts, so only a request with a single record can have a stable `webhook-id`.
 */
import { createHmac } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { request as requestHttp, type IncomingMessage, type RequestOptions } from 'node:http';
import { request as requestHttps } from 'node:https';
import { setImmediate as nextTurn } from 'node:timers/promises';
import QuickLRU from 'quick-lru';
import { isByteArray } from '../../contract/bytes-value.js';
import { assert, RumeurError } from '../../model/base/errors.js';
import { stringifyWith } from '../exact-values.js';
import { toKeyText } from '../records.js';
import type {
  CopyMarker,
  RejectedRecord,
  Sink,
  SinkBatch,
  SinkRecord,
  SinkSession,
} from '../../contract/connectors/sink.js';
import type { WebhookSinkOptions } from '../../contract/connectors/sink-options.js';
import { explainTlsError, readTlsOptions, type TargetTlsOptions } from './target-tls.js';
import { readTargetUrl } from './target-url.js';

const MAX_RETRY_AFTER_MS = 3_600_000;
const MAX_REMEMBERED_KEYS = 20_000;
const MIN_SECRET_BYTES = 24;
/** The statuses that blame the record. */
const REJECTION_STATUSES = [413, 422];
/** The statuses that blame the receiver. After any other, the record or the receiver may be at fault. */
const RECEIVER_STATUS = /^(3..|401|407|410|429|503)$/;
/** The codes of a connection that the receiver has closed without a response. */
const RESET_CODES: readonly unknown[] = ['ECONNRESET', 'EPIPE'];
/** The statuses that need an operator. */
const STATUS_HINTS: readonly (readonly [status: RegExp, hint: string])[] = [
  [/^3/, 'redirects are not followed: configure the final URL'],
  [/^40[013]/, "check the receiver's log, and that both sides have the same secret and correct clocks"],
  [/^410/, 'the receiver wants no more requests: pause or remove the connector'],
];

interface WebhookEndpoint {
  readonly url: URL;
  readonly tls: TargetTlsOptions | undefined;
  readonly keys: Buffer[];
  readonly session: SinkSession;
}

interface OutgoingEvent {
  readonly id: string;
  readonly type: string;
  readonly data: object;
  /** The JSON text of `data.value`. */
  readonly json?: string | undefined;
}

interface RequestFailure {
  readonly error: RumeurError;
  /** Whether any other event would have failed too. */
  readonly isReceiverFault: boolean;
}

export class WebhookSink implements Sink {
  readonly maxBatchRecords: number;
  readonly #options: WebhookSinkOptions;
  #endpoint: WebhookEndpoint | undefined;
  /**
   * The id that the receiver last accepted for each recent key. After a failure, the runner repeats all
   * records since its checkpoint. A receiver that limits its rate would otherwise get the first ones forever.
   */
  #accepted = new QuickLRU<string, string>({ maxSize: MAX_REMEMBERED_KEYS });

  constructor(options: WebhookSinkOptions) {
    this.#options = options;
    this.maxBatchRecords = 16 * options.concurrency;
  }

  async open(session: SinkSession): Promise<undefined> {
    const url = await readTargetUrl(this.#options, session, ['https:', 'http:']);
    if (url.username !== '' || url.password !== '') {
      throw new RumeurError('CONFIG_INVALID', 'the URL of a webhook must not have a user or a password', {
        hint: 'remove them. The receiver authenticates a request by its signature',
      });
    }
    const keys = (await session.readSecret(this.#options.secretFile)).split(/\s+/).map(parseSecret);
    const tls = await readTlsOptions(url, this.#options);
    setMaxListeners(0, session.signal);
    // Another runner may have sent other states of the keys in the meantime.
    if (session.fence?.token !== this.#endpoint?.session.fence?.token) {
      this.#accepted = new QuickLRU({ maxSize: MAX_REMEMBERED_KEYS });
    }
    this.#endpoint = { url, tls, keys, session };
  }

  async write({ records }: SinkBatch): Promise<RejectedRecord[]> {
    const accepted = this.#accepted;
    const queue = records.filter((record) => accepted.get(toKeyText(record)) !== record.id).reverse();
    const rejected: RejectedRecord[] = [];
    const failures: RumeurError[] = [];
    const sendQueued = async (): Promise<void> => {
      for (let record = queue.pop(); record && failures.length === 0; record = queue.pop()) {
        const failure = await this.#post(toEvent(record));
        // A request that has failed may still have changed the key at the receiver.
        accepted.set(toKeyText(record), failure ? '' : record.id);
        if (failure?.isReceiverFault) failures.push(failure.error);
        else if (failure) rejected.push({ record, error: failure.error });
      }
    };
    // All requests end before the call does, so none of them can overtake a later state of its key.
    await Promise.all(Array.from({ length: this.#options.concurrency }, sendQueued));
    const [failure] = failures.sort((a, b) => getRetryAfter(b) - getRetryAfter(a));
    if (failure) throw failure;
    return rejected;
  }

  async mark({ id, type, bucket }: CopyMarker): Promise<void> {
    const name = type === 'copyStarted' ? 'copy.started' : 'copy.finished';
    const failure = await this.#post({ id, type: name, data: { bucket } });
    if (!failure) return;
    if (failure.error.code !== 'RECORD_REJECTED') throw failure.error;
    throw new RumeurError('TARGET_INVALID', `${failure.error.message} to the event ${name}`, {
      hint: 'make the receiver respond with 2xx to the events that it does not use',
    });
  }

  /** Returns the failure, if any. It names only the URL's origin, because the rest may be a credential. */
  async #post({ id, type, data, json }: OutgoingEvent): Promise<RequestFailure | undefined> {
    assert(this.#endpoint !== undefined, 'the sink is open');
    const { url, tls, keys, session } = this.#endpoint;
    const now = new Date();
    const members = json === undefined ? [] : [`"value":${json}`];
    const dataText = stringifyWith({ connector: session.connector, ...data }, members);
    const body = stringifyWith({ type, timestamp: now }, [`"data":${dataText}`]);
    const seconds = String(Math.floor(now.getTime() / 1000));
    const sign = (key: Buffer): string =>
      `v1,${createHmac('sha256', key).update(`${id}.${seconds}.${body}`).digest('base64')}`;
    const headers = {
      'content-type': 'application/json',
      'user-agent': 'rumeur',
      'webhook-id': id,
      'webhook-timestamp': seconds,
      'webhook-signature': keys.map(sign).join(' '),
    };
    // `AbortSignal.any` would leak: in Node.js 20, a long-lived signal keeps an entry for each derived one.
    const request = new AbortController();
    const abort = (): void => request.abort();
    const timer = setTimeout(abort, Math.min(this.#options.requestTimeoutMs, session.timeoutMs));
    session.signal.addEventListener('abort', abort);
    try {
      session.signal.throwIfAborted();
      const { signal } = request;
      const response = await send(url, { ...tls, method: 'POST', headers, signal }, body);
      return checkResponse(url, response);
    } catch (thrown) {
      const { name, code = name } = thrown as NodeJS.ErrnoException;
      const reason = request.signal.aborted ? 'no response in time' : code;
      const error = new RumeurError('TARGET_FAILED', `the request to ${url.origin} failed: ${reason}`, {
        hint: 'check the URL, and that the receiver is running and responds within "requestTimeoutMs"',
      });
      const isReceiverFault = !request.signal.aborted && !RESET_CODES.includes(code);
      return { error: explainTlsError(thrown, url.origin) ?? error, isReceiverFault };
    } finally {
      clearTimeout(timer);
      session.signal.removeEventListener('abort', abort);
    }
  }
}

/** Sends a request, and discards the body of the response. `fetch` has no option for a private CA. */
async function send(url: URL, options: RequestOptions, body: string): Promise<IncomingMessage> {
  const request = (url.protocol === 'https:' ? requestHttps : requestHttp)(url, options);
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request.on('response', resolve).on('error', reject).end(body);
    });
    // A short body has arrived with the headers, so its connection can be reused. A long one may never end.
    response.resume();
    await nextTurn();
    if (!response.complete || !request.writableFinished) request.destroy();
    return response;
  } catch (thrown) {
    // The receiver may have closed the idle connection just before this request.
    const isStale = request.reusedSocket && RESET_CODES.includes((thrown as NodeJS.ErrnoException).code);
    if (!isStale) throw thrown;
    return send(url, { ...options, agent: false }, body);
  }
}

function toEvent({ id, bucket, key, value, json, version, expiresAt }: SinkRecord): OutgoingEvent {
  if (value === undefined) return { id, type: 'key.deleted', data: { bucket, key, version } };
  const base64 = isByteArray(value) ? Buffer.from(value).toString('base64') : undefined;
  return { id, type: 'key.set', data: { bucket, key, base64, version, expiresAt }, json };
}

function checkResponse(url: URL, { statusCode = 0, headers }: IncomingMessage): RequestFailure | undefined {
  if (statusCode >= 200 && statusCode < 300) return undefined;
  const retryAfter = headers['retry-after'];
  const error = toStatusError(url, statusCode, retryAfter);
  if (error.code === 'RECORD_REJECTED') return { error, isReceiverFault: false };
  return { error, isReceiverFault: retryAfter !== undefined || RECEIVER_STATUS.test(String(statusCode)) };
}

function toStatusError({ origin }: URL, status: number, retryAfter = ''): RumeurError {
  const message = `${origin} responded with HTTP ${status}`;
  if (REJECTION_STATUSES.includes(status)) {
    return new RumeurError('RECORD_REJECTED', message, {
      hint: 'correct the value, the transform or the receiver, then run "connector retry"',
    });
  }
  // `Retry-After` is a number of seconds or a date.
  const requestedMs = /^\d+$/.test(retryAfter)
    ? 1000 * Number(retryAfter)
    : Date.parse(retryAfter) - Date.now();
  const retryAfterMs = Math.min(status === 410 ? Infinity : requestedMs, MAX_RETRY_AFTER_MS);
  const hint = STATUS_HINTS.find(([pattern]) => pattern.test(String(status)))?.[1];
  return new RumeurError(hint === undefined ? 'TARGET_FAILED' : 'TARGET_INVALID', message, {
    hint: hint ?? "check the receiver's log; the connector retries",
    details: { status, ...(retryAfterMs > 0 && { retryAfterMs }) },
  });
}

const getRetryAfter = ({ details }: RumeurError): number => Number(details?.['retryAfterMs'] ?? 0);

function parseSecret(text: string): Buffer {
  const key = Buffer.from(/^(?:whsec_)?([A-Za-z0-9+/]+=*)$/.exec(text)?.[1] ?? '', 'base64');
  if (key.length >= MIN_SECRET_BYTES) return key;
  const message = `a webhook secret must be "whsec_" followed by at least ${MIN_SECRET_BYTES} bytes in base64`;
  throw new RumeurError('CONFIG_INVALID', message, {
    hint: 'create one with: echo "whsec_$(openssl rand -base64 32)"',
  });
}
