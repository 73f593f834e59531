import { expect, test } from '@jest/globals';
import type { SimPeerOptions } from '../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { buildPeerUrl, World } from '../../simulator/world.ts';
import { decodeMessage, encodeMessage } from '../../src/protocol/codec.ts';
import { findOutdatedPeer, requireUpgradedCluster } from '../../src/replica/core/outdated-peers.ts';

const SETTLE_MS = 30_000;

/** An office with two shops that are linked only to it. The shop `old` runs the previous release. */
function openStar(options: Partial<SimPeerOptions> = {}) {
  const world = new World(1);
  const office = world.addPeer({ discovery: false });
  const till = world.addPeer({ discovery: false, peers: [buildPeerUrl(0)] });
  const old = world.addPeer({ discovery: false, peers: [buildPeerUrl(0)], ...options });
  let isUpgraded = false;
  world.network.tamper = (from, _to, bytes) => {
    if (from !== old || isUpgraded) return bytes;
    const message = decodeMessage(bytes);
    if (message.type === 'hello') return encodeMessage({ ...message, protocol: [18, 18] });
    if (message.type !== 'members') return bytes;
    const records = message.records.map((record) =>
      record.peer === old.replica.peerId ? { ...record, copies: [] } : record,
    );
    return encodeMessage({ ...message, records });
  };
  const settle = () => world.run(world.now + SETTLE_MS);
  const upgrade = () => {
    isUpgraded = true;
    restart(old);
    settle();
  };
  settle();
  return { office, till, old, settle, upgrade };
}

function restart(peer: SimPeer): void {
  peer.crash();
  peer.start();
}

const findOutdated = ({ replica }: SimPeer) => findOutdatedPeer(replica.core)?.name;

test('the refusal names the feature, the peer and the remedy', () => {
  const { office, old } = openStar();
  expect(() => requireUpgradedCluster(office.replica.core, 'patch')).toThrow(
    expect.objectContaining({
      code: 'INVALID_STATE',
      message: `patch needs Rumeur 0.2 on every peer, but '${old.url}' was last seen with 0.1`,
      hint: expect.stringContaining(`removePeer --evict -- ${old.replica.peerId}`),
    }),
  );
});

test('a neighbour that is not a member counts only while it is linked', () => {
  const { office, old, settle } = openStar({ durable: false });
  expect(findOutdated(office)).toBe(old.url);
  old.crash();
  settle();
  expect(findOutdated(office)).toBeUndefined();
});

test('a member counts without a link, also after an offline restart', () => {
  const { office, till, old } = openStar();
  expect(findOutdated(till)).toBe(old.url);
  office.crash();
  restart(till);
  expect(findOutdated(till)).toBe(old.url);
});

test('a till that restarts offline in an upgraded cluster refuses nothing', () => {
  const { office, till, upgrade } = openStar();
  upgrade();
  office.crash();
  restart(till);
  expect(findOutdated(till)).toBeUndefined();
});

test('a member that is gone counts until it is evicted', () => {
  const { office, till, old, settle } = openStar();
  const target = old.replica.peerId;
  old.crash();
  settle();
  expect(findOutdated(office)).toBe(old.url);
  office.take({ kind: 'evict', request: 1, target });
  settle();
  expect(findOutdated(office)).toBeUndefined();
  expect(findOutdated(till)).toBeUndefined();
});
