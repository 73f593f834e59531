import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { toRumeurError } from '../../../../src/model/base/errors.ts';
import { eventually } from '../../../tools/eventually.ts';
import { isLong } from '../../../tools/long.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const MOVING = { bucket: 'moving' };
const FIXED = { bucket: 'fixed' };
/** A majority includes new holders, which take several seconds to join on a busy machine. */
const MAJORITY = { ...MOVING, acks: 'majority', timeoutMs: 20_000 } as const;
const HELD_LOCK = 'held lock';
const PAUSE_MS = isLong ? 5 : 200;
const TIMEOUT_MS = 120_000;
/** Peers join, a follower leaves, the leader leaves, and then all holders change twice. */
const MOVES = [['a', 'b', 'c'], ['a', 'b'], ['b'], ['a', 'c'], ['b']];

/** Repeats calls until it is stopped, and records their failures. */
class MoveLoad {
  readonly failures = new Set<string>();
  readonly #loops: Promise<void>[] = [];
  /** The latest call of each loop. */
  readonly #calls = new Map<string, Promise<unknown>>();
  isStopped = false;

  repeat(label: string, call: (round: number) => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      for (let round = 1; !this.isStopped; round++) {
        const pending = call(round);
        // The call of the held lock ends only with the load, so `waitForCalls` must skip it.
        if (!label.startsWith(HELD_LOCK)) this.#calls.set(label, pending);
        await pending;
        await sleep(PAUSE_MS);
      }
    };
    const record = (thrown: unknown): void => {
      this.failures.add(`${label}: ${toRumeurError(thrown).code} ${String(thrown)}`);
    };
    this.#loops.push(loop().catch(record));
  }

  /** Waits for the calls in flight, so that no call spends its timeout on several moves. */
  async waitForCalls(): Promise<void> {
    await Promise.allSettled(this.#calls.values());
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.#loops);
  }
}

function addLeaderLoad(load: MoveLoad, peer: Peer): void {
  const { name, locks } = peer;
  const bucket = peer.bucket('moving');
  load.repeat(`pipelined increments at ${name}`, async (round) => {
    const [first, second] = await Promise.all([bucket.incr(name), bucket.incr(name)]);
    expect(first.value).toEqual(2 * round - 1);
    expect(second.value).toEqual(2 * round);
  });
  load.repeat(`linearizable read at ${name}`, async (round) => {
    await bucket.set(`read/${name}`, round);
    expect(await bucket.get(`read/${name}`, { consistency: 'linearizable' })).toBe(round);
  });
  load.repeat(`HTTP write at ${name}`, async (round) => {
    const request = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ value: round }),
    };
    const response = await fetch(`${peer.url}/key/http-${name}?bucket=moving`, request);
    expect(await response.json()).toMatchObject({ success: true });
  });
  load.repeat(`transaction at ${name}`, async (round) => {
    const key = `transaction/${name}`;
    const previous = await peer.transaction(async (tx) => {
      const value = await tx.get<number>(key, MOVING);
      tx.set(key, round, MOVING);
      tx.set(key, round, FIXED);
      return value ?? 0;
    });
    expect(previous).toBe(round - 1);
  });
  load.repeat(`contended lock at ${name}`, () => locks.request('contended', MOVING, () => undefined));
  // One peer holds this lock during all moves, and the others wait for it.
  load.repeat(`${HELD_LOCK} at ${name}`, () =>
    locks.request('held', MOVING, async (lock) => {
      while (!load.isStopped) await sleep(20);
      lock.signal.throwIfAborted();
    }),
  );
}

function addGossipLoad(load: MoveLoad, peer: Peer): void {
  const { name } = peer;
  load.repeat(`set at ${name}`, (round) =>
    peer.set(`set/${name}`, round, { ...MAJORITY, idempotencyKey: `${name}-${round}` }),
  );
  load.repeat(`delete of an absent key at ${name}`, () => peer.delete(`absent/${name}`, MAJORITY));
  load.repeat(`ephemeral key at ${name}`, (round) =>
    peer.set(`ephemeral/${name}`, round, { ...MOVING, ephemeral: true }),
  );
  load.repeat(`bulk deletes at ${name}`, async (round) => {
    await peer.set(`cleared/${name}`, round, MOVING);
    await peer.clear({ ...MOVING, prefix: `cleared/${name}` });
    await peer.set(`tagged/${name}`, round, { ...MOVING, tags: [name] });
    await peer.invalidate({ ...MOVING, tag: name });
  });
}

/** Moves a bucket while each peer calls it, and returns the failures. The peer `outside` never holds it. */
async function moveUnderLoad(
  definition: { readonly policy: 'leader' | 'lww'; readonly shards?: number; readonly replicas?: number },
  addLoad: (load: MoveLoad, peer: Peer) => void,
): Promise<string[]> {
  const cluster = new PeerFixture(buildFastDefaults());
  const load = new MoveLoad();
  const peers: Peer[] = [];
  // A busy machine must not cause an unplanned election.
  const leader = { electionTimeoutMs: 1_500 };
  try {
    for (const name of ['a', 'b', 'c', 'outside']) {
      peers.push(
        await cluster.open(name, { peers: peers.map(({ url }) => url), labels: { site: name }, leader }),
      );
    }
    const [first] = peers as [Peer];
    await first.createBucket('fixed', { policy: 'leader', on: ['site=a'] });
    await first.createBucket('moving', { ...definition, on: ['site=a'] });
    for (const peer of peers) await waitForHolders(peer, 'moving', ['a']);
    for (const peer of peers) addLoad(load, peer);
    for (const names of MOVES) {
      await load.waitForCalls();
      await first.updateBucket('moving', { on: names.map((name) => `site=${name}`) });
      await waitForHolders(first, 'moving', names);
      if (definition.policy !== 'leader') continue;
      await eventually('the holders vote', async () => {
        const { voters } = await first.voters(MOVING);
        return voters.length === names.length;
      });
    }
  } finally {
    await load.stop();
    await cluster.close();
  }
  return [...load.failures];
}

describe('a planned move fails no call', () => {
  test.each([
    ['a leader bucket', { policy: 'leader' }, addLeaderLoad],
    ['a placed bucket', { policy: 'lww' }, addGossipLoad],
    ['a sharded bucket', { policy: 'lww', shards: 4, replicas: 3 }, addGossipLoad],
  ] as const)(
    'in %s',
    async (_name, definition, addLoad) => {
      expect(await moveUnderLoad(definition, addLoad)).toEqual([]);
    },
    TIMEOUT_MS,
  );
});
