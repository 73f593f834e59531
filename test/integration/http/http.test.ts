import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Validator } from '@seriousme/openapi-schema-validator';
import { request as httpRequest } from 'node:http';
import { OPERATIONS } from '../../../src/services/dispatcher.ts';
import type { Peer } from '../../../src/index.ts';
import { ApiValidator } from '../../tools/api-validator.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let peer: Peer;
let description: ApiValidator;
beforeAll(async () => {
  const buckets = {
    tags: { policy: 'set' },
    visits: { policy: 'counter' },
    carts: { policy: 'siblings' },
    orders: { policy: 'fww' },
  } as const;
  peer = await fixture.openWith({
    name: 'http',
    storage: 'memory',
    buckets,
    limits: { valueBytes: 100_000 },
    allowedOrigins: ['http://app.example'],
  });
  description = await ApiValidator.fetch(peer.url);
});
afterAll(() => fixture.close());

interface HttpResult {
  readonly status: number;
  readonly body: unknown;
  readonly headers: Headers;
}

async function send(method: string, path: string, body?: unknown, headers: object = {}): Promise<HttpResult> {
  const payload = typeof body === 'string' ? body : JSON.stringify(body);
  const response = await fetch(peer.url + path, {
    method,
    body: body === undefined ? null : payload,
    headers: { 'content-type': 'application/json', ...headers },
  });
  const text = await response.text();
  const contentType = response.headers.get('content-type') ?? '';
  const isJson = contentType.startsWith('application/json') && text !== '';
  const parsed: unknown = isJson ? JSON.parse(text) : text;
  // Every JSON response must match the OpenAPI document.
  if (isJson) expect(description.validateResponse(method, path, response.status, parsed)).toBeUndefined();
  return { status: response.status, body: parsed, headers: response.headers };
}

async function sendForStatus(...request: Parameters<typeof send>): Promise<number> {
  const { status } = await send(...request);
  return status;
}

async function sendForBody(...request: Parameters<typeof send>): Promise<unknown> {
  const { body } = await send(...request);
  return body;
}

/** Sends a GET request with the path exactly as given. It avoids `fetch`, which would normalize the path. */
const getVerbatim = (path: string): Promise<{ status: number; body: string }> =>
  new Promise((resolve, reject) => {
    const { hostname, port } = new URL(peer.url);
    httpRequest({ hostname, port, path }, (response) => {
      let body = '';
      response.on('data', (chunk) => (body += String(chunk)));
      response.on('end', () => resolve({ status: response.statusCode ?? 0, body }));
    })
      .on('error', reject)
      .end();
  });

const written = {
  version: expect.stringMatching(/^[\w-]{21}\.\d+$/),
  timestamp: expect.stringMatching(/^[\da-f]{16}$/),
};

describe('a key', () => {
  test('is written, read and deleted', async () => {
    expect(await send('GET', '/key/city')).toMatchObject({
      status: 404,
      body: { error: 'Key not found', key: 'city', code: 'NOT_FOUND' },
    });
    const put = await send('PUT', '/key/city', { name: 'Lyon' });
    expect(put.body).toEqual({ success: true, key: 'city', value: { name: 'Lyon' }, ...written });
    const got = await send('GET', '/key/city');
    expect(got.body).toEqual({
      key: 'city',
      value: { name: 'Lyon' },
      writtenAt: expect.any(Number),
      ...written,
    });
    const { version } = put.body as { version: string };
    expect(got.headers.get('etag')).toBe(`"${version}"`);
    expect(await sendForStatus('HEAD', '/key/city')).toBe(200);
    expect(await send('DELETE', '/key/city')).toMatchObject({
      status: 200,
      body: { success: true, key: 'city' },
    });
    expect(await sendForStatus('DELETE', '/key/city')).toBe(404);
    expect(await sendForStatus('HEAD', '/key/city')).toBe(404);
  });

  test.each(['a/b', 'a//b', 'a%', 'é 𝄞', 'a?b#c', 'incr', 'x/incr', ' ', '+', '.x', '\n'])(
    'may be %j',
    async (key) => {
      const path = `/key/${encodeURIComponent(key)}`;
      expect(await sendForBody('PUT', path, 1)).toMatchObject({ key });
      expect(await peer.get(key)).toBe(1);
      expect(await sendForBody('GET', path)).toMatchObject({ key, value: 1 });
      expect(await sendForBody('GET', `/key?key=${encodeURIComponent(key)}`)).toMatchObject({ key });
    },
  );

  test('can be passed as a query parameter when a path cannot express it', async () => {
    for (const key of ['.', '..', 'a/../b']) {
      const query = `/key/?key=${encodeURIComponent(key)}`;
      expect(await sendForBody('PUT', query, JSON.stringify(key))).toMatchObject({ key });
      expect(await sendForBody('GET', query)).toMatchObject({ key, value: key });
    }
  });

  test('preserves every digit of its value, and returns the raw value on request', async () => {
    await send('PUT', '/key/n', '{"a": 1.10, "b": 123456789012345678901}');
    expect(await getVerbatim('/key/n?raw')).toEqual({
      status: 200,
      body: '{"a": 1.10, "b": 123456789012345678901}',
    });
    expect((await getVerbatim('/key/n')).body).toContain('"value":{"a": 1.10, "b": 123456789012345678901}');
    await send('POST', '/batch', '[{"key": "n", "value": {"a": 1.10, "b": 123456789012345678901}}]');
    expect((await getVerbatim('/key/n?raw')).body).toBe('{"a": 1.10, "b": 123456789012345678901}');
    await send('PUT', '/key/marked', '\ufeffLyon', { 'content-type': 'text/plain' });
    expect(await peer.get('marked')).toBe('\ufeffLyon');
    await send('PUT', '/key/page', '<script>alert(1)</script>', { 'content-type': 'text/plain' });
    const page = await send('GET', '/key/page', undefined, { accept: 'text/plain' });
    expect(page.body).toBe('<script>alert(1)</script>');
    expect(page.headers.get('x-content-type-options')).toBe('nosniff');
    expect(page.headers.get('content-security-policy')).toContain('sandbox');
  });

  test('supports conditional requests with ETags', async () => {
    const created = await send('PUT', '/key/stock', 5);
    const etag = created.headers.get('etag') ?? '';
    expect(await sendForStatus('GET', '/key/stock', undefined, { 'if-none-match': etag })).toBe(304);
    const next = await send('PUT', '/key/stock', 4, { 'if-match': etag });
    expect(next.status).toBe(200);
    expect(await send('PUT', '/key/stock', 3, { 'if-match': etag })).toMatchObject({
      status: 412,
      body: { code: 'PRECONDITION_FAILED' },
    });
    expect(await sendForStatus('DELETE', '/key/stock', undefined, { 'if-match': etag })).toBe(412);
    expect(await sendForStatus('PUT', '/key/stock', 3, { 'if-none-match': '*' })).toBe(412);
    expect(await sendForStatus('PUT', '/key/fresh', 3, { 'if-none-match': '*' })).toBe(200);
    expect(await sendForStatus('PUT', '/key/never', 3, { 'if-match': '*' })).toBe(412);
    const weak = { 'if-match': `W/${next.headers.get('etag') ?? ''}` };
    expect(await sendForStatus('DELETE', '/key/stock', undefined, weak)).toBe(200);
    for (const invalid of ['unquoted', '']) {
      expect(await sendForStatus('PUT', '/key/fresh', 4, { 'if-match': invalid })).toBe(400);
    }
    expect(await sendForStatus('PUT', '/key/fresh', 4, { 'if-match': '', 'if-none-match': '*' })).toBe(400);
    expect(await sendForStatus('PUT', '/key/fresh', 3, { 'if-match': '"of another server"' })).toBe(412);
  });

  test('has separate ETags for JSON and plain text, and accepts either ETag for a write', async () => {
    await send('PUT', '/key/form', '"text"');
    const asText = { accept: 'text/plain', origin: 'http://app.example' };
    const json = await send('GET', '/key/form');
    const plain = await send('GET', '/key/form', undefined, asText);
    expect(plain.headers.get('vary')).toBe('Origin, accept');
    const jsonTag = json.headers.get('etag') ?? '';
    const plainTag = plain.headers.get('etag') ?? '';
    const revalidate = async (tag = '', headers = {}): Promise<number> =>
      await sendForStatus('GET', '/key/form', undefined, { 'if-none-match': tag, ...headers });
    expect(await revalidate(jsonTag)).toBe(304);
    expect(await revalidate(plainTag)).toBe(200);
    expect(await revalidate(jsonTag, asText)).toBe(200);
    expect(await revalidate(plainTag, asText)).toBe(304);
    expect(await sendForStatus('PUT', '/key/form', 1, { 'if-match': plainTag })).toBe(200);
  });

  test('resolves its siblings when a write passes their combined ETag', async () => {
    const path = '/key/cart?bucket=carts';
    const water = await send('PUT', path, '"water"');
    await send('PUT', path, '"milk"', { 'if-match': water.headers.get('etag') ?? '' });
    const { headers } = await send('GET', `${path}&siblings`);
    const seen = { 'if-match': headers.get('etag') ?? '' };
    await send('PUT', path, '"bread"', seen);
    await send('PUT', path, '"butter"', seen);
    const both = await send('GET', `${path}&siblings`);
    expect(both.body).toMatchObject({ key: 'cart', values: [{ value: 'bread' }, { value: 'butter' }] });
    await send('PUT', path, ['bread', 'butter'], { 'if-match': both.headers.get('etag') ?? '' });
    expect(await sendForBody('GET', path)).toMatchObject({ value: ['bread', 'butter'] });
  });

  test('can expire and be renewed', async () => {
    const put = await send('PUT', '/key/session?ttl=600', { user: 'Ada' });
    expect(put.body).toMatchObject({ success: true, value: { user: 'Ada' } });
    const { expiresAt } = (await sendForBody('GET', '/key/session')) as { expiresAt: number };
    expect(expiresAt - Date.now()).toBeGreaterThan(590_000);
    expect(await sendForBody('POST', '/key/session/touch')).toMatchObject({ success: true, key: 'session' });
    expect(await sendForBody('GET', '/key/session')).not.toHaveProperty('expiresAt');
    expect(await sendForStatus('POST', '/key/nothing/touch?ttl=1')).toBe(404);
    for (const ttl of ['0', '-1', 'soon', '1e3', '']) {
      expect(await sendForStatus('PUT', `/key/session?ttl=${ttl}`, 1)).toBe(400);
    }
  });

  test('holds counters and sets', async () => {
    expect(await sendForBody('POST', '/key/a/incr?bucket=visits')).toMatchObject({ success: true, value: 1 });
    expect(await sendForBody('POST', '/key/a/incr?bucket=visits', 4)).toMatchObject({ value: 5 });
    expect(await sendForBody('POST', '/key/a/decr?bucket=visits', { by: 2 })).toMatchObject({ value: 3 });
    const setUrl = '/key/x/y/members?bucket=tags';
    expect(await sendForBody('POST', setUrl, ['a', 'b', 'c'])).toEqual({
      success: true,
      key: 'x/y',
      added: 3,
    });
    expect(await sendForBody('POST', setUrl, { members: 'a' })).toMatchObject({ added: 0 });
    expect(await sendForBody('POST', '/key/x/y/members/remove?bucket=tags', ['b'])).toMatchObject({
      removed: 1,
    });
    const whole = await send('GET', '/key/x/y?bucket=tags');
    expect(whole.body).toMatchObject({ value: ['a', 'c'] });
    // A set has no ETag. The ETag would be the version of the set's latest write, and that version does not
    // change when an older member is removed.
    expect(whole.headers.get('etag')).toBeNull();
    const page = await send('GET', '/members/x/y?bucket=tags&limit=1');
    expect(page.body).toEqual({ key: 'x/y', members: ['a'], more: true, after: expect.any(String) });
  });
});

describe('many keys', () => {
  test('are read atomically, and null differs from a missing key', async () => {
    await send('POST', '/batch', [{ key: 'g/1', value: null }]);
    expect(await sendForBody('POST', '/get-many', ['g/1', 'g/2'])).toEqual({
      values: [
        { key: 'g/1', found: true, value: null },
        { key: 'g/2', found: false },
      ],
    });
    await send('DELETE', '/key/g/1');
  });

  test('are written in one commit, listed in pages or as a stream, and cleared', async () => {
    const changes = Array.from({ length: 1000 }, (_, i) => ({
      key: `m/${String(i).padStart(4, '0')}`,
      value: i,
    }));
    expect(await sendForBody('POST', '/batch', changes)).toEqual({
      success: true,
      count: 1000,
      results: expect.any(Array),
    });
    await send('POST', '/batch', [
      { key: 'm/0000', deleted: true },
      { key: 'm/1000', value: 1000 },
    ]);
    const page = await send('GET', '/keys?prefix=m/&limit=2');
    expect(page.body).toEqual({ keys: ['m/0001', 'm/0002'], more: true, after: 'm/0002' });
    expect(await sendForBody('GET', '/entries?from=m/0998&to=m/1000&reverse')).toMatchObject({
      entries: [
        { key: 'm/0999', value: 999 },
        { key: 'm/0998', value: 998 },
      ],
    });
    const ndjson = { accept: 'application/x-ndjson' };
    const streamed = await sendForBody('GET', '/entries?prefix=m/', undefined, ndjson);
    const lines = String(streamed).trimEnd().split('\n');
    const entries = lines.map((line) => JSON.parse(line) as { value: number });
    expect(entries.map(({ value }) => value)).toEqual(Array.from({ length: 1000 }, (_, i) => i + 1));
    const few = await send('GET', '/keys?prefix=m/&limit=3', undefined, ndjson);
    expect(few.body).toBe('"m/0001"\n"m/0002"\n"m/0003"\n');
    expect(await sendForBody('DELETE', '/keys?prefix=m/')).toEqual({ success: true, count: 1000 });
  });
});

describe('status and cluster routes', () => {
  test('serves status, buckets, peers, explain and verify', async () => {
    await peer.set('known', 1);
    const { body } = await send('GET', '/status');
    expect(body).toMatchObject({ id: peer.id, nodeId: 'http', name: 'http', readOnly: false });
    const { totalKeys, keys } = body as { totalKeys: number; keys: string[] };
    expect(keys).toContain('known');
    expect(totalKeys).toBeGreaterThanOrEqual(keys.length);
    expect(await sendForBody('GET', '/buckets')).toMatchObject({ tags: { policy: 'set' } });
    expect(await sendForBody('POST', '/peers', { url: '127.0.0.1:1' })).toEqual({ success: true });
    expect(await sendForBody('GET', '/peers')).toMatchObject([{ url: 'http://127.0.0.1:1' }]);
    expect(await sendForStatus('DELETE', '/peers/127.0.0.1:1')).toBe(200);
    expect(await sendForStatus('DELETE', '/peers/127.0.0.1:1')).toBe(404);
    expect(await sendForBody('GET', '/explain/known')).toMatchObject({ key: 'known', policy: 'lww' });
    expect(await sendForBody('GET', '/verify')).toEqual([]);
  });

  test('/livez passes, and /readyz passes once the peer has caught up', async () => {
    expect(await send('GET', '/livez')).toMatchObject({ status: 200, body: 'ok\n' });
    expect(await send('GET', '/readyz?verbose')).toMatchObject({
      status: 200,
      body: '[+]store ok\n[+]sync ok\nreadyz check passed\n',
    });
    const joined = await fixture.openWith({ storage: 'memory', peers: [peer.url] });
    try {
      const status = (): Promise<number> => fetch(`${joined.url}/readyz`).then((response) => response.status);
      await eventually('the peer is ready', async () => (await status()) === 200);
      expect(await joined.get('known')).toBe(1);
    } finally {
      await joined.close();
    }
  });

  test('serves an OpenAPI document with every HTTP operation', async () => {
    const { body } = await send('GET', '/openapi.json');
    expect(await new Validator().validate(body as never)).toEqual({ valid: true });
    const { paths } = body as { paths: Record<string, Record<string, { operationId: string }>> };
    const described = Object.values(paths).flatMap((path) =>
      Object.values(path).map(({ operationId }) => operationId),
    );
    const operations = OPERATIONS.filter(({ http }) => http).map(({ name }) => name);
    expect(described.sort()).toEqual(
      ['changes', 'livez', 'metrics', 'readyz', 'subscribe', ...operations].sort(),
    );
  });

  test('serves Prometheus metrics', async () => {
    await send('GET', '/metrics');
    await send('GET', '/key/known');
    await send('GET', '/key/nothing');
    const { body, headers } = await send('GET', '/metrics');
    expect(headers.get('content-type')).toContain('text/plain');
    expect(body).toMatch(/^rumeur_keys\{bucket="default"\} \d+$/m);
    expect(body).toMatch(/^rumeur_writes_total \d+$/m);
    expect(body).toMatch(/^rumeur_operation_duration_seconds_count\{operation="entry",outcome="ok"\} 2$/m);
    expect(body).toMatch(/^rumeur_nodejs_eventloop_lag_seconds /m);
  });
});

describe('invalid requests', () => {
  const wrong: [method: string, path: string, body: unknown, status: number, code: string][] = [
    ['PUT', '/key/k', 'Lyon', 400, 'VALUE_INVALID'],
    ['PUT', '/key/k', '', 400, 'VALUE_INVALID'],
    ['PUT', '/key/k', `"${'x'.repeat(100_001)}"`, 413, 'TOO_LARGE'],
    ['PUT', '/key/k', `"${'x'.repeat(2_000_000)}"`, 413, 'TOO_LARGE'],
    ['PUT', '/key/', 1, 400, 'KEY_INVALID'],
    ['PUT', `/key/${'k'.repeat(8193)}`, 1, 400, 'KEY_INVALID'],
    ['GET', '/key/%ff', undefined, 400, 'KEY_INVALID'],
    ['GET', '/key/%', undefined, 400, 'KEY_INVALID'],
    ['GET', '/key/k?bucket=none', undefined, 404, 'BUCKET_UNKNOWN'],
    ['PUT', '/key/k?bucket=none', 1, 404, 'BUCKET_UNKNOWN'],
    ['DELETE', '/key/k?bucket=none', undefined, 404, 'BUCKET_UNKNOWN'],
    ['POST', '/key/k/incr?bucket=none', undefined, 404, 'BUCKET_UNKNOWN'],
    ['GET', '/key/k?bucket=a&bucket=b', undefined, 400, 'ARGUMENT_INVALID'],
    ['GET', '/keys?limit=0', undefined, 400, 'ARGUMENT_INVALID'],
    ['GET', '/keys?limt=1', undefined, 400, 'ARGUMENT_INVALID'],
    ['POST', '/key/k/incr', 1, 422, 'UNSUPPORTED_BY_POLICY'],
    ['POST', '/key/k/incr?bucket=visits', 1.5, 400, 'ARGUMENT_INVALID'],
    ['POST', '/key/k/touch', { ttl: 60 }, 400, 'ARGUMENT_INVALID'],
    ['DELETE', '/keys', undefined, 400, 'ARGUMENT_INVALID'],
    ['POST', '/batch', { key: 'a', value: 1 }, 400, 'ARGUMENT_INVALID'],
    ['POST', '/batch', [{ key: 'a' }], 400, 'ARGUMENT_INVALID'],
    ['POST', '/batch', `[{"key":"k","value":${'['.repeat(257)}${']'.repeat(257)}}]`, 400, 'VALUE_INVALID'],
    ['POST', '/batch', undefined, 400, 'ARGUMENT_INVALID'],
    ['POST', '/peers', 'null', 400, 'ARGUMENT_INVALID'],
    ['GET', '/nowhere', undefined, 404, 'NOT_FOUND'],
    ['POST', '/status', undefined, 405, 'ARGUMENT_INVALID'],
    ['DELETE', '/peers/unknown', undefined, 404, 'NOT_FOUND'],
  ];
  test.each(wrong)('%s %s', async (method, path, body, status, code) => {
    const response = await send(method, path, body);
    expect(response).toMatchObject({ status, body: { code, error: expect.any(String) } });
    expect(await peer.has('k')).toBe(false);
  });

  test('get a hint about valid JSON, or a list of the allowed methods', async () => {
    expect(await sendForBody('PUT', '/key/k', 'Lyon')).toMatchObject({
      error: 'Invalid JSON',
      hint: expect.stringContaining('in double quotes'),
    });
    expect((await send('POST', '/status')).headers.get('allow')).toBe('GET, HEAD, OPTIONS');
  });

  test('are rejected when they come from a foreign origin, while an allowed origin gets CORS headers', async () => {
    const foreign = await send('GET', '/status', undefined, { origin: 'http://evil.example' });
    expect(foreign).toMatchObject({ status: 403, body: { code: 'FORBIDDEN' } });
    const own = { origin: 'http://app.example' };
    const allowed = await send('GET', '/status', undefined, own);
    expect(allowed.headers.get('access-control-allow-origin')).toBe('http://app.example');
    const preflightHeaders = { ...own, 'access-control-request-method': 'PUT' };
    const preflight = await send('OPTIONS', '/key/k', undefined, preflightHeaders);
    expect(preflight.status).toBe(204);
    expect(preflight.headers.get('access-control-allow-methods')).toContain('PUT');
  });
});
