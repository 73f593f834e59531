import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { OPERATIONS } from '../../../src/services/dispatcher.ts';
import { buildOpenApi } from '../../../src/server/spec/openapi.ts';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { call, connect } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const inEachBucket = (accesses: string, keys: string): string[] =>
  ['carts', 'hits', 'sets', 'locks'].map((bucket) => `${accesses} ${bucket}:${keys}`);

/** The grants of each test token. `MATRIX` refers to a token by its letter. */
const CALLERS = {
  r: inEachBucket('read', 'me/*'),
  w: inEachBucket('write', 'me/*'),
  b: inEachBucket('read,write', 'me/*'),
  k: inEachBucket('read,write', 'me/1'),
  t: ['read,write @topics:me/*'],
  c: ['read @cluster:*'],
  l: ['admin locks:*'],
  R: ['read *:*'],
  W: ['write *:*'],
  A: ['admin *:*'],
  // Each grant of token `n` is a near miss: it almost permits one of the requests in `MATRIX`.
  n: [...inEachBucket('read,write', 'me/1x*'), 'read,write cart:*', 'read,write *:me', 'admin default:*'],
};

const carts = { bucket: 'carts' };
const hits = { bucket: 'hits' };
const sets = { bucket: 'sets' };
const locks = { bucket: 'locks' };
const CHECK = { ...locks, key: 'me/1', version: null };
const mine = { ...carts, prefix: 'me/' };
const ALL = Object.keys(CALLERS).join('');
const DOT = 'V1StGXR8_Z5jdHi6B-myT.1';
const PUT = { key: 'me/1', value: 1 };
const FOREIGN = { key: 'you/1', value: 1 };

type Row = readonly [
  allowedTokens: string,
  event: readonly [string, ...unknown[]] | null,
  request?: string,
  body?: unknown,
];

/**
 * Each row gives the letters of the tokens that may make a call, followed by the call's Socket.IO and HTTP
 * forms. The admin token A may make every call and is omitted. Written by hand from docs/guides/security.md.
 */
// prettier-ignore
const MATRIX: readonly Row[] = [
  ['wbkW', ['set', 'me/1', 1, carts], 'PUT /key/me/1?bucket=carts', 1],
  ['W', ['set', 'you/1', 1, carts], 'PUT /key/?key=you/1&bucket=carts', 1],
  ['bk', ['set', 'me/1', 1, { ...carts, ifVersion: '*' }]],
  ['rbkR', ['get', 'me/1', carts]],
  ['R', ['get', ['me/1'], carts]],
  ['rbkR', ['entry', 'me/1', carts], 'GET /key/me%2F1?bucket=carts'],
  ['R', ['entry', 'you/1', carts], 'HEAD /key/you/1?bucket=carts'],
  ['R', ['entry', 'me/1', { bucket: 'none' }], 'GET /key/me/1?bucket=none'],
  ['rbkR', ['explain', 'me/1', carts], 'GET /explain/me/1?bucket=carts'],
  ['bk', ['patch', 'me/1', {}, carts], 'PATCH /key/me/1?bucket=carts'],
  ['bk', ['touch', 'me/1', carts], 'POST /key/me/1/touch?bucket=carts'],
  ['bk', ['lease', 'me/1', carts], 'POST /key/me/1/lease?bucket=carts'],
  ['bk', ['set', 'me/1', 1, { ...carts, lease: 'x' }]],
  ['wbkW', ['setMany', [['me/1', 1]], carts]],
  ['W', ['setMany', [['me/1', 1], ['you/1', 1], ['me/1', 1]], carts]],
  ['wbkW', ['batch', [PUT], carts], 'POST /batch?bucket=carts', [PUT]],
  ['W', ['batch', [PUT, FOREIGN], carts], 'POST /batch?bucket=carts', [PUT, FOREIGN]],
  ['bk', ['batch', [{ ...PUT, ifVersion: DOT }], carts], 'POST /batch?bucket=carts', [{ ...PUT, ifVersion: DOT }]],
  ['Wn', ['batch', [], { bucket: 'none' }], 'POST /batch?bucket=none', []],
  ['rbR', ['keys', { ...mine, from: 'a', after: 'a', limit: 1 }], 'GET /keys?bucket=carts&prefix=me/&to=z'],
  ['R', ['keys', { ...carts, from: 'me/' }], 'GET /keys?bucket=carts&prefix=me'],
  ['rbR', ['entries', { ...mine, reverse: true, after: 'z' }], 'GET /entries?bucket=carts&prefix=me/1'],
  ['rbR', ['entries', { ...mine, ...sets, after: 'a' }], 'GET /entries?bucket=sets&prefix=me/&reverse&after=z'],
  ['rbR', ['sizes', { ...mine, after: 'a' }], 'GET /sizes?bucket=sets&prefix=me/&after=a'],
  ['R', ['sizes', carts], 'GET /sizes?bucket=carts&prefix=me'],
  ['rbkR', ['size', 'me/1', { ...sets, after: 'a' }], 'GET /size/me/1?bucket=carts'],
  ['R', ['size', 'you/canary', carts], 'GET /size/you/canary?bucket=sets'],
  ['rbR', ['watch', { ...mine, since: 'start' }], 'GET /changes?bucket=carts&prefix=me/&since=start'],
  ['R', ['watch', carts], 'GET /%63hanges?bucket=carts'],
  ['', ['retainChanges', 'x', mine], 'POST /consumers/x?bucket=carts&prefix=me/'],
  ['l', ['retainChanges', 'x', { bucket: 'locks' }], 'POST /consumers/x?bucket=locks'],
  ['wbkW', ['delete', 'me/1', carts], 'DELETE /key/me/1?bucket=carts'],
  ['wbW', ['clear', { ...mine, from: 'a' }], 'DELETE /keys?bucket=carts&prefix=me/'],
  ['W', ['clear', { ...carts, from: 'me/', to: 'n' }], 'DELETE /keys?bucket=carts&prefix=m'],
  ['wbW', ['invalidate', { ...mine, tag: 'all' }], 'POST /invalidate?bucket=carts&pattern=me/*&prefix=you'],
  ['W', ['invalidate', { ...carts, tag: 'other' }], 'POST /invalidate?bucket=carts&pattern=*me/'],
  ['b', ['clear', { ...mine, dryRun: true }], 'DELETE /keys?bucket=carts&prefix=me/&dryRun=true'],
  ['b', ['invalidate', { ...mine, dryRun: true }], 'POST /invalidate?bucket=carts&prefix=me/&dryRun=true'],
  ['b', ['checkRestore', mine], 'POST /restore/check?bucket=carts&prefix=me/'],
  ['', ['checkRestore', carts], 'POST /restore/check?bucket=carts&prefix=me'],
  ['b', ['restore', [{ key: 'you/canary', value: '1' }], { ...mine, replace: true }], 'POST /restore?bucket=carts&prefix=me/', []],
  ['', ['restore', [], carts], 'POST /restore?bucket=carts&dryRun', []],
  ['b', ['prune', [], { ...mine, all: true, after: 'a', through: 'z' }], 'POST /restore/prune?bucket=carts&prefix=me/', []],
  ['', ['prune', [], { ...carts, all: true, after: 'me/', through: 'n' }], 'POST /restore/prune?bucket=carts&prefix=m', []],
  ['bk', ['incr', 'me/1', hits], 'POST /key/me/1/incr?bucket=hits'],
  ['bk', ['decr', 'me/1', carts], 'POST /key/me/1/decr?bucket=carts'],
  ['bk', ['sadd', 'me/1', 'x', sets], 'POST /key/me/1/members?bucket=sets', ['x']],
  ['bk', ['srem', 'me/1', 'x', sets], 'POST /key/me/1/members/remove?bucket=sets', ['x']],
  ['rbkR', ['getMany', ['me/1'], carts], 'POST /get-many?bucket=carts', ['me/1']],
  ['R', ['getMany', ['me/1', 'you/1'], carts], 'POST /get-many?bucket=carts', ['me/1', 'you/1']],
  ['rbkR', ['smembers', 'me/1', sets], 'GET /members/me/1?bucket=sets'],
  ['rbkR', ['sismember', 'me/1', 'x', sets], 'GET /sismember/me/1?bucket=sets&member=x'],
  ['R', ['sismember', 'you/canary', 'x', sets], 'GET /sismember/you/canary?bucket=sets&member=x'],
  ['rbkR', ['scard', 'me/1', sets], 'GET /scard/me/1?bucket=sets'],
  ['R', ['scard', 'you/canary', sets], 'GET /scard/you/canary?bucket=sets'],
  ['rbkR', ['has', 'me/1', carts]],
  ['R', ['has', 'you/1', carts]],
  ['rbR', ['count', { ...mine, tag: 'a' }], 'GET /count?bucket=carts&prefix=me/'],
  ['R', ['count', { ...carts, tag: 'a' }], 'GET /count?bucket=carts&prefix=me'],
  ['tW', ['publish', 'me/1', 1], 'POST /topics/me/1', 1],
  ['tR', ['subscribe', 'me/*'], 'GET /topics/me/*'],
  ['R', ['subscribe', 'me*'], 'GET /topics/*me/'],
  ['wbklW', ['lock', 'me/1', { id: 'x' }], 'POST /locks/me/1?id=x'],
  ['wbklW', ['renewLock', 'me/1', { id: 'x' }], 'PUT /locks/me/1?id=x'],
  ['wbklW', ['unlock', 'me/1', { id: 'x' }], 'DELETE /locks/me/1?id=x'],
  ['l', ['forceUnlock', 'me/1'], 'DELETE /lock-holders/me/1'],
  ['wbklW', ['txn', [PUT], locks], 'POST /txn?bucket=locks', [PUT]],
  ['lW', ['txn', [PUT, FOREIGN], locks], 'POST /txn?bucket=locks', [PUT, FOREIGN]],
  ['W', ['txn', [PUT, { ...PUT, bucket: 'none' }], locks], 'POST /txn?bucket=locks', [PUT, { ...PUT, bucket: 'none' }]],
  ['rbklR', ['txn', [CHECK]], 'POST /txn', [CHECK]],
  ['bkl', ['txn', [CHECK, PUT], locks]],
  ['bkl', ['txn', [{ key: 'me/1', incr: 1 }], locks]],
  ['lR', ['locks'], 'GET /locks'],
  ['lR', ['voters'], 'GET /voters'],
  ['l', ['setVoters', ['unknown']], 'PUT /voters', ['unknown']],
  ['l', ['recoverQuorum'], 'POST /voters/recover-quorum'],
  ['cR', ['status'], 'GET /status?bucket=carts'],
  ['cR', ['getPeers'], 'GET /peers'],
  ['cR', ['checkSync'], 'GET /check-sync'],
  ['cR', ['recentMetrics'], 'GET /recent-metrics'],
  ['cR', null, 'GET /metrics'],
  ['R', ['verify'], 'GET /verify'],
  ['R', ['clusterStatus'], 'GET /cluster-status'],
  ['R', ['nodeSummary'], 'GET /node-summary'],
  ['R', ['trace', DOT, carts], `GET /trace/${DOT}`],
  ['', ['clients'], 'GET /clients'],
  ['', ['compact'], 'POST /compact'],
  ['', ['addPeer', 'no url'], 'POST /peers', 'no url'],
  ['', ['removePeer', 'unknown'], 'DELETE /peers/unknown?evict=true'],
  ['', ['fault', {}], 'POST /fault', {}],
  ['', ['startBackup'], 'POST /backups'],
  ['', ['readBackup', 'x'], 'POST /backups/x/read'],
  ['', ['decommission', 'unknown'], 'POST /peers/unknown/decommission'],
  ['', ['createBucket', 'carts'], 'POST /buckets/carts'],
  ['cR', ['showBucket', 'carts'], 'GET /buckets/carts'],
  ['', ['updateBucket', 'locks'], 'PUT /buckets/locks'],
  ['', ['deleteBucket', 'locks'], 'DELETE /buckets/locks'],
  ['rbkR', ['get', 'me/1', { bucket: 'carts@config' }], 'GET /key/me/1?bucket=carts@config'],
  ['R', ['get', 'me/1', { bucket: 'none@carts' }]],
  ['', ['invite'], 'POST /invitations'],
  ['', ['invitations'], 'GET /invitations'],
  ['', ['revokeInvitation', 'x'], 'DELETE /invitations/x'],
  ['', ['join', 'no line'], 'POST /join', 'no line'],
  ['', ['createToken', 'x', { grants: ['read locks:*'] }], 'POST /tokens/x?grants=read,write+locks:*'],
  ['', ['tokens'], 'GET /tokens'],
  ['', ['revokeToken', 'x'], 'DELETE /tokens/x'],
  ['R', ['consoleLink']],
  [ALL, ['whoami'], 'GET /whoami'],
  [ALL, ['buckets'], 'GET /buckets'],
  [ALL, ['lostKeys']],
  [ALL, ['unwatch', 'x']],
  [ALL, ['unsubscribe', 'x']],
];
const OPEN = ['/', '/docs', '/openapi.json', '/asyncapi.json', '/livez?verbose', '/readyz?verbose'];
/** Keys outside `me/`. No call may change them, and only a token that may read all keys may see them. */
const CANARIES = ['b-canary', 'you/canary'];

const peers = new PeerFixture(SECURE);
let peer: Peer;
beforeAll(async () => {
  const [port = 0] = await findFreePorts(1);
  peer = await peers.open('alpha', {
    port,
    storage: 'memory',
    leader: { heartbeatMs: 10, electionTimeoutMs: 50 },
    buckets: {
      hidden: { policy: 'counter' },
      carts: {},
      hits: { policy: 'counter' },
      sets: { policy: 'set' },
      locks: { policy: 'leader', voters: [port] },
    },
  });
  const admin = await connect(peer.url, { auth: { token: peers.read(peer, 'adminToken') } });
  for (const key of CANARIES) {
    await call(admin, 'set', key, 'canary', { ...carts, tags: ['all'] });
    await call(admin, 'sadd', key, 'canary', sets);
  }
  admin.close();
  await eventually('the peer is the leader', async () => (await peer.voters()).role === 'leader');
});
afterAll(() => peers.close());

/** Sends an HTTP request. For a stream, returns only the first chunk. */
async function sendHttp(
  token: string | undefined,
  request: string,
  body?: unknown,
  more = {},
): Promise<[status: number, text: string]> {
  const [method = '', path] = request.split(' ');
  const headers = {
    'content-type': 'application/json',
    ...(token && { authorization: `Bearer ${token}` }),
    ...more,
  };
  const response = await fetch(`${peer.url}${path}`, { method, headers, body: JSON.stringify(body) });
  let text = '';
  for await (const piece of response.body ?? []) {
    text += Buffer.from(piece as Uint8Array).toString();
    const isStream = response.headers.has('x-accel-buffering');
    if (isStream) break;
  }
  return [response.status, text];
}

test('the matrix covers every event and every route in the OpenAPI document', () => {
  const events = MATRIX.map(([, event]) => event).filter((event) => event !== null);
  const eventNames = new Set(events.map(([name]) => name));
  expect(eventNames).toEqual(new Set(OPERATIONS.map(({ name }) => name)));

  const requests = MATRIX.map(([, , request = '']) => request);
  const covered = [...requests, ...OPEN.map((path) => `GET ${path}`)];
  /** Matches the requests of a route, with any value for its `{parameter}` and with any query. */
  const toPattern = (method: string, path: string): RegExp => {
    const pathPattern = path.replace(/\{\w+\}/, '.+');
    return new RegExp(`^${method} ${pathPattern}(\\?|$)`, 'i');
  };
  const { paths } = buildOpenApi(peer.url, String);
  const described = Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => toPattern(method, path)),
  );
  const uncovered = described.filter((route) => !covered.some((request) => route.test(request)));
  expect(uncovered).toEqual([]);
});

describe.each(Object.entries(CALLERS))('the token %s', (letter, grants) => {
  test('can make only the calls that the matrix allows, over Socket.IO and HTTP, and sees no other data', async () => {
    const { token } = await peer.createToken(letter, { grants });
    const socket = await connect(peer.url, {
      auth: { token },
      transports: [letter === 'b' ? 'polling' : 'websocket'],
    });
    const received: unknown[] = [];
    const violations: unknown[] = [];
    socket.onAny((...args: unknown[]) => received.push(args));
    for (const [allowedTokens, event, request, body] of MATRIX) {
      const isAllowed = letter === 'A' || allowedTokens.includes(letter);
      if (event) {
        const ack = await call(socket, ...event);
        received.push(ack);
        const wasAllowed = ack.error?.code !== 'FORBIDDEN';
        if (wasAllowed !== isAllowed) violations.push([event, ack]);
      }
      if (request === undefined) continue;
      const isScan = /^GET .(keys|entries)/.test(request);
      const mediaTypes = isScan ? ['*/*', 'application/x-ndjson'] : ['*/*'];
      for (const accept of mediaTypes) {
        const [status, text] = await sendHttp(token, request, body, { accept });
        received.push(text);
        const wasAllowed = status !== 403;
        if (wasAllowed !== isAllowed) violations.push([request, status, text]);
      }
    }
    socket.close();
    expect(violations).toEqual([]);
    const all = JSON.stringify(received);
    // The metrics have error codes as labels.
    const withoutLabels = all.replaceAll(/rumeur_refusals_total\{[^}]*\}/g, '');
    expect(withoutLabels).not.toMatch(/INTERNAL|UNAUTHENTICATED|RATE_LIMITED/);
    const mayReadAllKeys = 'RA'.includes(letter);
    expect(all.includes('canary')).toBe(mayReadAllKeys);
    const maySeeAllBuckets = 'cRWAn'.includes(letter);
    expect(all.includes('hidden')).toBe(maySeeAllBuckets);
    for (const key of CANARIES) expect(await peer.get(key, carts)).toBe('canary');
  });
});

test('a permitted key in the query does not give access to the key in the path', async () => {
  const { token } = await peer.createToken('two-keys', { grants: CALLERS.r });
  const [status] = await sendHttp(token, 'GET /key/you/canary?bucket=carts&key=me/1');
  expect(status).toBe(400);
});

test('without a token, only the public pages are available, and they reveal no data', async () => {
  for (const [, , request, body] of MATRIX) {
    if (request) {
      const [status] = await sendHttp(undefined, request, body);
      expect({ request, status }).toEqual({ request, status: 401 });
    }
  }
  for (const path of OPEN) {
    expect(await sendHttp(undefined, `GET ${path}`)).toEqual([
      200,
      expect.not.stringMatching(/alpha|[="']hidden/),
    ]);
  }
  for (const auth of [{}, { token: 'rumeur_guess' }, { token: {} }, { proof: 'x' }]) {
    await expect(connect(peer.url, { auth })).rejects.toMatchObject({ data: { code: 'UNAUTHENTICATED' } });
  }
});

test('a 403 response names the required grant without revealing whether the key or bucket exists', async () => {
  const { token } = await peer.createToken('web', { grants: CALLERS.b });
  const paths = ['you/canary?bucket=carts', 'you/none?bucket=carts', 'x?bucket=hidden', 'x?bucket=none'];
  for (const method of ['GET', 'DELETE']) {
    const responses = await Promise.all(
      paths.map((path) => sendHttp(token, `${method} /key/${path}`, undefined, { 'if-match': '"x"' })),
    );
    const distinctResponses = [...new Set(responses.map(String))];
    expect(distinctResponses).toEqual([expect.stringMatching(/^403.*read,write carts:me/)]);
  }
  const [, buckets] = await sendHttp(token, 'GET /buckets');
  expect(JSON.parse(buckets)).toHaveProperty('carts', { policy: 'lww' });
});

test('idempotency keys are scoped to a token', async () => {
  const sums: unknown[] = [];
  for (const name of ['one', 'other']) {
    const { token } = await peer.createToken(name, { grants: CALLERS.b });
    for (let i = 0; i < 2; i++) {
      const headers = { 'idempotency-key': 'x' };
      const [, text] = await sendHttp(token, 'POST /key/me/once/incr?bucket=hits', 1, headers);
      sums.push(JSON.parse(text));
    }
  }
  // Each token increments once, and its second request repeats the result.
  expect(sums).toMatchObject([1, 1, 2, 2].map((value) => ({ value })));
});

test.each([
  'read carts',
  'read carts:',
  'read carts:a*b',
  'read cart*:*',
  'all carts:*',
  'read carts: *',
  'read carts:\ud83d*',
  'admin carts:a*',
  'write @cluster:*',
])('rejects the invalid grant %j', async (grant) => {
  await expect(peer.createToken('x', { grants: [grant] })).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
  });
});
