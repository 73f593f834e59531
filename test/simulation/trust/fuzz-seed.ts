import assert from 'node:assert/strict';
import { Random } from '../../../src/model/base/random.ts';
import type { TrustStore } from '../../../src/model/security/trust-store.ts';
import { createClient, DAY_MS, TrustCluster } from './trust-cluster.ts';

const ROUNDS = 8;
const PEERS = 6;
const SKEW_MS = 400 * DAY_MS;

/**
 * Partitions a cluster for days at a time. Both sides admit, issue, revoke, evict and sweep. After each
 * partition, the peers also receive all records of a peer that left earlier. If that peer is evicted, a thief
 * has added a key and a token to them.
 */
class TrustFuzzer {
  readonly #random: Random;
  readonly #cluster = new TrustCluster();
  readonly #liveTokens = new Set<string>();
  /** The revoked tokens, and the keys and tokens that a thief has signed. */
  readonly #void: string[] = [];
  readonly #evicted: TrustStore[] = [];
  readonly #departed: TrustStore[] = [];

  constructor(seed: number) {
    this.#random = Random.fromNumber(seed);
  }

  /** @returns the number of evictions */
  run(): number {
    const cluster = this.#cluster;
    for (let round = 0; round < ROUNDS; round++) {
      this.#refill();
      this.#partition();
      const old = this.#random.pick(this.#departed);
      if (old) this.#bringBack(old);
      cluster.passDays(1);
      this.#check();
    }
    const expiredBy = cluster.now;
    cluster.now += 20 * DAY_MS;
    cluster.passDays(1);
    this.#check();
    const anchor = this.#pick();
    const accepts = createClient(anchor);
    for (const store of cluster.online) {
      assert.equal(store.state.hash, anchor.state.hash, 'the peers must converge');
      assert(accepts(store), 'a client must accept each running peer');
    }
    for (const store of this.#evicted) {
      assert(!accepts(store), 'a client must refuse an evicted key');
    }
    const ended = anchor.state
      .all('token')
      .filter(({ statement }) => (statement.expiresAt ?? Infinity) <= expiredBy);
    assert.equal(ended.length, 0, 'expired tokens must be reclaimed');
    return this.#evicted.length;
  }

  #bringBack(old: TrustStore): void {
    const cluster = this.#cluster;
    if (this.#evicted.includes(old)) this.#void.push(cluster.issue(old), ...cluster.admitVanishing(old, 1));
    cluster.copy(old, this.#pick());
  }

  #pick(stores = [...this.#cluster.online]): TrustStore {
    const store = this.#random.pick(stores);
    assert(store);
    return store;
  }

  /** Adds what every peer knows before the partition, and what therefore must survive it. */
  #refill(): void {
    const cluster = this.#cluster;
    const skewed = this.#pick();
    if (this.#random.float() < 0.2) cluster.skews.set(skewed, this.#random.pick([SKEW_MS, -SKEW_MS]) ?? 0);
    while (cluster.online.size < PEERS) cluster.join(this.#pick());
    for (let i = 0; i < 4; i++) this.#liveTokens.add(cluster.issue(this.#pick()));
    const issuer = this.#pick();
    for (let i = 0; i < 5; i++) cluster.issue(issuer, DAY_MS);
    cluster.sweep();
    cluster.skews.delete(skewed);
    cluster.sweep();
  }

  #partition(): void {
    const cluster = this.#cluster;
    const random = this.#random;
    const all = [...cluster.online];
    const left = this.#pick(all);
    const right = this.#pick(all.filter((store) => store !== left));
    const rest = all.filter((store) => store !== left && store !== right);
    const cut = random.integer(0, rest.length);
    const sides = new Map([
      [left, rest.slice(0, cut)],
      [right, rest.slice(cut)],
    ]);
    for (let days = random.integer(1, 6); days > 0; days--) {
      cluster.now += DAY_MS;
      for (const [actor, others] of sides) {
        this.#act(actor, this.#pick(rest));
        const group = [actor, ...others.filter(({ self }) => actor.state.isTrusted(self))];
        cluster.admitVanishing(this.#pick(group), random.integer(0, 1));
        cluster.sweep(group);
      }
    }
  }

  #act(actor: TrustStore, target: TrustStore): void {
    const cluster = this.#cluster;
    const roll = this.#random.float();
    const token = this.#random.pick([...this.#liveTokens]);
    if (roll < 0.2) {
      cluster.evict(actor, target);
      this.#evicted.push(target);
      this.#departed.push(target);
    } else if (roll < 0.3) {
      cluster.online.delete(target);
      this.#departed.push(target);
    } else if (roll < 0.6 && token !== undefined) {
      cluster.revoke(actor, token);
      this.#liveTokens.delete(token);
      this.#void.push(token);
    }
  }

  #check(): void {
    const { online } = this.#cluster;
    for (const { state } of online) {
      for (const { self } of online) assert(state.isTrusted(self), 'a running peer must stay a member');
      for (const { self } of this.#evicted) assert(!state.isTrusted(self), 'an evicted key must not return');
      for (const token of this.#liveTokens) assert(state.tokens.has(token), 'a live token must stay');
      for (const subject of this.#void) {
        assert(!state.tokens.has(subject), 'a revoked or forged token must not be valid');
        assert(!state.isTrusted(subject), 'an evicted key must not admit another');
      }
    }
  }
}

export const fuzzSeed = (seed: number): number => new TrustFuzzer(seed).run();
