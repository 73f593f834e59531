import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Validator } from '@seriousme/openapi-schema-validator';
import { request as httpRequest } from 'node:http';
import { OPERATIONS } from '../../src/services/dispatcher.js';
import { Peer } from '../../src/index.js';
import { Description } from '../tools/described.js';
import { eventually } from '../tools/eventually.js';

let peer: Peer;
let description: Description;
beforeAll(async () => {
  const buckets = {
    tags: { policy: 'set' },
    visits: { policy: 'counter' },
    carts: { policy: 'siblings' },
    orders: { policy: 'fww' },
  } as const;
  peer = await Peer.open({
    port: 0,
    name: 'http',
    storage: 'memory',
    buckets,
    limits: { valueBytes: 100_000 },
    allowedOrigins: ['http://app.example'],
    log: { level: 'silent' },
  });
  description = await Description.of(peer.url);
});
afterAll(() => peer.close());

interface Answered {
  readonly status: number;
  readonly body: unknown;
  readonly headers: Headers;
}

async function ask(method: string, path: string, body?: unknown, headers: object = {}): Promise<Answered> {
  const sent = body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) };
  const answer = await fetch(peer.url + path, {
    method,
    ...sent,
    headers: { 'content-type': 'application/json', ...headers },
  });
  const text = await answer.text();
  const isJson = answer.headers.get('content-type')?.startsWith('application/json') === true && text !== '';
  const said: unknown = isJson ? JSON.parse(text) : text;
  // Whatever a peer answers is as its description says.
  if (isJson) expect(description.answerProblem(method, path, answer.status, said)).toBeUndefined();
  return { status: answer.status, body: said, headers: answer.headers };
}

/** As it stands: `fetch` would tidy the path. */
const bare = (path: string): Promise<{ status: number; body: string }> =>
  new Promise((resolve, reject) => {
    const { hostname, port } = new URL(peer.url);
    httpRequest({ hostname, port, path }, (answer) => {
      let body = '';
      answer.on('data', (chunk) => (body += String(chunk)));
      answer.on('end', () => resolve({ status: answer.statusCode ?? 0, body }));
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
    expect(await ask('GET', '/key/Ville')).toMatchObject({
      status: 404,
      body: { error: 'Key not found', key: 'Ville', code: 'NOT_FOUND' },
    });
    const put = await ask('PUT', '/key/Ville', { nom: 'Lyon' });
    expect(put.body).toEqual({ success: true, key: 'Ville', value: { nom: 'Lyon' }, ...written });
    const got = await ask('GET', '/key/Ville');
    expect(got.body).toEqual({ key: 'Ville', value: { nom: 'Lyon' }, ...written });
    expect(got.headers.get('etag')).toBe(`"${(put.body as { version: string }).version}"`);
    expect((await ask('HEAD', '/key/Ville')).status).toBe(200);
    expect(await ask('DELETE', '/key/Ville')).toMatchObject({
      status: 200,
      body: { success: true, key: 'Ville' },
    });
    expect((await ask('DELETE', '/key/Ville')).status).toBe(404);
    expect((await ask('HEAD', '/key/Ville')).status).toBe(404);
  });

  test.each(['a/b', 'a//b', 'a%', 'é 𝄞', 'a?b#c', 'incr', 'x/incr', ' ', '+', '.x', '\n'])(
    'may be %j',
    async (key) => {
      const path = `/key/${encodeURIComponent(key)}`;
      expect((await ask('PUT', path, 1)).body).toMatchObject({ key });
      expect(await peer.get(key)).toBe(1);
      expect((await ask('GET', path)).body).toMatchObject({ key, value: 1 });
      expect((await ask('GET', `/key?key=${encodeURIComponent(key)}`)).body).toMatchObject({ key });
    },
  );

  test('that no path can carry goes as a parameter', async () => {
    for (const key of ['.', '..', 'a/../b']) {
      const query = `/key/?key=${encodeURIComponent(key)}`;
      expect((await ask('PUT', query, JSON.stringify(key))).body).toMatchObject({ key });
      expect((await ask('GET', query)).body).toMatchObject({ key, value: key });
    }
  });

  test('keeps every digit, and comes bare to who wants it so', async () => {
    await ask('PUT', '/key/n', '{"a": 1.10, "b": 123456789012345678901}');
    expect(await bare('/key/n?raw')).toEqual({
      status: 200,
      body: '{"a": 1.10, "b": 123456789012345678901}',
    });
    expect((await bare('/key/n')).body).toContain('"value":{"a": 1.10, "b": 123456789012345678901}');
    await ask('POST', '/batch', '[{"key": "n", "value": {"a": 1.10, "b": 123456789012345678901}}]');
    expect((await bare('/key/n?raw')).body).toBe('{"a": 1.10, "b": 123456789012345678901}');
    await ask('PUT', '/key/marked', '\ufeffLyon', { 'content-type': 'text/plain' });
    expect(await peer.get('marked')).toBe('\ufeffLyon');
    await ask('PUT', '/key/page', '<script>alert(1)</script>', { 'content-type': 'text/plain' });
    const page = await ask('GET', '/key/page', undefined, { accept: 'text/plain' });
    expect(page.body).toBe('<script>alert(1)</script>');
    expect(page.headers.get('x-content-type-options')).toBe('nosniff');
    expect(page.headers.get('content-security-policy')).toContain('sandbox');
  });

  test('is changed only as it was read, by ETag', async () => {
    const etag = (await ask('PUT', '/key/stock', 5)).headers.get('etag') ?? '';
    expect((await ask('GET', '/key/stock', undefined, { 'if-none-match': etag })).status).toBe(304);
    const next = await ask('PUT', '/key/stock', 4, { 'if-match': etag });
    expect(next.status).toBe(200);
    expect(await ask('PUT', '/key/stock', 3, { 'if-match': etag })).toMatchObject({
      status: 412,
      body: { code: 'PRECONDITION_FAILED' },
    });
    expect((await ask('DELETE', '/key/stock', undefined, { 'if-match': etag })).status).toBe(412);
    expect((await ask('PUT', '/key/stock', 3, { 'if-none-match': '*' })).status).toBe(412);
    expect((await ask('PUT', '/key/fresh', 3, { 'if-none-match': '*' })).status).toBe(200);
    expect((await ask('PUT', '/key/never', 3, { 'if-match': '*' })).status).toBe(412);
    const weak = { 'if-match': `W/${next.headers.get('etag') ?? ''}` };
    expect((await ask('DELETE', '/key/stock', undefined, weak)).status).toBe(200);
    for (const unsound of ['unquoted', ''])
      expect((await ask('PUT', '/key/fresh', 4, { 'if-match': unsound })).status).toBe(400);
    expect((await ask('PUT', '/key/fresh', 4, { 'if-match': '', 'if-none-match': '*' })).status).toBe(400);
    expect((await ask('PUT', '/key/fresh', 3, { 'if-match': '"of another server"' })).status).toBe(412);
  });

  test('has a tag for each form, which both do for a write', async () => {
    await ask('PUT', '/key/form', '"text"');
    const asText = { accept: 'text/plain', origin: 'http://app.example' };
    const [json, bare] = [await ask('GET', '/key/form'), await ask('GET', '/key/form', undefined, asText)];
    expect(bare.headers.get('vary')).toBe('Origin, accept');
    const [ofJson, ofBare] = [json, bare].map(({ headers }) => headers.get('etag') ?? '');
    const known = async (tag = '', headers = {}): Promise<number> =>
      (await ask('GET', '/key/form', undefined, { 'if-none-match': tag, ...headers })).status;
    expect([await known(ofJson), await known(ofBare)]).toEqual([304, 200]);
    expect([await known(ofJson, asText), await known(ofBare, asText)]).toEqual([200, 304]);
    expect((await ask('PUT', '/key/form', 1, { 'if-match': ofBare ?? '' })).status).toBe(200);
  });

  test('with values side by side is resolved by the ETag of all of them', async () => {
    const path = '/key/cart?bucket=carts';
    const milk = await ask('PUT', path, '"water"');
    await ask('PUT', path, '"milk"', { 'if-match': milk.headers.get('etag') ?? '' });
    const { headers } = await ask('GET', `${path}&siblings`);
    const seen = { 'if-match': headers.get('etag') ?? '' };
    await ask('PUT', path, '"bread"', seen);
    await ask('PUT', path, '"butter"', seen);
    const both = await ask('GET', `${path}&siblings`);
    expect(both.body).toMatchObject({ key: 'cart', values: [{ value: 'bread' }, { value: 'butter' }] });
    await ask('PUT', path, ['bread', 'butter'], { 'if-match': both.headers.get('etag') ?? '' });
    expect((await ask('GET', path)).body).toMatchObject({ value: ['bread', 'butter'] });
  });

  test('may end by itself, and be renewed', async () => {
    const put = await ask('PUT', '/key/session?ttl=600', { user: 'Ada' });
    expect(put.body).toMatchObject({ success: true, value: { user: 'Ada' } });
    const { expiresAt } = (await ask('GET', '/key/session')).body as { expiresAt: number };
    expect(expiresAt - Date.now()).toBeGreaterThan(590_000);
    expect((await ask('POST', '/key/session/touch')).body).toMatchObject({ success: true, key: 'session' });
    expect((await ask('GET', '/key/session')).body).not.toHaveProperty('expiresAt');
    expect((await ask('POST', '/key/nothing/touch?ttl=1')).status).toBe(404);
    for (const ttl of ['0', '-1', 'soon', '1e3', ''])
      expect((await ask('PUT', `/key/session?ttl=${ttl}`, 1)).status).toBe(400);
  });

  test('holds counters and sets', async () => {
    expect((await ask('POST', '/key/a/incr?bucket=visits')).body).toMatchObject({ success: true, value: 1 });
    expect((await ask('POST', '/key/a/incr?bucket=visits', 4)).body).toMatchObject({ value: 5 });
    expect((await ask('POST', '/key/a/decr?bucket=visits', { by: 2 })).body).toMatchObject({ value: 3 });
    const members = '/key/x/y/members?bucket=tags';
    expect((await ask('POST', members, ['a', 'b', 'c'])).body).toEqual({
      success: true,
      key: 'x/y',
      added: 3,
    });
    expect((await ask('POST', members, { members: 'a' })).body).toMatchObject({ added: 0 });
    expect((await ask('POST', '/key/x/y/members/remove?bucket=tags', ['b'])).body).toMatchObject({
      removed: 1,
    });
    const whole = await ask('GET', '/key/x/y?bucket=tags');
    expect(whole.body).toMatchObject({ value: ['a', 'c'] });
    // That of its last write would say that nothing changed when an older member is removed.
    expect(whole.headers.get('etag')).toBeNull();
    const page = await ask('GET', '/members/x/y?bucket=tags&limit=1');
    expect(page.body).toEqual({ key: 'x/y', members: ['a'], more: true, after: expect.any(String) });
  });
});

describe('many keys', () => {
  test('are read at one moment, and null differs from a missing key', async () => {
    await ask('POST', '/batch', [{ key: 'g/1', value: null }]);
    expect((await ask('POST', '/get-many', ['g/1', 'g/2'])).body).toEqual({
      values: [
        { key: 'g/1', found: true, value: null },
        { key: 'g/2', found: false },
      ],
    });
    await ask('DELETE', '/key/g/1');
  });

  test('are written in one commit, listed in pages or as a stream, and cleared', async () => {
    const changes = Array.from({ length: 1000 }, (_, i) => ({
      key: `m/${String(i).padStart(4, '0')}`,
      value: i,
    }));
    expect((await ask('POST', '/batch', changes)).body).toEqual({
      success: true,
      count: 1000,
      results: expect.any(Array),
    });
    await ask('POST', '/batch', [
      { key: 'm/0000', deleted: true },
      { key: 'm/1000', value: 1000 },
    ]);
    const page = await ask('GET', '/keys?prefix=m/&limit=2');
    expect(page.body).toEqual({ keys: ['m/0001', 'm/0002'], more: true, after: 'm/0002' });
    expect((await ask('GET', '/entries?from=m/0998&to=m/1000&reverse')).body).toMatchObject({
      entries: [
        { key: 'm/0999', value: 999 },
        { key: 'm/0998', value: 998 },
      ],
    });
    const ndjson = { accept: 'application/x-ndjson' };
    const lines = String((await ask('GET', '/entries?prefix=m/', undefined, ndjson)).body)
      .trimEnd()
      .split('\n');
    expect(lines.map((line) => (JSON.parse(line) as { value: number }).value)).toEqual(
      Array.from({ length: 1000 }, (_, i) => i + 1),
    );
    const few = await ask('GET', '/keys?prefix=m/&limit=3', undefined, ndjson);
    expect(few.body).toBe('"m/0001"\n"m/0002"\n"m/0003"\n');
    expect((await ask('DELETE', '/keys?prefix=m/')).body).toEqual({ success: true, count: 1000 });
  });
});

describe('the peer and its cluster', () => {
  test('status, with what monitors look for, buckets and peers', async () => {
    await peer.set('known', 1);
    const { body } = await ask('GET', '/status');
    expect(body).toMatchObject({ id: peer.id, nodeId: 'http', name: 'http', readOnly: false });
    const { totalKeys, keys } = body as { totalKeys: number; keys: string[] };
    expect(keys).toContain('known');
    expect(totalKeys).toBeGreaterThanOrEqual(keys.length);
    expect((await ask('GET', '/buckets')).body).toMatchObject({ tags: { policy: 'set' } });
    expect((await ask('POST', '/peers', { url: '127.0.0.1:1' })).body).toEqual({ success: true });
    expect((await ask('GET', '/peers')).body).toMatchObject([{ url: 'http://127.0.0.1:1' }]);
    expect((await ask('DELETE', '/peers/127.0.0.1:1')).status).toBe(200);
    expect((await ask('DELETE', '/peers/127.0.0.1:1')).status).toBe(404);
    expect((await ask('GET', '/explain/known')).body).toMatchObject({ key: 'known', policy: 'lww' });
    expect((await ask('GET', '/verify')).body).toEqual([]);
  });

  test('lives, and is ready once it has what the others have', async () => {
    expect(await ask('GET', '/livez')).toMatchObject({ status: 200, body: 'ok\n' });
    expect(await ask('GET', '/readyz?verbose')).toMatchObject({
      status: 200,
      body: '[+]store ok\n[+]sync ok\nreadyz check passed\n',
    });
    const other = await Peer.open({
      port: 0,
      storage: 'memory',
      peers: [peer.url],
      log: { level: 'silent' },
    });
    try {
      const status = (): Promise<number> => fetch(`${other.url}/readyz`).then((answer) => answer.status);
      await eventually('it is ready', async () => (await status()) === 200);
      expect(await other.get('known')).toBe(1);
    } finally {
      await other.close();
    }
  });

  test('describes itself as OpenAPI, with every operation that has a path', async () => {
    const { body } = await ask('GET', '/openapi.json');
    expect(await new Validator().validate(body as never)).toEqual({ valid: true });
    const { paths } = body as { paths: Record<string, Record<string, { operationId: string }>> };
    const described = Object.values(paths).flatMap((path) =>
      Object.values(path).map(({ operationId }) => operationId),
    );
    const operations = OPERATIONS.flatMap(({ http, name }) => (http ? name : []));
    expect(described.sort()).toEqual(
      ['changes', 'livez', 'metrics', 'readyz', 'subscribe', ...operations].sort(),
    );
  });

  test('is measured for Prometheus', async () => {
    await ask('GET', '/metrics');
    await ask('GET', '/key/known');
    await ask('GET', '/key/nothing');
    const { body, headers } = await ask('GET', '/metrics');
    expect(headers.get('content-type')).toContain('text/plain');
    expect(body).toMatch(/^rumeur_keys\{bucket="default"\} \d+$/m);
    expect(body).toMatch(/^rumeur_writes_total \d+$/m);
    expect(body).toMatch(/^rumeur_operation_duration_seconds_count\{operation="entry",outcome="ok"\} 2$/m);
    expect(body).toMatch(/^rumeur_nodejs_eventloop_lag_seconds /m);
  });
});

describe('what is wrong', () => {
  const wrong: [method: string, path: string, body: unknown, status: number, code: string][] = [
    ['PUT', '/key/k', 'Lyon', 400, 'VALUE_INVALID'],
    ['PUT', '/key/k', '', 400, 'VALUE_INVALID'],
    ['PUT', '/key/k', `"${'x'.repeat(100_001)}"`, 413, 'VALUE_TOO_LARGE'],
    ['PUT', '/key/k', `"${'x'.repeat(2_000_000)}"`, 413, 'VALUE_TOO_LARGE'],
    ['PUT', '/key/', 1, 400, 'KEY_EMPTY'],
    ['PUT', `/key/${'k'.repeat(1025)}`, 1, 400, 'KEY_TOO_LONG'],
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
    ['DELETE', '/peers/nobody', undefined, 404, 'NOT_FOUND'],
  ];
  test.each(wrong)('%s %s', async (method, path, body, status, code) => {
    const answer = await ask(method, path, body);
    expect(answer).toMatchObject({ status, body: { code, error: expect.any(String) } });
    expect(await peer.has('k')).toBe(false);
  });

  test('says what JSON is, and what may be done instead', async () => {
    expect((await ask('PUT', '/key/k', 'Lyon')).body).toMatchObject({
      error: 'Invalid JSON',
      hint: expect.stringContaining('in quotes'),
    });
    expect((await ask('POST', '/status')).headers.get('allow')).toBe('GET, HEAD, OPTIONS');
  });

  test('of a page of another origin is refused, and one that is allowed may read the answer', async () => {
    const foreign = await ask('GET', '/status', undefined, { origin: 'http://evil.example' });
    expect(foreign).toMatchObject({ status: 403, body: { code: 'FORBIDDEN' } });
    const own = { origin: 'http://app.example' };
    const allowed = await ask('GET', '/status', undefined, own);
    expect(allowed.headers.get('access-control-allow-origin')).toBe('http://app.example');
    const asked = { ...own, 'access-control-request-method': 'PUT' };
    const preflight = await ask('OPTIONS', '/key/k', undefined, asked);
    expect([preflight.status, preflight.headers.get('access-control-allow-methods')]).toEqual([
      204,
      expect.stringContaining('PUT'),
    ]);
  });
});
