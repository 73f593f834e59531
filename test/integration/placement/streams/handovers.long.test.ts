/** Moves buckets of several policies between four peers while clients use them through every peer. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Database, Peer } from '../../../../src/index.ts';
import { EPHEMERAL } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { Recorder, waitForHolders, withPeers } from './fixture.ts';

const NAMES = ['a', 'b', 'c', 'd'];
const POLICIES = { values: 'lww', hits: 'counter', sets: 'set', seats: 'leader' } as const;
const BUCKETS = Object.keys(POLICIES) as (keyof typeof POLICIES)[];
const MOVES = [['a', 'b'], ['c'], ['a', 'b', 'd'], ['c', 'd'], ['a'], ['b', 'c']];
/** An election may fail a call to a leader bucket. The clients then repeat it with its idempotency key. */
const ELECTION_CODES = ['NOT_LEADER', 'OUTCOME_UNKNOWN'];

const toSelectors = (holders: readonly string[]): string[] => holders.map((name) => `name=${name}`);

class Workload {
  readonly rounds = new Map<string, number>();
  readonly errors: string[] = [];
  isRunning = true;
  #isLocked = false;

  async run(name: string, db: Database): Promise<void> {
    const values = db.bucket('values');
    for (let round = 1; this.isRunning; round++) {
      await this.#attempt('values', async () => {
        await values.set(`${name}/${round}`, round);
        await values.delete(`${name}/${round - 2}`);
        expect(await values.get(`${name}/${round}`)).toBe(round);
        expect(await values.get(`${name}/${round - 2}`)).toBeUndefined();
      });
      await this.#attempt('hits', () => db.bucket('hits').incr('n'));
      await this.#attempt('sets', () => db.bucket('sets').sadd('all', [`${name}/${round}`]));
      await this.#attempt('seats', () =>
        db.bucket('seats').incr('n', 1, { idempotencyKey: `${name}/${round}` }),
      );
      await this.#attempt('lock', () => db.locks.request('job', { bucket: 'seats' }, () => this.#holdLock()));
      this.rounds.set(name, round);
    }
  }

  async #holdLock(): Promise<void> {
    expect(this.#isLocked).toBe(false);
    this.#isLocked = true;
    await sleep(5);
    this.#isLocked = false;
  }

  async #attempt(what: string, call: () => Promise<unknown>): Promise<void> {
    try {
      await call();
    } catch (error) {
      const { code = '', message } = error as { code?: string; message: string };
      if (what === 'seats' && ELECTION_CODES.includes(code)) return this.#attempt(what, call);
      this.errors.push(`${what}: ${code} ${message}`);
    }
  }
}

test(
  'repeated handovers fail no call, lose nothing, and end no stream',
  withPeers(async (fixture) => {
    const peers: Peer[] = [];
    for (const name of NAMES) peers.push(await fixture.start(name, peers[0], { labels: { name } }));
    const [admin] = peers as [Peer];
    const settle = (holders: string[]): Promise<unknown> => {
      const waits = peers.flatMap((peer) => BUCKETS.map((bucket) => waitForHolders(peer, bucket, holders)));
      return Promise.all(waits);
    };
    for (const name of BUCKETS) {
      await admin.createBucket(name, { policy: POLICIES[name], on: toSelectors(['a']) });
    }
    await settle(['a']);
    const clients = await Promise.all(peers.map(async (peer) => (await fixture.connect(peer)).db));
    const streams = [...peers, ...clients].map(
      (db) => new Recorder(db.bucket('values').changes({ since: 'start' })),
    );
    streams.push(...peers.map((peer) => new Recorder(peer.bucket('values').watch())));
    for (const [i, peer] of peers.entries()) await peer.bucket('values').set(`peer/${i}`, 1, EPHEMERAL);
    for (const [i, db] of clients.entries()) await db.bucket('values').set(`client/${i}`, 1, EPHEMERAL);

    const workload = new Workload();
    const running = Promise.all(clients.map((db, i) => workload.run(NAMES[i] as string, db)));
    try {
      for (const holders of MOVES) {
        for (const name of BUCKETS) await admin.updateBucket(name, { on: toSelectors(holders) });
        await settle(holders);
      }
    } finally {
      workload.isRunning = false;
    }
    await running;
    expect(workload.errors).toEqual([]);

    const total = [...workload.rounds.values()].reduce((sum, rounds) => sum + rounds);
    for (const bucket of ['hits', 'seats']) {
      await eventually(
        `${bucket} has every increment`,
        async () => (await admin.bucket(bucket).get('n')) === total,
      );
    }
    const countSetMembers = async (): Promise<number> =>
      (await admin.bucket('sets').smembers('all').toArray()).length;
    await eventually('the set has every member', async () => (await countSetMembers()) === total);
    // Each round deletes the key from two rounds earlier, so the last two keys of each client remain.
    const kept = [...workload.rounds].flatMap(([name, last]) => [`${name}/${last}`, `${name}/${last - 1}`]);
    const listOwned = (owner: string): string[] => peers.map((_, i) => `${owner}/${i}`);
    for (const stream of streams) {
      await stream.waitForKeys(...kept, ...listOwned('peer'), ...listOwned('client'));
    }
    for (const db of clients) await db.close();
    const feedsOfPeers = streams.slice(0, peers.length);
    for (const stream of feedsOfPeers) {
      await stream.waitForKeys(...kept, ...listOwned('peer'));
    }
  }),
  180_000,
);
