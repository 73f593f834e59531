import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import type { FeedItem } from '../../../src/contract/types/options.ts';
import { collectEntries } from '../../../src/protocol/frame/frame-builder.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { answer, BUCKET, chunk, op, push, TestReplica, vector } from '../../unit/replica/builders.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const CATCHING_UP = { code: 'CATCHING_UP' };
const fixture = new PeerFixture();
let peer: Peer;
let neighbour: RawPeer;

async function open(): Promise<void> {
  peer = await fixture.openWith({ cluster: TEST_CLUSTER, dataDir: fixture.folder });
  neighbour = await RawPeer.join(peer.url);
}

async function close(): Promise<void> {
  neighbour.destroy();
  await peer.close();
}

/**
 * Advertises a version vector, and returns the number of the delta request that follows.
 * @param covered a writer and its sequence numbers, such as `m:1-4`
 */
async function offer(covered: string): Promise<number> {
  neighbour.send({ type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
  return (await neighbour.waitFor('deltaRequest')).request;
}

/** Returns the keys up to the first cursor. Calls `onPartial` at each partial cursor. */
async function readUntilCursor(feed: AsyncIterable<FeedItem>, onPartial?: () => void): Promise<string[]> {
  const keys: string[] = [];
  for await (const item of feed) {
    if (!item.upToDate) keys.push(item.key);
    if (item.cursor !== undefined) break;
    if (item.partialCursor !== undefined) onPartial?.();
  }
  return keys;
}

beforeEach(async () => {
  await open();
});
afterEach(async () => {
  await close();
  await fixture.close();
});

test.each(['default', 'sharded', 'siblings'])(
  'no cursor splits a batch whose key was renewed or got a sibling much later: %s',
  async (bucket) => {
    neighbour.destroy();
    if (bucket === 'sharded') await peer.createBucket(bucket, { shards: 2, replicas: 1 });
    if (bucket === 'siblings') await peer.createBucket(bucket, { policy: 'siblings' });
    const db = peer.bucket(bucket);
    await db.set('{a}x', 0);
    const stale = bucket === 'siblings' ? await db.siblings('{a}x') : undefined;
    await db.setMany([
      ['{a}x', 1],
      ['{a}y', 1],
    ]);
    const filler = 'v'.repeat(64 * 1024);
    await Promise.all(Array.from({ length: 48 }, (_, i) => db.set(`{a}${i}`, filler)));
    // Only the siblings bucket has a stale context. It predates the batch, so this write adds a sibling.
    if (stale) await db.set('{a}x', 2, { context: stale.context });
    else await db.touch('{a}x', { ttlMs: 600_000 });
    await using client = await connect(peer.url);
    const keys = await readUntilCursor(client.changes({ bucket, since: 'start' }));
    expect(keys).toContain('{a}x');
    expect(keys).toContain('{a}y');
  },
);

describe('a renewal that arrives before its batch', () => {
  /** Writes `x` and `y` in a batch, and renews `x` twice. Sends only the last renewal, and returns the batch. */
  async function sendRenewal() {
    const writer = new TestReplica();
    writer.connect('B');
    writer.write(['x', 'new'], ['y', 'new']);
    for (let i = 0; i < 2; i++) {
      writer.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops: [{ key: 'x', touch: true }] }] });
    }
    const writes = collectEntries(writer.sent('push').map(({ frame }) => frame));
    neighbour.send(push(...writes.slice(-1)));
    await eventually('the renewal arrives', () => peer.has('x'));
    return writes.slice(0, 2);
  }

  test('delays the reads of several keys until the batch arrives', async () => {
    const batch = await sendRenewal();
    await offer('m:1-4');
    expect(await peer.getMany(['u', 'v'])).toEqual([undefined, undefined]);
    await expect(peer.keys().toArray()).rejects.toMatchObject(CATCHING_UP);
    const snapshot = await peer.snapshot();
    const values = peer.getMany(['x', 'y']);
    neighbour.send(push(...batch));
    expect(await values).toEqual(['new', 'new']);
    await expect(snapshot.get('x')).rejects.toMatchObject(CATCHING_UP);
  });

  test('delays the cursor of a feed until the batch arrives', async () => {
    const batch = await sendRenewal();
    await offer('m:1-4');
    const keys = await readUntilCursor(peer.changes({ since: 'start' }), () =>
      neighbour.send(push(...batch)),
    );
    expect(keys).toEqual(['x', 'y']);
  });

  test('is followed by a cursor if no peer has the batch', async () => {
    await sendRenewal();
    expect(await readUntilCursor(peer.changes({ since: 'start' }))).toEqual(['x']);
  });

  test('is readable if no peer has the batch', async () => {
    await sendRenewal();
    expect(await peer.getMany(['x', 'y'])).toEqual(['new', undefined]);
  });
});

describe('a repair that removes what a batch has deleted', () => {
  /** The batch `a:2-3` has deleted `cart` and written `order`. Its tombstone is collected. */
  const CURRENT = 'a:1-3';
  const ORDER = { ...op('a', 3, 2, 'order'), batch: { first: 2, last: 3 } };

  /** Answers the pending queries of a repair. Every block differs, and the listed entry is gone. */
  function answerQueries(): void {
    const start = { vector: vector(CURRENT), gcWatermark: vector(CURRENT) };
    for (const query of neighbour.received.splice(0)) {
      if (query.type === 'listing') neighbour.send(answer({ request: query.request, n: query.n, drop: [0] }));
      if (query.type !== 'compare') continue;
      const { request, n } = query;
      neighbour.send({ type: 'differ', request, n, blocks: [0], start: n === 0 ? start : null });
    }
  }

  beforeEach(async () => {
    neighbour.send(push(op('a', 1, 1, 'cart')));
    const request = await offer(CURRENT);
    neighbour.send({ type: 'repairRequired', request });
    await eventually('the cart is purged', async () => {
      const hasCart = await peer.has('cart');
      if (hasCart) answerQueries();
      return !hasCart;
    });
  });

  test('delays the reads of several keys until the batch arrives', async () => {
    const { request } = await neighbour.waitFor('deltaRequest');
    const snapshot = await peer.snapshot();
    const values = peer.getMany(['cart', 'order']);
    neighbour.send(chunk({ request, entries: [ORDER], claims: vector(CURRENT), last: true }));
    expect(await values).toEqual([undefined, 'order']);
    await expect(snapshot.get('cart')).rejects.toMatchObject(CATCHING_UP);
  });

  test('delays the cursor of a feed until the batch arrives', async () => {
    const { request } = await neighbour.waitFor('deltaRequest');
    await peer.set('other', 1);
    const keys = await readUntilCursor(peer.changes({ since: 'start' }), () =>
      neighbour.send(chunk({ request, entries: [ORDER], claims: vector(CURRENT), last: true })),
    );
    expect(keys).toEqual(['other', 'order']);
  });

  test('is remembered after a restart, for as long as a peer has the batch', async () => {
    await close();
    await open();
    await offer(CURRENT);
    await expect(peer.keys().toArray()).rejects.toMatchObject(CATCHING_UP);
    neighbour.destroy();
    expect(await peer.keys().toArray()).toEqual([]);
  });
});
