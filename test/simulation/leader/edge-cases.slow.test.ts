import { beforeEach, describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET, buildPeerUrl } from '../../../simulator/world.ts';
import type { PeerId } from '../../../src/model/base/ids.ts';
import type {
  LeaderCommand,
  LeaderOp,
  LockCommand,
  CommandResult,
} from '../../../src/model/consensus/leader-command-types.ts';
import { sealEntry } from '../../../src/model/entry.ts';
import { toIndexStamp } from '../../../src/model/policies/leader.ts';
import { VOTERS_KEY } from '../../../src/replica/consensus/system-keys.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

type Peers = [SimPeer, SimPeer, SimPeer, SimPeer, SimPeer];

let cluster: LeaderCluster;
beforeEach(() => {
  cluster = new LeaderCluster(1);
});

const write = (...ops: LeaderOp[]): LeaderCommand => ({ do: 'write', ops, leaderOnlyAck: false });
const set = (peer: SimPeer, key: string, value = '1'): unknown =>
  cluster.execute(peer, write({ key, value }));
const valueAt = (peer: SimPeer, key: string): string | null | undefined =>
  peer.view.get(BUCKET, key)[0]?.value;
const lock = (id: string, more: Partial<LockCommand> = {}): LeaderCommand => ({
  do: 'lock',
  name: 'jobs',
  id,
  mode: 'exclusive',
  ttlMs: 60_000,
  waitMs: 0,
  waitedMs: 0,
  by: id,
  ...more,
});
const getToken = (result: unknown): number => (result as CommandResult).held?.fencingToken ?? NaN;
const listIds = (...peers: SimPeer[]): PeerId[] => peers.map(({ replica }) => replica.peerId);
const DONE = { rows: [expect.objectContaining({ version: expect.any(String) })] };

function startCluster(voters: number, all = voters): Peers {
  const voterIndexes = Array.from({ length: voters }, (_, index) => index);
  const peers = Array.from({ length: all }, () => cluster.add(voterIndexes));
  cluster.within(1_000);
  expect(cluster.leaders.map(({ index }) => index)).toEqual([0]);
  return peers as Peers;
}

describe('bootstrap', () => {
  test('waits for all voters and reports the missing one', () => {
    const one = cluster.add([0, 1, 2]);
    cluster.add([0, 1, 2]);
    expect(set(one, 'k')).toMatchObject({
      code: 'NOT_LEADER',
      hint: expect.stringContaining(buildPeerUrl(2)),
    });
    cluster.add([0, 1, 2]);
    expect(set(one, 'k')).toEqual(DONE);
  });

  test('does not happen while the configs list different voters', () => {
    cluster.add([0, 1, 2]);
    cluster.add([0, 1, 2]);
    cluster.add([2, 1, 3]);
    cluster.add([2, 1, 3]);
    cluster.within(2_000);
    for (const peer of cluster.world.peers) {
      expect(getRaftGroup(peer).leadership.warning).toMatch(/is configured with different voters/);
    }
  });

  test('keeps two separately bootstrapped groups apart', () => {
    const one = cluster.add([0]);
    const two = cluster.add([1]);
    expect(set(one, 'a')).toEqual(DONE);
    expect(set(two, 'b')).toEqual(DONE);
    one.request({ kind: 'addPeer', url: two.url });
    cluster.within(20_000);
    expect([one, two].map((peer) => peer.hasLogged('group-id-mismatch'))).toEqual([true, true]);
    expect(valueAt(one, 'b')).toBeUndefined();
    expect(valueAt(two, 'a')).toBeUndefined();
  });

  test('does not happen if the store has salvaged writes but lost its bootstrap config', () => {
    const [one] = startCluster(1);
    for (let i = 0; i < 5; i++) set(one, 'k', '"old"');
    one.leave();
    one.corrupt(0, 1_200);
    one.start();
    cluster.within(10_000);
    expect(set(one, 'k', '"new"')).toMatchObject({
      code: 'NOT_LEADER',
      hint: expect.stringContaining('bootstrap config was lost'),
    });
    expect(cluster.recoverQuorum(one)).toMatchObject({ result: { complete: false } });
    expect(set(one, 'k', '"new"')).toEqual(DONE);
    expect(valueAt(one, 'k')).toBe('"new"');
  });
});

describe('a voter', () => {
  test('is re-added automatically after its store was corrupted', () => {
    const [one, two] = startCluster(3);
    two.crash();
    two.disk.isUnreliable = true;
    two.start();
    cluster.within(2_000);
    one.crash();
    cluster.within(1_000);
    expect(set(two, 'k')).toEqual(DONE);
  });

  test('cannot vote twice through a copy of its data directory', () => {
    const [one, two, , copy] = startCluster(3, 4);
    copy.crash();
    const copiedFiles = new Map(two.disk.copy());
    for (const [name, { bytes }] of copiedFiles) copiedFiles.set(name, { inode: -1, bytes });
    // The changed inode numbers let the peer notice that its files are copies.
    const isUnnoticed = false;
    copy.disk.restore(copiedFiles, isUnnoticed);
    copy.start();
    cluster.within(2_000);
    expect(cluster.execute(one, { do: 'voters', peers: listIds(one, two, copy) })).toEqual({});
    cluster.within(100);
    cluster.world.network.split(new Set([copy]));
    cluster.within(2_000);
    expect(cluster.leaders.map(({ index }) => index)).toEqual([0]);
  });

  test('with a slow disk does not cause the leader to step down', () => {
    const [one, ...others] = startCluster(3);
    for (const { options } of others) Object.assign(options, { flushMs: [700, 700] });
    cluster.send(one, write({ key: 'k', value: '1' }));
    cluster.within(2_000);
    expect(valueAt(one, 'k')).toBe('1');
    expect(one.hasLogged('stepped-down')).toBe(false);
  });

  test('catches up after a restart while writes continue', () => {
    const [one, two, three] = startCluster(3);
    three.crash();
    for (let i = 0; i < 1_500; i++) {
      cluster.world.after(i, () => cluster.send(one, write({ key: `k${i % 100}`, value: String(i) })));
    }
    cluster.within(300);
    three.start();
    cluster.within(900);
    const lag = getRaftGroup(one).leadership.commitIndex - getRaftGroup(three).leadership.commitIndex;
    expect(lag).toBeLessThan(50);
    two.crash();
    expect(set(one, 'k')).toEqual(DONE);
  });

  test('stays linked to the other voters in a partial view, where every peer can reach the leader', () => {
    const settings = { fullMeshMaxPeers: 6, activeViewSize: 4 };
    for (let i = 0; i < 20; i++) cluster.add([0], { settings });
    const [one, ...others] = cluster.world.peers as Peers;
    cluster.within(30_000);
    const near = others
      .filter(({ replica }) => getRaftGroup(one).context.peers.findLink(replica.peerId))
      .slice(0, 3);
    expect(cluster.execute(one, { do: 'voters', peers: listIds(...near) })).toEqual({});
    cluster.within(20_000);
    for (const voter of near) {
      expect(getRaftGroup(voter).leadership.voters.map(({ linked }) => linked)).toEqual([true, true, true]);
    }
    for (const peer of cluster.world.peers) expect(set(peer, peer.url)).toEqual(DONE);
    expect(cluster.within(20_000, () => cluster.world.isConverged)).toBe(true);
  });
});

describe('quorum recovery', () => {
  test('keeps the last acknowledged write, replicates it, and increases fencing tokens', () => {
    const [one, two, three, four] = startCluster(3, 4);
    const before = getToken(cluster.execute(one, lock('a', { ttlMs: 100 })));
    two.crash();
    set(one, 'last');
    one.crash();
    expect(cluster.recoverQuorum(three)).toMatchObject({
      result: { complete: true, uncommitted: 1, missing: [one.url, two.url] },
    });
    cluster.within(2_000);
    expect(valueAt(four, 'last')).toBe('1');
    const after = getToken(cluster.execute(four, lock('b')));
    expect(after).toBeGreaterThan(before + 1e6);
  });

  test('refuses a returning peer that has writes which the recovered group lacks', () => {
    const [one, two, three] = startCluster(3);
    three.crash();
    set(one, 'lost');
    for (const peer of [one, two]) peer.leave();
    three.start();
    cluster.recoverQuorum(three);
    one.start();
    cluster.within(20_000);
    expect(valueAt(one, 'lost')).toBe('1');
    expect(valueAt(three, 'lost')).toBeUndefined();
    expect(one.logEvents.find(({ event }) => event === 'group-id-mismatch')?.message).toMatch(
      /discarded the last 1 writes/,
    );
  });

  test('is rejected at a voter that has just started', () => {
    const [, two] = startCluster(3);
    two.crash();
    two.start();
    expect(cluster.recoverQuorum(two)).toMatchObject({ code: 'INVALID_STATE' });
  });

  test('is rejected at a voter that is behind another surviving voter', () => {
    const [one, two, three, four, five] = startCluster(5);
    for (const peer of [four, five]) peer.crash();
    set(one, 'k');
    for (const peer of [one, two]) peer.crash();
    five.start();
    expect(cluster.recoverQuorum(five)).toMatchObject({
      code: 'INVALID_STATE',
      message: expect.stringContaining(three.url),
    });
  });

  test('discards uncommitted entries that a later leader has superseded', () => {
    const [one, two, three] = startCluster(3, 4);
    for (const peer of [two, three]) cluster.world.network.partition(one, peer, 'lose');
    const ops = ['a', 'b', 'c', 'd', 'k'].map((key) => ({ key, value: '"dead"' }));
    cluster.send(one, write(...ops));
    cluster.within(1_000);
    expect(set(two, 'k', '"kept"')).toEqual(DONE);
    cluster.within(30_000, () => valueAt(one, 'k') !== undefined);
    for (const peer of [two, three]) peer.crash();
    cluster.within(2_000);
    expect(cluster.recoverQuorum(one)).toMatchObject({ result: { uncommitted: 0 } });
    cluster.within(1_000);
    expect(valueAt(one, 'k')).toBe('"kept"');
  });
});

describe('limits and invalid input', () => {
  test('rejects a small request whose transaction would exceed the limit on uncommitted entries', () => {
    const [one] = startCluster(3);
    set(one, 'set', JSON.stringify(['x'.repeat(1e6)]));
    const writeMany = (buildOp: (i: number) => LeaderOp): unknown => {
      const ops = Array.from({ length: 1_000 }, (_, i) => buildOp(i));
      return cluster.execute(one, write(...ops));
    };
    const withLongKeys = writeMany((i) => ({ key: `${'\u0002'.repeat(1800)}${i}`, value: '1' }));
    expect(withLongKeys).toMatchObject({ code: 'TOO_LARGE' });
    const onLargeSet = writeMany(() => ({ key: 'set', members: ['none'], areIn: false }));
    expect(onLargeSet).toMatchObject({ code: 'TOO_LARGE' });
    expect(set(one, 'k')).toEqual(DONE);
  });

  test('a full lock queue does not block the holder, and the client that has waited longest gets the lock next', () => {
    const [one] = startCluster(1);
    cluster.execute(one, lock('holder'));
    const longestWaiter = 7;
    const granted: number[] = [];
    const refused: string[] = [];
    for (let i = 0; i < 1_100; i++) {
      const waitedMs = i === longestWaiter ? 5_000 : 0;
      cluster.send(one, lock(`w${i}`, { waitMs: 900, waitedMs }), (result) => {
        if (result instanceof Error) refused.push(result.code);
        else if (result.held) granted.push(i);
      });
    }
    expect(cluster.execute(one, lock('holder', { mode: 'shared' }))).toMatchObject({
      code: 'ARGUMENT_INVALID',
    });
    cluster.execute(one, { do: 'unlock', name: 'jobs', id: 'holder' });
    cluster.within(100);
    expect(granted).toEqual([longestWaiter]);
    // The queue has room for 1,000 of the 1,100 requests.
    expect(refused).toEqual(new Array(100).fill('OVERLOADED'));
  });

  test('cancelWait removes only the specified waiting request, and never releases a held lock', () => {
    const [one] = startCluster(1);
    cluster.execute(one, lock('holder', { requestId: 'held' }));
    for (const requestId of ['lost', 'retry']) {
      cluster.send(one, lock('waiter', { waitMs: 900, requestId }), () => undefined);
    }
    const cancel = (requestId: string): unknown => {
      cluster.execute(one, { do: 'cancelWait', name: 'jobs', requestId });
      return cluster.execute(one, { do: 'locks' });
    };
    const holder = { fencingToken: expect.any(Number) };
    const waiter = {};
    expect(cancel('lost')).toMatchObject({ locks: [holder, waiter] });
    expect(cancel('held')).toMatchObject({ locks: [holder, waiter] });
    expect(cancel('retry')).toMatchObject({ locks: [holder] });
  });

  test('a malformed voters record does not break the leader', () => {
    const [one, two] = startCluster(1, 2);
    const { writerId } = getRaftGroup(two).context.log;
    const { bytes } = Frame.of(BUCKET, [
      sealEntry({ writerId, seq: 99, stamp: toIndexStamp(99, true), key: VOTERS_KEY, value: '[null]' }),
    ]);
    for (const link of two.replica.core.links.keys()) cluster.world.network.send(two, link, bytes);
    cluster.within(500);
    expect(set(one, 'k')).toEqual(DONE);
  });
});
