import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { call, connect } from '../../tools/socket-client.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const buckets = { visits: { policy: 'counter' }, tags: { policy: 'set' } } as const;
const fixture = new PeerFixture();
let ports: number[];
let peers: Peer[];

const open = (i: number): Promise<Peer> =>
  fixture.open(`p${i}`, { port: ports[i] as number, peers: ports.slice(0, 3), buckets });

beforeAll(async () => {
  ports = await findFreePorts(3);
  peers = await Promise.all([0, 1, 2].map(open));
  await Promise.all(peers.map((peer) => peer.whenReady()));
  for (const peer of peers) {
    await eventually('a peer is linked to both others', async () => {
      const links = await peer.getPeers();
      return links.filter(({ state }) => state === 'connected').length === 2;
    });
  }
  // A linked peer counts towards `all` only once its member record has arrived.
  await Promise.all(peers.map((peer) => peer.set('ready', true, { acks: 3 })));
});
afterAll(() => fixture.close());

const getNames = (held: readonly { name: string | null }[] | undefined): unknown[] =>
  (held ?? []).map(({ name }) => name).sort();

describe('a write with acks', () => {
  test('lists the peers that flushed it, via the library, HTTP and Socket.IO', async () => {
    const [peer] = peers as [Peer];
    const written = await peer.set('a', 1, { acks: 'all' });
    expect(getNames(written.ackedBy)).toEqual(['p0', 'p1', 'p2']);
    expect((await peer.incr('n', 2, { bucket: 'visits', acks: 'majority' })).value).toBe(2);
    const put = await fetch(`${peer.url}/key/b?acks=3`, { method: 'PUT', body: '2' });
    expect(put.status).toBe(200);
    const body = (await put.json()) as { ackedBy: [] };
    expect(getNames(body.ackedBy)).toEqual(['p0', 'p1', 'p2']);
    const socket = await connect(peer.url);
    const { value } = await call(socket, 'delete', 'a', { acks: 2 });
    expect((value as { ackedBy: [] }).ackedBy.length).toBeGreaterThanOrEqual(2);
    socket.disconnect();
  });

  test('can be a batch', async () => {
    const [peer] = peers as [Peer];
    const fromSetMany = await peer.setMany(Object.entries({ x: 1, y: 2 }), { acks: 'all' });
    const fromBatch = await peer.batch([{ key: 'x', value: 3 }], { acks: 'all' });
    const written = [...fromSetMany, ...fromBatch];
    expect(written.map(({ ackedBy }) => ackedBy?.length)).toEqual([3, 3, 3]);
    const batch = { method: 'POST', body: '[{ "key": "x", "value": 4 }]' };
    expect((await fetch(`${peer.url}/batch?acks=3`, batch)).status).toBe(200);
    expect((await fetch(`${peer.url}/batch?acks=4&timeoutMs=50`, batch)).status).toBe(202);
  });

  test('is not rolled back on a timeout, and the error lists the peers that have the write', async () => {
    const [peer, neighbour, away] = peers as [Peer, Peer, Peer];
    await away.close();
    // The running neighbour must flush both writes before the timeout.
    const timeoutMs = 2500;
    const failed = peer.set('c', 3, { acks: 'all', timeoutMs });
    const response = fetch(`${peer.url}/key/d?acks=all&timeoutMs=${timeoutMs}`, { method: 'PUT', body: '4' });
    await expect(failed).rejects.toMatchObject({
      code: 'QUORUM_NOT_REACHED',
      message: expect.stringContaining('2 of 3 peers'),
      details: { version: expect.any(String) },
    });
    expect(await peer.get('c')).toBe(3);
    await eventually('the write is replicated', async () => (await neighbour.get('c')) === 3);
    const put = await response;
    expect(put.status).toBe(202);
    expect(await put.json()).toMatchObject({ code: 'QUORUM_NOT_REACHED', details: { ackedBy: [{}, {}] } });
    peers[2] = await open(2);
    const afterReturn = await peer.set('e', 5, { acks: 'all' });
    expect(getNames(afterReturn.ackedBy)).toEqual(['p0', 'p1', 'p2']);
  });
});

describe('a write with an idempotency key', () => {
  test('is applied once, and a retry returns the same result even after a restart', async () => {
    const options = { bucket: 'visits', idempotencyKey: 'request-7' };
    const first = await (peers[0] as Peer).incr('once', 5, options);
    expect(await (peers[0] as Peer).incr('once', 5, options)).toEqual(first);
    const headers = { 'idempotency-key': '"page-1"' };
    const post = async (by: number): Promise<unknown> => {
      const url = `${(peers[0] as Peer).url}/key/http/incr?bucket=visits`;
      return (await fetch(url, { method: 'POST', body: String(by), headers })).json();
    };
    const posted = await post(3);
    expect(posted).toMatchObject({ success: true, value: 3 });
    await (peers[0] as Peer).close();
    peers[0] = await open(0);
    expect(await peers[0].incr('once', 5, options)).toEqual(first);
    expect(await post(3)).toEqual(posted);
    expect(await peers[0].get('once', { bucket: 'visits' })).toBe(5);
    expect(await post(4)).toMatchObject({ code: 'ARGUMENT_INVALID' });
    expect(await peers[0].sadd('set', ['a', 'b'], { bucket: 'tags', idempotencyKey: 'x' })).toBe(2);
    expect(await peers[0].sadd('set', ['a', 'b'], { bucket: 'tags', idempotencyKey: 'x' })).toBe(2);
    const written = await peers[0].set('k', 'v', { idempotencyKey: 'y', ifVersion: null });
    // The key exists by now, but the retry succeeds because it returns the result of the first attempt.
    expect(await peers[0].set('k', 'v', { idempotencyKey: 'y', ifVersion: null })).toEqual(written);
  });
});
