import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { contextToText } from '../../../src/model/policies/client-causal-context.ts';
import { type Stamp, stampFromText, stampMillis } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const STRANGER = 'x'.repeat(21) as WriterId;
const NOTHING = new VersionVector();
const LAST_STAMP = (2n ** 64n - 2n) as Stamp;
const CONTEXT = contextToText({ dots: NOTHING, stamp: LAST_STAMP });

const fixture = new PeerFixture();

describe('a standalone peer that receives a forged context, ETag, TTL, cursor or version', () => {
  let peer: Peer;
  beforeAll(async () => {
    const buckets = { carts: { policy: 'siblings' } } as const;
    peer = await fixture.openWith({ storage: 'memory', log: { level: 'fatal' }, buckets });
    await peer.set('k', 0);
  });
  afterAll(() => fixture.close());

  test.each([
    ['a context', 'PUT', `/key/k?bucket=carts&context=${CONTEXT}`, {}, 400],
    ['an ETag that is a context', 'PUT', '/key/k?bucket=carts', { 'if-match': `"${CONTEXT}"` }, 400],
    ['an ETag that is a version', 'PUT', '/key/k', { 'if-match': `"${STRANGER}.9999999999999999"` }, 412],
    ['a TTL beyond the limit', 'PUT', `/key/k?ttlMs=${Number.MAX_SAFE_INTEGER}`, {}, 400],
    ['a page cursor', 'GET', '/keys?after=%F4%8F%BF%BF', {}, 200],
    ['a version to trace', 'GET', `/trace/${STRANGER}.999999999999999`, {}, 200],
  ])('leaves its clock and version vectors unchanged: %s', async (_, method, path, headers, status) => {
    const vectors = async (): Promise<unknown> => {
      const peerStatus = await peer.status();
      return Object.values(peerStatus.buckets).map(({ vector }) => vector);
    };
    const before = await vectors();
    const body = method === 'PUT' ? '1' : null;
    const response = await fetch(peer.url + path, {
      method,
      headers: { 'content-type': 'application/json', ...headers },
      body,
    });
    await response.body?.cancel();
    expect(response.status).toBe(status);
    expect(await vectors()).toEqual(before);
    const { timestamp } = await peer.set('other', 1);
    const stamp = stampFromText(timestamp) as Stamp;
    expect(stampMillis(stamp)).toBeLessThanOrEqual(Date.now());
  });
});
