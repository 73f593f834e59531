/**
 * Posts one signed request for each record, as Standard Webhooks 1.0 specifies. Batches differ between
 * attempts, so only a request with a single record can have a stable `webhook-id`.
 */
import { createHmac } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { isByteArray } from '../../contract/bytes-value.js';
import { assert, RumeurError } from '../../model/base/errors.js';
import { LruMap } from '../../model/base/lru-map.js';
import { toKeyText } from '../records.js';
import type { CopyMarker, RejectedRecord, Sink, SinkBatch, SinkRecord, SinkSession } from '../sink.js';
import type { WebhookSinkOptions } from './options.js';
import { readTargetUrl } from './target-url.js';

const MAX_RETRY_AFTER_MS = 3_600_000;
const MAX_REMEMBERED_KEYS = 20_000;
const MIN_SECRET_BYTES = 24;
/** The statuses that make a record a dead letter. The runner retries after any other failure. */
const REJECTION_STATUSES = [413, 422];
/** The statuses that need an operator. */
const STATUS_HINTS: readonly (readonly [status: RegExp, hint: string])[] = [
  [/^3/, 'redirects are not followed: configure the final URL'],
  [/^40[013]/, 'check that both sides have the same secret and correct clocks'],
  [/^410/, 'the receiver wants no more requests: pause or remove the connector'],
];

export class WebhookSink implements Sink {
  readonly maxBatchRecords: number;
  readonly #options: WebhookSinkOptions;
  #endpoint: { readonly url: URL; readonly keys: Buffer[]; readonly session: SinkSession } | undefined;
  /**
   * The id that the receiver last accepted for each recent key. After a failure, the runner repeats all
   * records since its checkpoint. A receiver that limits its rate would otherwise get the first ones forever.
   */
  #accepted = new LruMap<string, string>(MAX_REMEMBERED_KEYS);

  constructor(options: WebhookSinkOptions) {
    this.#options = options;
    this.maxBatchRecords = 16 * options.concurrency;
  }

  async open(session: SinkSession): Promise<undefined> {
    const url = await readTargetUrl(this.#options, session, ['https:', 'http:']);
    if (url.username !== '' || url.password !== '')
      throw new RumeurError('CONFIG_INVALID', 'the URL of a webhook must not have a user or a password', {
        hint: 'remove them. The receiver authenticates a request by its signature',
      });
    const keys = (await session.readSecret(this.#options.secretFile)).split(/\s+/).map(parseSecret);
    setMaxListeners(0, session.signal);
    // Another runner may have sent other states of the keys in the meantime.
    if (session.fence?.token !== this.#endpoint?.session.fence?.token)
      this.#accepted = new LruMap(MAX_REMEMBERED_KEYS);
    this.#endpoint = { url, keys, session };
  }

  async write({ records }: SinkBatch): Promise<RejectedRecord[]> {
    const accepted = this.#accepted;
    const queue = records.filter((record) => accepted.get(toKeyText(record)) !== record.id).reverse();
    const rejected: RejectedRecord[] = [];
    const failures: RumeurError[] = [];
    const sendQueued = async (): Promise<void> => {
      for (let record = queue.pop(); record && failures.length === 0; record = queue.pop()) {
        const error = await this.#post(record.id, ...describeRecord(record));
        // A request that has failed may still have changed the key at the receiver.
        accepted.set(toKeyText(record), error ? '' : record.id);
        if (error?.code === 'RECORD_REJECTED') rejected.push({ record, error });
        else if (error) failures.push(error);
      }
    };
    // All requests end before the call does, so none of them can overtake a later state of its key.
    await Promise.all(Array.from({ length: this.#options.concurrency }, sendQueued));
    const [failure] = failures.sort((a, b) => getRetryAfter(b) - getRetryAfter(a));
    if (failure) throw failure;
    return rejected;
  }

  async mark({ id, type, bucket }: CopyMarker): Promise<void> {
    const error = await this.#post(id, type === 'copyStarted' ? 'copy.started' : 'copy.finished', { bucket });
    if (error) throw error;
  }

  /** Returns the failure, if any. It names only the URL's origin, because the rest may be a credential. */
  async #post(id: string, type: string, data: object): Promise<RumeurError | undefined> {
    assert(this.#endpoint !== undefined, 'the sink is open');
    const { url, keys, session } = this.#endpoint;
    const [now, { connector }] = [new Date(), session];
    const body = JSON.stringify({ type, timestamp: now, data: { connector, ...data } });
    const seconds = String(Math.floor(now.getTime() / 1000));
    const sign = (key: Buffer): string =>
      `v1,${createHmac('sha256', key).update(`${id}.${seconds}.${body}`).digest('base64')}`;
    const headers = {
      'content-type': 'application/json',
      'webhook-id': id,
      'webhook-timestamp': seconds,
      'webhook-signature': keys.map(sign).join(' '),
    };
    // `AbortSignal.any` would leak: in Node.js 20, a long-lived signal keeps an entry for each derived one.
    const request = new AbortController();
    const abort = (): void => request.abort();
    const timer = setTimeout(abort, this.#options.requestTimeoutMs);
    session.signal.addEventListener('abort', abort);
    try {
      session.signal.throwIfAborted();
      const { signal } = request;
      const response = await fetch(url, { method: 'POST', headers, body, redirect: 'manual', signal });
      await response.body?.cancel();
      return response.ok ? undefined : toStatusError(url, response);
    } catch (thrown) {
      const { name, cause } = thrown as Error & { cause?: { code?: string } };
      const reason = request.signal.aborted ? 'no response in time' : (cause?.code ?? name);
      return new RumeurError('TARGET_FAILED', `the request to ${url.origin} failed: ${reason}`, {
        hint: 'check the URL, and that the receiver is running and responds within "requestTimeoutMs"',
      });
    } finally {
      clearTimeout(timer);
      session.signal.removeEventListener('abort', abort);
    }
  }
}

function describeRecord({ bucket, key, value, version, expiresAt }: SinkRecord): [string, object] {
  if (value === undefined) return ['key.deleted', { bucket, key, version }];
  const content = isByteArray(value) ? { base64: Buffer.from(value).toString('base64') } : { value };
  return ['key.set', { bucket, key, ...content, version, expiresAt }];
}

function toStatusError({ origin }: URL, { status, headers }: Response): RumeurError {
  const message = `${origin} responded with HTTP ${status}`;
  if (REJECTION_STATUSES.includes(status))
    return new RumeurError('RECORD_REJECTED', message, {
      hint: 'correct the value, the transform or the receiver, then run "connector retry"',
    });
  // `Retry-After` is a number of seconds or a date.
  const header = headers.get('retry-after') ?? '';
  const requestedMs = /^\d+$/.test(header) ? 1000 * Number(header) : Date.parse(header) - Date.now();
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
