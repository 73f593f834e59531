import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Peer } from '../../src/index.js';
import { collectEntries } from '../../src/protocol/frame/frame-builder.js';
import { TEST_CLUSTER } from '../tools/cluster-name.js';
import { eventually } from '../tools/eventually.js';
import { RawPeer } from '../tools/raw-peer.js';
import { answer, BUCKET, chunk, op, push, TestReplica, vector } from '../unit/replica/builders.js';

const CATCHING_UP = { code: 'CATCHING_UP' };
let dataDir: string;
let peer: Peer;
let neighbour: RawPeer;

async function open(): Promise<void> {
  peer = await Peer.open({ port: 0, cluster: TEST_CLUSTER, dataDir, log: { level: 'silent' } });
  neighbour = await RawPeer.join(peer.url);
}

async function close(): Promise<void> {
  neighbour.destroy();
  await peer.close();
}

/** Advertises a vector, and returns the number of the delta request that follows. */
async function offer(covered: string): Promise<number> {
  neighbour.send({ type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
  return (await neighbour.waitFor('deltaRequest')).request;
}

beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'rumeur-partial-'));
  await open();
});
afterEach(async () => {
  await close();
  await rm(dataDir, { recursive: true, force: true });
});

describe('a renewal that arrives before its batch', () => {
  /** Sends the second renewal of `x`, and returns the writes of its batch. */
  async function sendRenewal() {
    const writer = new TestReplica();
    writer.connect('B');
    writer.write(['x', 'new'], ['y', 'new']);
    for (let i = 0; i < 2; i++)
      writer.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops: [{ key: 'x', touch: true }] }] });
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
    neighbour.send({ type: 'repairRequired', request: await offer(CURRENT) });
    await eventually('the cart is purged', async () => {
      if (!(await peer.has('cart'))) return true;
      answerQueries();
      return false;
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

  test('is remembered after a restart, for as long as a peer has the batch', async () => {
    await close();
    await open();
    await offer(CURRENT);
    await expect(peer.keys().toArray()).rejects.toMatchObject(CATCHING_UP);
    neighbour.destroy();
    expect(await peer.keys().toArray()).toEqual([]);
  });
});
