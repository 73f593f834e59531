import { Agent, type IncomingMessage, request } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { type ErrorCode, RumeurError } from '../../../../src/index.ts';
import type { BoundOptions } from '../../../../src/index.ts';
import { formatValue } from '../format-value.ts';

const TIMEOUT_MS = 20_000;
const agent = new Agent({ keepAlive: true, timeout: TIMEOUT_MS });

interface Options {
  readonly bucket: string;
}
interface Conditions {
  readonly ifVersion?: string | null;
  readonly idempotencyKey?: string | undefined;
}
type Change = ({ key: string; value: string } & Conditions) | { key: string; deleted: true };

/** The part of `Database` that the workloads also use over HTTP. */
export interface DataCalls {
  get(key: string, options: Options & { consistency?: 'stale' }): Promise<unknown>;
  set(key: string, value: string, options: Options & { ttlMs?: number; tags?: string[] }): Promise<unknown>;
  delete(key: string, options: Options): Promise<unknown>;
  touch(key: string, options: Options & { ttlMs: number }): Promise<unknown>;
  batch(changes: Change[], options: Options): Promise<unknown>;
  clear(range: Options & { prefix: string }): Promise<unknown>;
  invalidate(filter: Options & { tag: string }): Promise<unknown>;
  incr(key: string, by: number, options: Options): Promise<unknown>;
  sadd(key: string, member: string, options: Options): Promise<unknown>;
  srem(key: string, member: string, options: Options): Promise<unknown>;
}

function formatQuery(options: object): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || name === 'ifVersion' || name === 'idempotencyKey') continue;
    if (name === 'ttlMs') query.set('ttl', String(Number(value) / 1000));
    else if (name === 'remove') (value as string[]).forEach((field) => query.append(name, field));
    else query.set(name, String(value));
  }
  return query.toString();
}

function toConditionHeaders({ ifVersion, idempotencyKey }: Conditions): Record<string, string> {
  return {
    ...(ifVersion === null && { 'if-none-match': '*' }),
    ...(ifVersion && { 'if-match': `"${ifVersion}"` }),
    ...(idempotencyKey && { 'idempotency-key': idempotencyKey }),
  };
}

const keyPath = (key: string): string => `/key/${encodeURIComponent(key)}`;

function ignoreAbsence(error: unknown): undefined {
  if (error instanceof RumeurError && error.code === 'NOT_FOUND') return undefined;
  throw error;
}

export class HttpDataClient implements DataCalls {
  readonly #url: string;
  readonly #token: string | undefined;

  constructor(url: string, token: string | undefined) {
    this.#url = url;
    this.#token = token;
  }

  /** @throws the error of the response, or `OUTCOME_UNKNOWN` without a response */
  async send<T>(method: string, path: string, options: object = {}, body?: unknown): Promise<T> {
    const authorization = this.#token ? { authorization: `Bearer ${this.#token}` } : {};
    const headers = { ...authorization, ...toConditionHeaders(options) };
    const url = `${this.#url}${path}?${formatQuery(options)}`;
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    let response: IncomingMessage;
    let bytes: Buffer;
    try {
      response = await new Promise((resolve, reject) => {
        request(url, { method, headers, agent, signal }, resolve)
          .on('error', reject)
          .end(JSON.stringify(body));
      });
      bytes = await buffer(response);
    } catch (error) {
      throw new RumeurError('OUTCOME_UNKNOWN', String(error));
    }
    if (response.headers['content-type'] === 'application/octet-stream') return { value: bytes } as T;
    const content = bytes.toString();
    const isJson = response.headers['content-type']?.includes('json');
    const reply = (isJson ? JSON.parse(content) : {}) as { code?: ErrorCode; error?: string };
    if (reply.code) throw new RumeurError(reply.code, reply.error ?? content);
    if (Number(response.statusCode) >= 400) throw new Error(`${path}: ${JSON.stringify(content)}`);
    return reply as T;
  }

  /** Returns the text of each value of a bucket, from the peer's own copy if it has one. */
  async readBucket(bucket: string): Promise<Map<string, string>> {
    const contents = new Map<string, string>();
    let page: { entries: { key: string; value: unknown }[]; more?: boolean; after?: string } | undefined;
    do {
      page = await this.send('GET', '/entries', { bucket, consistency: 'stale', after: page?.after });
      for (const { key, value } of page?.entries ?? []) {
        // A listing omits binary values.
        const whole = value === undefined ? await this.get(key, { bucket }) : value;
        contents.set(key, formatValue(whole));
      }
    } while (page?.more);
    return contents;
  }

  async get(key: string, options: Options): Promise<unknown> {
    return (await this.entry(key, options))?.value;
  }

  entry(key: string, options: Options): Promise<{ value: unknown; version: string } | undefined> {
    return this.send<{ value: unknown; version: string }>('GET', keyPath(key), options).catch(ignoreAbsence);
  }

  async getMany(keys: string[], options: Options): Promise<unknown[]> {
    const { values } = await this.send<{ values: { value?: unknown }[] }>('POST', '/get-many', options, keys);
    return values.map(({ value }) => value);
  }

  set(key: string, value: unknown, options: Options & Conditions & { tags?: string[] }): Promise<unknown> {
    return this.send('PUT', keyPath(key), options, value);
  }

  patch(key: string, fields: object, options: Options & { remove: string[] }): Promise<unknown> {
    return this.send('PATCH', keyPath(key), options, fields);
  }

  delete(key: string, options: Options & Conditions): Promise<unknown> {
    return this.send('DELETE', keyPath(key), options).catch(ignoreAbsence);
  }

  touch(key: string, options: Options): Promise<unknown> {
    return this.send('POST', `${keyPath(key)}/touch`, options).catch(ignoreAbsence);
  }

  batch(changes: Change[], options: Options): Promise<unknown> {
    return this.send('POST', '/batch', options, changes);
  }

  clear(range: Options & { prefix: string }): Promise<unknown> {
    return this.send('DELETE', '/keys', range);
  }

  invalidate(filter: Options & { tag: string }): Promise<unknown> {
    return this.send('POST', '/invalidate', filter);
  }

  incr(key: string, by: number, options: Options & Conditions & BoundOptions): Promise<{ value: number }> {
    return this.send('POST', `${keyPath(key)}/incr`, options, by);
  }

  sadd(key: string, member: string, options: Options & Conditions): Promise<unknown> {
    return this.send('POST', `${keyPath(key)}/members`, options, [member]);
  }

  srem(key: string, member: string, options: Options): Promise<unknown> {
    return this.send('POST', `${keyPath(key)}/members/remove`, options, [member]);
  }
}
