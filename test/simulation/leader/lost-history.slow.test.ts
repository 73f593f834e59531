/** A leader bucket whose voters start from copies of their disks, or whose quorum is recovered. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import type { CommandResult, LeaderCommand } from '../../../src/model/consensus/leader-command-types.ts';
import { MAX_RECOVERIES } from '../../../src/protocol/limits.ts';
import type { BucketState } from '../../../src/replica/core/bucket-state.ts';
import { FeedProgress } from '../../../src/services/watch/feed-progress.ts';
import { FeedReader } from '../../../src/services/watch/feed-reader.ts';
import { listSeeds } from '../../tools/seeds.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

type Peers = [SimPeer, SimPeer, SimPeer, SimPeer];

const LOCK = { do: 'lock', name: 'job', mode: 'exclusive', ttlMs: 60_000, waitMs: 0, waitedMs: 0 } as const;
const NO_LEADER = { code: 'NOT_LEADER' };

let cluster: LeaderCluster;
beforeEach(() => {
  cluster = new LeaderCluster(1);
});

function startCluster(voters: number, all = voters): Peers {
  const indexes = Array.from({ length: voters }, (_, index) => index);
  const peers = Array.from({ length: all }, () => cluster.add(indexes));
  waitForLeader();
  return peers as Peers;
}

function waitForLeader(): void {
  expect(cluster.within(20_000, () => cluster.leaders.length > 0)).toBe(true);
  cluster.within(1_000);
}

const toWrite = (key: string): LeaderCommand => ({
  do: 'write',
  ops: [{ key, value: '1' }],
  leaderOnlyAck: false,
});
const trySet = (peer: SimPeer, key: string): unknown => cluster.execute(peer, toWrite(key));

/** Returns the version of the write. */
function set(peer: SimPeer, key: string): string {
  const result = trySet(peer, key);
  expect(result).toMatchObject({ rows: [{ version: expect.any(String) }] });
  return (result as CommandResult).rows?.[0]?.version ?? '';
}

const setMany = (peer: SimPeer, prefix: string): string[] =>
  [1, 2, 3, 4].map((n) => set(peer, `${prefix}${n}`));
const has = (peer: SimPeer, key: string): boolean => peer.view.get(BUCKET, key).length > 0;
const getBucket = (peer: SimPeer): BucketState => getRaftGroup(peer).context.log.bucket;
const lock = (peer: SimPeer, id: string): unknown => cluster.execute(peer, { ...LOCK, id, by: id });

function backUp(...peers: SimPeer[]): void {
  cluster.within(2_000);
  for (const peer of peers) peer.backUp();
}

/** Starts the peers from their backups, with the answer "moved". */
function startCopies(...peers: SimPeer[]): void {
  for (const peer of peers) {
    peer.restore(false);
    peer.disk.isMoved = true;
  }
  for (const peer of peers) peer.start();
}

function takeCursor(peer: SimPeer, kind: 'feed' | 'consumer' = 'feed'): string {
  const progress = new FeedProgress({ bucket: BUCKET, prefix: '' }, getBucket(peer), 'now', {});
  progress.reader = kind === 'feed' ? { kind } : { kind, caughtUpAt: 0 };
  return progress.toText();
}

function resume(peer: SimPeer, cursor: string): unknown {
  const bucket = getBucket(peer);
  try {
    return new FeedReader(bucket, '', cursor).isAheadOf(bucket) ? 'waits' : 'resumes';
  } catch (error) {
    if (error instanceof RumeurError) return error.details?.['reason'];
    throw error;
  }
}

describe.each([1, 2, 3])('%i voters that all start from old copies', (count) => {
  test('issue no version twice, and expire the cursors that have seen a lost write', () => {
    const peers = startCluster(count);
    const [one] = peers;
    const versions = setMany(one, 'kept');
    backUp(...peers);
    const kept = takeCursor(one);
    const consumer = takeCursor(one, 'consumer');
    const lost: string[] = [];
    for (const round of ['first', 'second', 'third']) {
      versions.push(...setMany(one, round));
      lost.push(takeCursor(one));
      startCopies(...peers);
      waitForLeader();
    }
    versions.push(...setMany(one, 'last'));
    cluster.within(1_000);
    expect(new Set(versions).size).toBe(versions.length);
    for (const peer of peers) {
      expect(getRaftGroup(peer).leadership.voters.filter(({ state }) => state === 'up')).toHaveLength(count);
      expect(lost.map((cursor) => resume(peer, cursor))).toEqual(['rollback', 'rollback', 'rollback']);
      expect(resume(peer, kept)).toBe('resumes');
      expect(resume(peer, consumer)).toBe('rollback');
      expect(resume(peer, takeCursor(one, 'consumer'))).toBe('resumes');
    }
  });
});

describe('a quorum recovery', () => {
  test('expires a cursor that has seen a lost write, also after a later recovery', () => {
    const [one, two, three] = startCluster(3);
    backUp();
    const kept = takeCursor(three);
    three.crash();
    set(one, 'lost');
    const lost = takeCursor(one);
    for (const peer of [one, two]) peer.crash();
    three.start();
    cluster.recoverQuorum(three);
    set(three, 'new');
    const between = takeCursor(three);
    expect(resume(three, lost)).toBe('rollback');
    backUp(three);
    startCopies(three);
    waitForLeader();
    expect(resume(three, lost)).toBe('rollback');
    expect(resume(three, kept)).toBe('resumes');
    expect(resume(three, between)).toBe('resumes');
  });

  test('that is repeated on the same old disk issues no version twice', () => {
    const [one, two, three] = startCluster(3);
    backUp(three);
    for (const peer of [one, two]) peer.crash();
    const versions: string[] = [];
    for (const round of ['first', 'second']) {
      three.restore(false);
      three.start();
      cluster.recoverQuorum(three);
      versions.push(...setMany(three, round));
    }
    expect(new Set(versions).size).toBe(versions.length);
  });
});

describe('a voter that starts from a copy', () => {
  test('does not elect a leader that lacks a committed write', () => {
    const [one, two, three] = startCluster(3);
    backUp(three);
    two.crash();
    set(one, 'committed');
    one.crash();
    startCopies(three);
    two.start();
    cluster.within(5_000);
    expect(trySet(two, 'other')).toMatchObject({
      ...NO_LEADER,
      hint: expect.stringContaining('start all voters'),
    });
    one.start();
    waitForLeader();
    expect(cluster.within(20_000, () => has(two, 'committed') && has(three, 'committed'))).toBe(true);
  });

  test('votes again once the leader has added it, and no cursor expires', () => {
    const [one, two, three] = startCluster(3);
    backUp(three);
    const consumer = takeCursor(one, 'consumer');
    startCopies(three);
    cluster.within(3_000);
    one.crash();
    waitForLeader();
    set(two, 'later');
    expect(resume(two, consumer)).toBe('resumes');
  });

  test('keeps an acknowledged write that only the logs of other copies have', () => {
    const [one, two, three] = startCluster(3);
    backUp(one);
    set(one, 'acknowledged');
    for (const peer of [one, two, three]) peer.crash();
    for (const peer of [two, three]) peer.backUp();
    startCopies(one, two, three);
    waitForLeader();
    expect(has(one, 'acknowledged')).toBe(true);
  });

  test('keeps the version of its last write before a power loss, if it is the only voter', () => {
    const [one, two] = startCluster(1, 2);
    backUp();
    set(one, 'last');
    one.backUp();
    cluster.within(100, () => has(two, 'last'));
    const cursor = takeCursor(two);
    two.leave();
    startCopies(one);
    waitForLeader();
    two.start();
    expect(resume(one, cursor)).toBe('resumes');
    set(two, 'later');
  });

  test('first fetches the newer writes of a non-voter', () => {
    const [one, two] = startCluster(1, 2);
    backUp(one);
    setMany(one, 'newer');
    backUp();
    const cursor = takeCursor(two);
    startCopies(one);
    waitForLeader();
    set(two, 'later');
    expect(has(one, 'newer4')).toBe(true);
    expect(resume(one, cursor)).toBe('resumes');
  });

  test('may do so any number of times', () => {
    const [one, two] = startCluster(1, 2);
    const oldest = takeCursor(one);
    const { writerId, voters } = getRaftGroup(one).context.log.hardState.bootstrapConfig ?? {};
    const upTo = getRaftGroup(one).context.log.commitIndex;
    const recoveries = Array.from({ length: MAX_RECOVERIES }, (_, i) => ({ id: `r${i}`, upTo }));
    const bootstrapConfig = { writerId, voters, recoveries, baseIndex: 0 };
    for (const peer of [one, two]) {
      peer.leave();
      peer.start();
      const { log } = getRaftGroup(peer).context;
      Object.assign(log.hardState, { bootstrapConfig, voterId: null });
    }
    waitForLeader();
    backUp(one);
    startCopies(one);
    waitForLeader();
    set(two, 'later');
    expect(getRaftGroup(two).context.log.hardState.bootstrapConfig?.recoveries).toHaveLength(MAX_RECOVERIES);
    expect(resume(two, oldest)).toBe('rollback');
  });
});

test.each(listSeeds(3))('moves at any moment lose no acknowledged write (seed %i)', (seed) => {
  cluster = new LeaderCluster(seed);
  const { random } = cluster.world;
  const peers = startCluster(1 + (seed % 3), 4);
  const acknowledged: string[] = [];
  for (let step = 0; step < 40; step++) {
    const key = `k${step}`;
    cluster.send(random.pick(peers) as SimPeer, toWrite(key), (outcome) => {
      if (!(outcome instanceof Error)) acknowledged.push(key);
    });
    cluster.world.run(cluster.world.now + random.float() ** 3 * 600);
    const moved = peers.filter(() => random.float() < 0.2);
    for (const peer of moved) peer.backUp();
    startCopies(...moved);
  }
  cluster.within(5_000);
  waitForLeader();
  for (const peer of peers) {
    set(peer, 'last');
    expect(cluster.within(20_000, () => acknowledged.every((key) => has(peer, key)))).toBe(true);
  }
});

describe('two voters that have each started alone', () => {
  function meet(): [older: SimPeer, younger: SimPeer] {
    const older = cluster.add([0]);
    waitForLeader();
    const younger = cluster.add([1]);
    set(younger, 'own');
    younger.request({ kind: 'addPeer', url: older.url });
    cluster.within(2_000);
    return [older, younger];
  }

  test('grant no lock twice once they have met, even after a restart apart', () => {
    const [older, younger] = meet();
    const refusal = { ...NO_LEADER, hint: expect.stringContaining('bootstrapped twice') };
    expect(lock(older, 'a')).toHaveProperty('held');
    expect(lock(younger, 'b')).toMatchObject(refusal);
    older.crash();
    backUp(younger);
    startCopies(younger);
    cluster.within(2_000);
    expect(lock(younger, 'b')).toMatchObject(refusal);
    expect(has(younger, 'own')).toBe(true);
  });

  test('continue with the younger copy if the operator recovers it', () => {
    const [older, younger] = meet();
    older.crash();
    cluster.recoverQuorum(younger);
    expect(lock(younger, 'b')).toHaveProperty('held');
  });
});

describe('two groups of three voters', () => {
  let older: Peers;
  let younger: Peers;
  beforeEach(() => {
    older = startCluster(3);
    younger = [3, 4, 5].map(() => cluster.add([3, 4, 5])) as Peers;
    expect(cluster.within(20_000, () => cluster.leaders.length === 2)).toBe(true);
  });

  function link(): void {
    younger[0].request({ kind: 'addPeer', url: older[0].url });
    expect(cluster.within(5_000, () => younger[0].hasLogged('group-id-mismatch'))).toBe(true);
    cluster.within(10_000);
  }

  test('grant no lock twice once an operator has linked them', () => {
    link();
    const refusal = { ...NO_LEADER, hint: expect.stringContaining('bootstrapped twice') };
    expect(lock(older[0], 'a')).toHaveProperty('held');
    for (const peer of younger) expect(lock(peer, 'b')).toMatchObject(refusal);
  });

  test('keep the younger one working if only a stray voter of the older one is left', () => {
    older[1].crash();
    older[2].crash();
    cluster.within(5_000);
    link();
    expect(lock(younger[0], 'b')).toHaveProperty('held');
  });

  test('continue with the younger one if the operator recovers it', () => {
    link();
    for (const peer of older) peer.crash();
    cluster.recoverQuorum(younger[0]);
    expect(lock(younger[0], 'b')).toHaveProperty('held');
  });
});
