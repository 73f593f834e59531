import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { AwsClient } from 'aws4fetch';
import { type ErrorCode, RumeurError } from '../../model/base/errors.js';

const MAX_ATTEMPTS = 4;
/** Exceeds every valid response: a range of an object, or a page of 1,000 keys. */
const MAX_RESPONSE_BYTES = 16 * 2 ** 20;

export interface S3Options {
  /** The source of the `AWS_*` variables. Default: `process.env`. */
  readonly variables?: Readonly<Record<string, string | undefined>>;
  /** The time limit of one attempt, including its response body, in milliseconds. Default: 60,000. */
  readonly timeoutMs?: number;
}

interface S3Request {
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Buffer<ArrayBuffer> | string;
}

interface S3Response {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Buffer;
}

const CREDENTIALS_HINT = 'check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN';
const ENDPOINT_HINT = 'check AWS_ENDPOINT_URL, AWS_REGION, the network and the S3 server';

/** The first pattern that matches the error code of S3 selects the error. */
const ERRORS: readonly (readonly [RegExp, ErrorCode, hint: string])[] = [
  [/AccessKey|Signature|Token/, 'UNAUTHENTICATED', CREDENTIALS_HINT],
  [/AccessDenied/, 'FORBIDDEN', 'allow these credentials to list, read, write and delete under the prefix'],
  [/NoSuchBucket|InvalidBucketName/, 'BUCKET_UNKNOWN', 'create the S3 bucket, or correct its name'],
  [/NoSuchKey/, 'NOT_FOUND', '"backup list" shows the backups under a prefix'],
  [/PreconditionFailed/, 'BACKUP_TARGET_FAILED', 'the object was replaced while it was read; try again'],
];

/** Sends signed requests to one S3 bucket, with a time limit and retries. Errors contain no credentials. */
export class S3Client {
  readonly #bucket: string;
  readonly #baseUrl: string;
  readonly #signer: AwsClient;
  readonly #timeoutMs: number;

  /** @throws RumeurError `UNAUTHENTICATED` without credentials, `CONFIG_INVALID` for an invalid endpoint */
  constructor(bucket: string, { variables = process.env, timeoutMs = 60_000 }: S3Options) {
    // A value from a secret file often ends with a newline.
    const read = (...names: string[]): string | undefined =>
      names.map((name) => variables[`AWS_${name}`]?.trim()).find(Boolean);
    const [accessKeyId, secretAccessKey] = [read('ACCESS_KEY_ID'), read('SECRET_ACCESS_KEY')];
    if (accessKeyId === undefined || secretAccessKey === undefined)
      throw new RumeurError('UNAUTHENTICATED', `no credentials for s3://${bucket}`, {
        hint: 'set the environment variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY',
      });
    const region = read('REGION', 'DEFAULT_REGION') ?? 'us-east-1';
    const sessionToken = read('SESSION_TOKEN') ?? '';
    this.#signer = new AwsClient({ accessKeyId, secretAccessKey, sessionToken, region, service: 's3' });
    this.#bucket = bucket;
    this.#baseUrl = getBucketUrl(bucket, region, read('ENDPOINT_URL_S3', 'ENDPOINT_URL'));
    this.#timeoutMs = timeoutMs;
  }

  /** Retries after network errors, timeouts, throttling and server errors. @throws RumeurError */
  async send(method: string, key: string, request: S3Request = {}): Promise<S3Response> {
    const what = `${method} s3://${this.#bucket}/${key} failed`;
    for (let attempt = 1; ; attempt++) {
      let failure: RumeurError;
      try {
        const response = await this.#attempt(method, key, request);
        // S3 can report a failure to complete an upload in the body of a 200 response.
        const isLateError = method === 'POST' && response.body.includes('<Error>');
        if (response.status < 300 && !isLateError) return response;
        // Only the code is reported, because the other fields can repeat the credentials.
        const reason = readElements(response.body.toString(), 'Code')[0] ?? `HTTP ${response.status}`;
        const [, code = 'BACKUP_TARGET_FAILED', hint = ENDPOINT_HINT] =
          ERRORS.find(([pattern]) => pattern.test(reason)) ?? [];
        failure = new RumeurError(code, `${what}: ${reason.slice(0, 64)}`, { hint });
        if (response.status < 500 && response.status !== 429 && !isLateError) attempt = MAX_ATTEMPTS;
      } catch (thrown) {
        // The message of a thrown error is not reported, because it can quote a request header.
        const { name, cause } = thrown as Error & { cause?: { code?: string } };
        const reason =
          name === 'TimeoutError' ? `no response in ${this.#timeoutMs} ms` : (cause?.code ?? name);
        const message = `${what} at ${new URL(this.#baseUrl).origin}: ${reason}`;
        failure = new RumeurError('BACKUP_TARGET_FAILED', message, { hint: ENDPOINT_HINT });
      }
      if (attempt === MAX_ATTEMPTS) throw failure;
      await sleep(Math.random() * 100 * 3 ** attempt);
    }
  }

  async #attempt(method: string, key: string, { query = {}, headers, body }: S3Request): Promise<S3Response> {
    const path = key.split('/').map(encodeURIComponent).join('/');
    const search = new URLSearchParams(query).toString().replaceAll('+', '%20');
    const hash = createHash('sha256').update(body ?? '');
    const signed = await this.#signer.sign(`${this.#baseUrl}/${path}${search && '?'}${search}`, {
      method,
      headers: { ...headers, 'x-amz-content-sha256': hash.digest('hex') },
    });
    const response = await fetch(signed.url, {
      method,
      headers: signed.headers,
      body: body ?? null,
      redirect: 'manual',
      signal: AbortSignal.timeout(this.#timeoutMs),
    });
    const chunks: Uint8Array[] = [];
    let size = 0;
    for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
      if ((size += chunk.length) > MAX_RESPONSE_BYTES)
        throw new RangeError('response too large', { cause: { code: 'the response is too large' } });
      chunks.push(chunk);
    }
    return { status: response.status, headers: response.headers, body: Buffer.concat(chunks) };
  }
}

/** Uses the path style for a custom endpoint, and for a bucket name that no AWS certificate would match. */
function getBucketUrl(bucket: string, region: string, endpoint: string | undefined): string {
  if (endpoint === undefined && !bucket.includes('.')) return `https://${bucket}.s3.${region}.amazonaws.com`;
  const url = endpoint ?? `https://s3.${region}.amazonaws.com`;
  if (/^https?:\/\/[^@?#]+$/.test(url) && URL.canParse(url)) return `${url.replace(/\/$/, '')}/${bucket}`;
  const message = 'AWS_ENDPOINT_URL must be an HTTP or HTTPS URL without a password';
  throw new RumeurError('CONFIG_INVALID', message, { hint: 'use a URL such as https://s3.example.com:9000' });
}

/** Returns the raw content of each XML element with this name. The responses of S3 need no full parser. */
export const readElements = (xml: string, name: string): string[] =>
  xml
    .split(`<${name}>`)
    .slice(1)
    .map((rest) => rest.slice(0, rest.indexOf(`</${name}>`)));

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** Returns the text of the first XML element with this name, or `''`. */
export const readText = (xml: string, name: string): string =>
  (readElements(xml, name)[0] ?? '').replace(
    /&(?:#(\d{1,5})|(amp|lt|gt|quot|apos));/g,
    (_, code: string, entity: string) => ENTITIES[entity] ?? String.fromCodePoint(Number(code)),
  );
