/**
 * Posts one signed request for each record, as Standard Webhooks 1.0 specifies. Batches differ between
 * attempts, so only a request with a single record can have a stable `webhook-id`.
 */
import { createHmac } from 'node:crypto';
import { request as requestHttp, type IncomingMessage, type RequestOptions } from 'node:http';
import { request as requestHttps } from 'node:https';
import { setImmediate as nextTurn } from 'node:timers/promises';
import QuickLRU from 'quick-lru';
import { isByteArray } from '../../model/base/stored-value.ts';
import { assert, RumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import { stringifyWith } from '../exact-values.ts';
import { toKeyText } from '../records.ts';
import type {
  CopyMarker,
  RejectedRecord,
  Sink,
  SinkBatch,
  SinkRecord,
  SinkSession,
} from '../../contract/connectors/sink.ts';
import type { WebhookSinkOptions } from '../../contract/connectors/sink-options.ts';
import { getAddressTimeout } from '../../plumbing/host-lookup.ts';
import { explainTlsError, readTlsOptions, type TargetTlsOptions } from './target-tls.ts';
import { readTargetUrl } from './target-url.ts';

const MAX_RETRY_AFTER_MS = 3_600_000;
const MAX_REMEMBERED_KEYS = 20_000;
/** Differs from the id of every record, so the next record of the key is always sent. */
const UNKNOWN_RECORD_ID = '';
const MIN_SECRET_BYTES = 24;
/** Captures the base64 text of a secret, after its optional prefix. */
const SECRET = /^(?:whsec_)?([A-Za-z0-9+/]+=*)$/;
/** A batch has this many records for each concurrent request. */
const RECORDS_PER_SENDER = 16;
/** The statuses that blame the record. */
const REJECTION_STATUSES = [413, 422];
/** The statuses that blame the receiver. After any other, the record or the receiver may be at fault. */
const RECEIVER_STATUS = /^(3..|401|407|410|429|503)$/;
/** The codes of a connection that the receiver has closed without a response. */
const RESET_CODES: readonly unknown[] = ['ECONNRESET', 'EPIPE'];
/** The statuses that need an operator. */
const STATUS_HINTS = [
  { statuses: /^3/, hint: 'redirects are not followed: configure the final URL' },
  {
    statuses: /^(400|401|403)/,
    hint: "check the receiver's log, and that both sides have the same secret and correct clocks",
  },
  { statuses: /^410/, hint: 'the receiver wants no more requests: pause or remove the connector' },
];

interface WebhookEndpoint {
  readonly url: URL;
  readonly tls: TargetTlsOptions | undefined;
  readonly keys: Buffer[];
  readonly sinkSession: SinkSession;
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
    this.maxBatchRecords = RECORDS_PER_SENDER * options.concurrency;
  }

  async open(sinkSession: SinkSession): Promise<undefined> {
    const url = await readTargetUrl(this.#options, sinkSession, ['https:', 'http:']);
    if (url.username !== '' || url.password !== '') {
      throw new RumeurError('CONFIG_INVALID', 'the URL of a webhook must not have a user or a password', {
        hint: 'remove them. The receiver authenticates a request by its signature',
      });
    }
    const secrets = await sinkSession.readSecret(this.#options.secretFile);
    const keys = secrets.split(/\s+/).map(parseSecret);
    const tls = await readTlsOptions(url, this.#options);
    // Another runner may have sent other states of the keys in the meantime.
    const formerFence = this.#endpoint?.sinkSession.fence;
    if (sinkSession.fence?.token !== formerFence?.token) {
      this.#accepted = new QuickLRU({ maxSize: MAX_REMEMBERED_KEYS });
    }
    this.#endpoint = { url, tls, keys, sinkSession };
  }

  async write({ records }: SinkBatch): Promise<RejectedRecord[]> {
    const accepted = this.#accepted;
    const queue = records.filter((record) => accepted.get(toKeyText(record)) !== record.id);
    const rejected: RejectedRecord[] = [];
    const failures: RumeurError[] = [];
    const sendQueued = async (): Promise<void> => {
      while (failures.length === 0) {
        const record = queue.shift();
        if (!record) return;
        const failure = await this.#post(toEvent(record));
        if (!failure) {
          accepted.set(toKeyText(record), record.id);
          continue;
        }
        // A request that has failed may still have changed the key at the receiver.
        accepted.set(toKeyText(record), UNKNOWN_RECORD_ID);
        if (failure.isReceiverFault) failures.push(failure.error);
        else rejected.push({ record, error: failure.error });
      }
    };
    // All requests end before the call does, so none of them can overtake a later state of its key.
    const senders = Array.from({ length: this.#options.concurrency }, sendQueued);
    await Promise.all(senders);
    // Report the failure that requests the longest delay.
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
    const { url, tls, keys, sinkSession } = this.#endpoint;
    const now = new Date();
    const properties = json === undefined ? [] : [`"value":${json}`];
    const dataText = stringifyWith({ connector: sinkSession.connector, ...data }, properties);
    const body = stringifyWith({ type, timestamp: now }, [`"data":${dataText}`]);
    const seconds = String(Math.floor(now.getTime() / 1000));
    const sign = (key: Buffer): string => {
      const signature = createHmac('sha256', key).update(`${id}.${seconds}.${body}`).digest('base64');
      return `v1,${signature}`;
    };
    const headers = {
      'content-type': 'application/json',
      'user-agent': 'rumeur',
      'webhook-id': id,
      'webhook-timestamp': seconds,
      'webhook-signature': keys.map(sign).join(' '),
    };
    // `AbortSignal.timeout` cannot be cancelled, so it would keep a timer for each finished request.
    const timeout = new AbortController();
    const timeoutMs = Math.min(this.#options.requestTimeoutMs, sinkSession.timeoutMs);
    const timer = setTimeout(() => timeout.abort(), timeoutMs);
    const signal = AbortSignal.any([sinkSession.signal, timeout.signal]);
    try {
      signal.throwIfAborted();
      const response = await send(url, { ...tls, method: 'POST', headers, signal }, body);
      return checkResponse(url, response);
    } catch (thrown) {
      const { name, code = name } = thrown as NodeJS.ErrnoException;
      const reason = signal.aborted ? 'no response in time' : code;
      const error = new RumeurError('TARGET_FAILED', `the request to ${url.origin} failed: ${reason}`, {
        hint: 'check the URL, and that the receiver is running and responds within "requestTimeoutMs"',
      });
      // A single record can make the receiver hang or crash.
      const mayBeRecordFault = signal.aborted || RESET_CODES.includes(code);
      return { error: explainTlsError(thrown, url.origin) ?? error, isReceiverFault: !mayBeRecordFault };
    } finally {
      clearTimeout(timer);
    }
  }
}

/** Sends a request, and discards the body of the response. `fetch` has no option for a private CA. */
async function send(url: URL, options: RequestOptions, body: string): Promise<IncomingMessage> {
  const startRequest = url.protocol === 'https:' ? requestHttps : requestHttp;
  const request = startRequest(url, { ...options, ...getAddressTimeout() });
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
  const isSuccess = statusCode >= HTTP_STATUS.ok && statusCode < HTTP_STATUS.multipleChoices;
  if (isSuccess) return undefined;
  const retryAfter = headers['retry-after'];
  const error = toStatusError(url, statusCode, retryAfter);
  if (error.code === 'RECORD_REJECTED') return { error, isReceiverFault: false };
  const isReceiverFault = retryAfter !== undefined || RECEIVER_STATUS.test(String(statusCode));
  return { error, isReceiverFault };
}

function toStatusError({ origin }: URL, status: number, retryAfter = ''): RumeurError {
  const message = `${origin} responded with HTTP ${status}`;
  if (REJECTION_STATUSES.includes(status)) {
    return new RumeurError('RECORD_REJECTED', message, {
      hint: 'correct the value, the transform or the receiver, then run "connector retry"',
    });
  }
  const requestedMs = status === HTTP_STATUS.gone ? Infinity : parseRetryAfter(retryAfter);
  const retryAfterMs = Math.min(requestedMs, MAX_RETRY_AFTER_MS);
  const details = retryAfterMs > 0 ? { status, retryAfterMs } : { status };
  const advice = STATUS_HINTS.find(({ statuses }) => statuses.test(String(status)));
  if (advice) return new RumeurError('TARGET_INVALID', message, { hint: advice.hint, details });
  const hint = "check the receiver's log; the connector retries";
  return new RumeurError('TARGET_FAILED', message, { hint, details });
}

/** Converts a number of seconds or a date to a delay in milliseconds. Returns `NaN` for any other text. */
function parseRetryAfter(text: string): number {
  const isSeconds = /^\d+$/.test(text);
  return isSeconds ? 1000 * Number(text) : Date.parse(text) - Date.now();
}

const getRetryAfter = ({ details }: RumeurError): number => Number(details?.['retryAfterMs'] ?? 0);

function parseSecret(text: string): Buffer {
  const [, base64 = ''] = SECRET.exec(text) ?? [];
  const key = Buffer.from(base64, 'base64');
  if (key.length >= MIN_SECRET_BYTES) return key;
  const message = `a webhook secret must be "whsec_" followed by at least ${MIN_SECRET_BYTES} bytes in base64`;
  throw new RumeurError('CONFIG_INVALID', message, {
    hint: 'create one with: echo "whsec_$(openssl rand -base64 32)"',
  });
}
