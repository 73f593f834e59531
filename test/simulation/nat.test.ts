import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import type { PeerInfo } from '../../src/contract/schemas/status.ts';
import { findPeerUrl } from '../../src/replica/core/peer-addresses.ts';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import { listPeers, listReplacedMembers } from '../../src/runtime/inspection/peer-list.ts';

const SHARED_URL = 'http://shared:1';

const getId = ({ replica }: SimPeer): string => replica.core.self.peer;
const listRows = ({ replica }: SimPeer): PeerInfo[] =>
  listPeers(replica.core, activeLinks(replica.core), replica);
const findRow = (at: SimPeer, peer: SimPeer): PeerInfo | undefined =>
  listRows(at).find(({ id }) => id === getId(peer));

/** Only the server can be dialled. Ann and Cid have one address, and Bob has another. */
function startCluster(advertised: string | null, names = ['ann', 'cid']) {
  const world = new World(1);
  const settle = (): boolean => world.run(world.now + 120_000);
  world.network.authenticate = () => (peer) => ({ key: peer.url, url: SHARED_URL });
  const server = world.addPeer();
  const addLaptop = (url: string | null, name = 'bob'): SimPeer =>
    world.addPeer({ peers: [server.url], settings: { name, url } });
  const ann = addLaptop(advertised, names[0]);
  const cid = addLaptop(advertised, names[1]);
  const bob = addLaptop('http://elsewhere:1');
  server.set('key', 'value');
  settle();
  return { settle, server, ann, cid, bob };
}

describe.each([
  ['the address of their router', null],
  ['an advertised address', SHARED_URL],
])('two peers that share %s', (_what, advertised) => {
  test('are removed and readmitted separately', () => {
    const { settle, server, ann, cid } = startCluster(advertised);
    server.request({ kind: 'removePeer', target: getId(ann) });
    cid.leave();
    settle();
    cid.start();
    settle();
    expect(findRow(server, cid)?.state).toBe('connected');
    expect(findRow(server, ann)).toBeUndefined();
    server.request({ kind: 'removePeer', target: getId(cid) });
    server.request({ kind: 'addPeer', url: getId(ann) });
    settle();
    expect(findRow(server, ann)?.state).toBe('connected');
    expect(findRow(server, cid)).toBeUndefined();
  });

  test('are neither listed nor removed under that address', () => {
    const { settle, server, ann, cid } = startCluster(advertised);
    server.request({ kind: 'removePeer', target: SHARED_URL });
    settle();
    expect(findRow(server, ann)).toMatchObject({ state: 'connected', url: null });
    expect(findRow(server, cid)).toMatchObject({ state: 'connected', url: null });
  });

  test('are alive for the peers that cannot dial them', () => {
    const { ann, cid, bob } = startCluster(advertised);
    for (const peer of [ann, cid, bob]) {
      expect(
        listRows(peer)
          .map(({ state }) => state)
          .sort(),
      ).toEqual(['alive', 'alive', 'connected']);
    }
    expect(findRow(ann, bob)?.failure?.fix).toContain('that peer is running');
  });
});

test.each(['leave', 'crash'] as const)('peers behind NAT are down after a %s, until they return', (stop) => {
  const { settle, server, ann, cid, bob } = startCluster(null);
  cid[stop]();
  bob[stop]();
  settle();
  for (const peer of [server, ann]) {
    const down = listRows(peer).filter(({ state }) => state === 'down');
    expect(down.map(({ name }) => name).sort()).toEqual(['bob', 'cid']);
  }
  cid.start();
  settle();
  expect(findRow(ann, cid)?.state).toBe('alive');
});

test('a running peer is not replaced by a peer with the same name', () => {
  const { ann, cid } = startCluster(null, ['laptop', 'laptop']);
  expect(listReplacedMembers(ann.replica.core)).toEqual({});
  expect(findRow(ann, cid)?.state).toBe('alive');
});

// Leader hints use `findPeerUrl`, and clients discover the addresses in the rows.
test.each([null, SHARED_URL])('a shared address is not handed out (advertised: %s)', (advertised) => {
  const { server, ann, bob } = startCluster(advertised);
  expect(findPeerUrl(server.replica.core, ann.replica.core.self.peer)).toBeNull();
  expect(findPeerUrl(server.replica.core, bob.replica.core.self.peer)).toBe('http://elsewhere:1');
});

test('the loopback address of another machine is not handed out', () => {
  const world = new World(1);
  const server = world.addPeer();
  const take = server.take.bind(server);
  server.take = (input) => take('remote' in input ? { ...input, remote: '192.0.2.1 port 1' } : input);
  const laptop = world.addPeer({ peers: [server.url], settings: { url: 'http://127.0.0.1:1' } });
  world.run(world.now + 120_000);
  expect(findRow(server, laptop)).toMatchObject({ state: 'connected', url: null });
  expect(findPeerUrl(server.replica.core, laptop.replica.core.self.peer)).toBeNull();
});
