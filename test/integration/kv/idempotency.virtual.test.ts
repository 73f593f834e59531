import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { RECORD_PREFIX } from '../../../src/model/idempotency-record-keys.ts';
import type { Peer } from '../../../src/index.ts';
import { compactStore } from '../../tools/compact-store.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { getOutcomeCode, waitForLeader, openVoters } from '../../tools/voters.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const BUCKETS = {
  default: {},
  fww: { policy: 'fww' },
  siblings: { policy: 'siblings' },
  counter: { policy: 'counter' },
  set: { policy: 'set' },
} as const;

type Request = (peer: Peer, idempotencyKey: string) => Promise<unknown>;

interface RetryCase {
  readonly name: string;
  readonly request: Request;
  readonly overwrite: (peer: Peer) => Promise<unknown>;
}

/** Resolves with the result of a request, or with its error code. */
const settle = (request: Promise<unknown>): Promise<unknown> =>
  request.catch((error: unknown) => (error as { code: string }).code);

const fixture = new PeerFixture();

describe('in buckets without a leader', () => {
  let ports: number[];
  let a: Peer;
  let b: Peer;

  const open = (i: number): Promise<Peer> =>
    fixture.open(`p${i}`, {
      cluster: TEST_CLUSTER,
      port: ports[i] as number,
      peers: ports,
      buckets: BUCKETS,
      limits: { siblings: 1 },
      gossip: { dialBackoffMs: [20, 200] },
    });

  async function readVectors(peer: Peer): Promise<unknown[]> {
    const { buckets } = await peer.status();
    return Object.values(buckets).map(({ vector }) => Object.entries(vector).sort());
  }
  const waitForSync = (): Promise<unknown> =>
    eventually('both peers cover the same writes', async () => {
      return JSON.stringify(await readVectors(a)) === JSON.stringify(await readVectors(b));
    });

  /**
   * Each case has a name, a request and a later write. The later write either overwrites the request's value
   * or would change the outcome if the request were executed again.
   */
  const CASES: readonly RetryCase[] = [
    {
      name: 'set',
      request: (peer, idempotencyKey) => peer.set('k', 1, { idempotencyKey, ttlMs: 60_000, tags: ['t'] }),
      overwrite: (peer) => peer.set('k', 2),
    },
    {
      name: 'delete',
      request: (peer, idempotencyKey) => peer.delete('k', { idempotencyKey }),
      overwrite: (peer) => peer.set('k', 3),
    },
    {
      name: 'no-op',
      request: (peer, idempotencyKey) => peer.delete('absent', { idempotencyKey, ifVersion: null }),
      overwrite: (peer) => peer.set('absent', 1),
    },
    {
      name: 'PRECONDITION_FAILED',
      request: (peer, idempotencyKey) => peer.set('k', 4, { idempotencyKey, ifVersion: null }),
      overwrite: (peer) => peer.delete('k'),
    },
    {
      name: 'batch',
      request: (peer, idempotencyKey) =>
        peer.setMany(
          [
            ['x', 1],
            ['y', 1],
          ],
          { idempotencyKey },
        ),
      overwrite: (peer) => peer.delete('x'),
    },
    {
      name: 'fww',
      request: (peer, idempotencyKey) => peer.set('k', 1, { idempotencyKey, bucket: 'fww' }),
      overwrite: (peer) => peer.set('l', 1, { bucket: 'fww' }),
    },
    {
      name: 'EXISTS',
      request: (peer, idempotencyKey) => peer.set('k', 2, { idempotencyKey, bucket: 'fww' }),
      overwrite: (peer) => peer.set('m', 1, { bucket: 'fww' }),
    },
    {
      name: 'siblings',
      request: (peer, idempotencyKey) => peer.set('k', 1, { idempotencyKey, bucket: 'siblings' }),
      overwrite: (peer) => peer.set('k', 2, { bucket: 'siblings' }),
    },
    {
      name: 'incr',
      request: (peer, idempotencyKey) =>
        peer.incr('n', 5, { idempotencyKey, ttlMs: 60_000, bucket: 'counter' }),
      overwrite: (peer) => peer.incr('n', 1, { bucket: 'counter' }),
    },
    {
      name: 'sadd',
      request: (peer, idempotencyKey) => peer.sadd('s', ['x', 'y'], { idempotencyKey, bucket: 'set' }),
      overwrite: (peer) => peer.srem('s', 'x', { bucket: 'set' }),
    },
    {
      name: 'srem',
      request: (peer, idempotencyKey) => peer.srem('s', 'y', { idempotencyKey, bucket: 'set' }),
      overwrite: (peer) => peer.sadd('s', 'y', { bucket: 'set' }),
    },
  ];

  beforeAll(async () => {
    ports = await findFreePorts(2);
    a = await open(0);
  });
  afterAll(() => fixture.close());

  test('a peer that catches up after an overwrite answers a retry with the original outcome, even after compaction', async () => {
    const outcomes: Record<string, unknown> = {};
    for (const { name, request, overwrite } of CASES) {
      outcomes[name] = await settle(request(a, name));
      await overwrite(a);
    }
    expect(outcomes).toMatchObject({
      PRECONDITION_FAILED: 'PRECONDITION_FAILED',
      EXISTS: 'EXISTS',
      'no-op': { found: false },
    });
    b = await open(1);
    await waitForSync();
    const vectors = await readVectors(b);
    const expectReplays = async (peer: Peer): Promise<void> => {
      for (const { name, request } of CASES) {
        const outcome = await settle(request(peer, name));
        expect({ name, outcome }).toEqual({ name, outcome: outcomes[name] });
      }
      expect(await readVectors(peer)).toEqual(vectors);
    };
    await expectReplays(b);
    await b.close();
    await compactStore(join(fixture.folder, 'p1'), () => randomUUID().slice(0, 21));
    b = await open(1);
    await expectReplays(b);
    await expectReplays(a);
  });

  test('idempotency records do not appear in reads, feeds or counts', async () => {
    const expected = { default: ['absent', 'y'], fww: ['k', 'l', 'm'], counter: ['n'], set: ['s'] };
    for (const [bucket, keys] of Object.entries(expected)) {
      expect(await Array.fromAsync(b.keys({ bucket }))).toEqual(keys);
      expect(await Array.fromAsync(b.keys({ bucket, reverse: true }))).toEqual(keys.toReversed());
    }
    expect((await b.status()).buckets['fww']).toMatchObject({ keys: 3, tombstones: 0 });
    const seen: string[] = [];
    for await (const item of b.watch({ bucket: 'fww', since: 'start' })) {
      if (!('key' in item)) break;
      seen.push(item.key);
    }
    expect(seen).toEqual(expected.fww);
    expect(await getOutcomeCode(b.set(`${RECORD_PREFIX}x`, 1))).toBe('KEY_INVALID');
  });

  test.each([{ ttlMs: 5_000 }, { tags: ['other'] }, { ifVersion: null }])(
    'reusing an idempotency key with %j is rejected as a different request',
    async (changed) => {
      const options = { idempotencyKey: 'terms', ttlMs: 60_000, tags: ['t'] };
      await a.set('terms', 1, options);
      const retry = a.set('terms', 1, { ...options, ...changed });
      expect(await getOutcomeCode(retry)).toBe('ARGUMENT_INVALID');
    },
  );

  test('two values with the same CRC-32 are different requests', async () => {
    await a.set('crc', 'plumless', { idempotencyKey: 'crc' });
    const collision = a.set('crc', 'buckeroo', { idempotencyKey: 'crc' });
    expect(await getOutcomeCode(collision)).toBe('ARGUMENT_INVALID');
  });

  test('a retry succeeds even if the written key has reached the sibling limit', async () => {
    const bucket = 'siblings';
    await a.set('full', 1, { bucket });
    const { context } = await a.siblings('full', { bucket });
    const options = { bucket, idempotencyKey: 'full', context: context as string };
    const first = await a.set('full', 2, options);
    expect(await a.set('full', 2, options)).toEqual(first);
  });

  test('a retry waits for its quorum again', async () => {
    await waitForSync();
    await b.close();
    const options = { bucket: 'counter', idempotencyKey: 'quorum', acks: 2 };
    const attempt = (): Promise<string> => getOutcomeCode(a.incr('q', 1, { ...options, timeoutMs: 50 }));
    expect(await attempt()).toBe('QUORUM_NOT_REACHED');
    expect(await attempt()).toBe('QUORUM_NOT_REACHED');
    b = await open(1);
    await waitForSync();
    expect(await b.incr('q', 1, options)).toMatchObject({ value: 1, ackedBy: [{}, {}] });
  });

  test('the acks option also waits for the idempotency record of a no-op to be replicated', async () => {
    const options = { idempotencyKey: 'confirmed no-op', acks: 2, ifVersion: null };
    await a.delete('never set', options);
    await b.set('never set', 1);
    expect(await b.delete('never set', options)).toMatchObject({ found: false });
  });

  test.each(['POST /key/k/touch', 'DELETE /keys?prefix=k', 'POST /invalidate?tag=t', 'POST /topics/t'])(
    '%s rejects an idempotency key instead of ignoring it',
    async (request) => {
      const [method, path] = request.split(' ') as [string, string];
      const headers = { 'idempotency-key': 'x' };
      const response = await fetch(a.url + path, { method, headers });
      expect(await response.json()).toMatchObject({ error: expect.stringContaining('idempotencyKey') });
    },
  );
});

describe('in a leader bucket', () => {
  let peers: Peer[];
  beforeAll(async () => {
    peers = await openVoters(fixture);
  });
  afterAll(() => fixture.close());

  test('retrying a rejected write, a no-op or a write with a TTL returns the original outcome on every peer', async () => {
    const leader = await waitForLeader(peers);
    const expiresAt = Date.now() + 60_000;
    const expiring = { key: 'session', value: 2, expiresAt, tags: ['t'] };
    const attempt = async (peer: Peer) => ({
      rejected: await settle(peer.set('seat', 'Bob', { idempotencyKey: 'rejected', ifVersion: null })),
      noOp: await settle(peer.delete('absent', { idempotencyKey: 'no-op' })),
      withTtl: await settle(peer.set('session', 1, { idempotencyKey: 'ttl', ttlMs: 60_000 })),
      withExpiry: await settle(peer.batch([expiring], { idempotencyKey: 'expiry' })),
    });
    await leader.set('seat', 'Ada');
    const first = await attempt(leader);
    expect(first.rejected).toBe('PRECONDITION_FAILED');
    expect(first.noOp).toMatchObject({ found: false });
    expect(first.withTtl).toMatchObject({ version: expect.any(String) });
    expect(first.withExpiry).toMatchObject([{ found: true }]);
    await leader.delete('seat');
    await leader.set('absent', 1);
    for (const peer of peers) expect(await attempt(peer)).toEqual(first);
    expect(await Array.fromAsync(leader.keys({ consistency: 'linearizable' }))).toEqual([
      'absent',
      'session',
    ]);
  });
});

describe.each(['counter', 'leader'] as const)('the idempotency memory limit in a %s bucket', (policy) => {
  const secure = new PeerFixture(SECURE);
  afterAll(() => secure.close());

  test('rejects new idempotency keys from a token that exceeds its share of memory, and evicts no records', async () => {
    const [port = 0] = await findFreePorts(1);
    const peer = await secure.open('alpha', {
      port,
      storage: 'memory',
      limits: { idempotencyBytes: 65_536 },
      leader: { heartbeatMs: 10, electionTimeoutMs: 50 },
      buckets: { default: policy === 'leader' ? { policy, voters: [port] } : { policy } },
    });
    await peer.whenReady();
    const createCaller = async (name: string): Promise<(key: string) => Promise<object>> => {
      const { token } = await peer.createToken(name, { grants: ['read,write default:*'] });
      return async (key) => {
        const headers = { authorization: `Bearer ${token}`, 'idempotency-key': key };
        const response = await fetch(`${peer.url}/key/${name}/incr`, { method: 'POST', headers });
        const body = (await response.json()) as object;
        return { status: response.status, ...body };
      };
    };
    const bank = await createCaller('bank');
    const guest = await createCaller('guest');
    const paid = await bank('0');
    const responses: object[] = [];
    for (let i = 0; i < 40; i++) responses.push(await guest(`${i}`));
    expect(responses[30]).toMatchObject({ status: 200, value: 31 });
    expect(responses.at(-1)).toMatchObject({
      status: 429,
      code: 'RATE_LIMITED',
      retryable: true,
      error: expect.stringContaining('idempotency'),
    });
    expect(await guest('0')).toEqual(responses[0]);
    expect(await bank('0')).toEqual(paid);
    expect(await bank('1')).toMatchObject({ status: 200, value: 2 });
    const authorization = `Bearer ${secure.read(peer, 'adminToken')}`;
    const scraped = await fetch(`${peer.url}/metrics`, { headers: { authorization } });
    const metrics = await scraped.text();
    expect(metrics).toMatch(/^rumeur_table_size\{table="idempotency_bytes"\} 3\d{4}$/m);
    expect(metrics).toMatch(/^rumeur_table_limit\{table="idempotency_bytes"\} 65536$/m);
  });
});
