import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import { computeDigest } from '../../../src/model/security/key-fingerprint.ts';
import { isLong } from '../../tools/long.ts';
import { SecureWorld, getKey, getTrustStore } from './secure-world.ts';
import { listSeeds } from '../../tools/seeds.ts';

const SEEDS = listSeeds(isLong ? 500 : 6);

/**
 * Partitions the cluster and performs random actions on both sides. It predicts the result with its own
 * model, which is independent of `TrustStore`.
 */
class PartitionModel {
  readonly #world: SecureWorld;
  readonly #old: readonly SimPeer[];
  readonly #all: SimPeer[];
  readonly #half: Set<SimPeer>;
  /** Maps each public key to the peer that admitted it, and each token to the peer that created it. */
  readonly #granted = new Map<string, SimPeer>();
  readonly #evictions: (readonly [by: SimPeer, target: SimPeer])[] = [];

  constructor(world: SecureWorld, members: readonly SimPeer[]) {
    this.#world = world;
    this.#old = members;
    this.#all = [...members];
    this.#half = new Set(members.filter(() => world.random.float() < 0.5));
    world.network.split(this.#half);
  }

  act(): void {
    const { random } = this.#world;
    const actor = random.pick(this.#all);
    const evictor = random.pick(this.#old);
    const target = random.pick(this.#all);
    if (!actor || !evictor || !target) return;
    if (!getTrustStore(actor).state.isTrusted(getKey(actor))) return;
    const rotateKey = (): void => {
      const wasEvicted = this.#evict(evictor, target);
      if (wasEvicted) this.#admit(evictor);
    };
    const restart = (how: 'crash' | 'wipe'): void => {
      actor[how]();
      actor.start();
    };
    const action = random.pick<() => unknown>([
      () => this.#admit(actor),
      () => this.#token(actor),
      () => this.#evict(evictor, target),
      rotateKey,
      () => restart('crash'),
      () => restart('wipe'),
    ]);
    action?.();
    this.#world.advance(random.integer(0, 400));
  }

  #admit(by: SimPeer): void {
    if (!getTrustStore(by).state.isTrusted(getKey(by))) return;
    const peer = this.#world.admit(by);
    if (this.#half.has(by)) this.#half.add(peer);
    this.#all.push(peer);
    this.#granted.set(getKey(peer), by);
  }

  #token(at: SimPeer): void {
    const subject = computeDigest(this.#world.random.id());
    this.#world.declare(at, { kind: 'token', subject, name: 't', grants: [], createdAt: 0, expiresAt: null });
    this.#granted.set(subject, at);
  }

  #evict(by: SimPeer, target: SimPeer): boolean {
    const { state } = getTrustStore(by);
    if (by === target || !state.isTrusted(getKey(target))) return false;
    this.#world.declare(by, state.buildEviction(getKey(target)));
    this.#evictions.push([by, target]);
    return true;
  }

  /**
   * Returns whether the peer is still a valid member. A peer loses its membership if it was evicted. It also
   * loses its membership if it was invited during the partition and its inviter is no longer a valid member.
   */
  #isValidMember(peer: SimPeer): boolean {
    if (this.#evictions.some(([, target]) => target === peer)) return false;
    const inviter = this.#granted.get(getKey(peer));
    return !inviter || this.#isValidMember(inviter);
  }

  /**
   * Returns whether a public key or token must be invalid after the partition heals. It must be invalid if
   * the other side of the partition evicted the peer that directly or indirectly granted it.
   */
  #isVoid(subject: string): boolean {
    const by = this.#granted.get(subject);
    if (!by) return false;
    const isAcross = (other: SimPeer): boolean => this.#half.has(other) !== this.#half.has(by);
    const evictions = this.#evictions.filter(([, target]) => target === by);
    if (evictions.some(([evictor]) => isAcross(evictor) && this.#isValidMember(evictor))) return true;
    return this.#isVoid(getKey(by));
  }

  /** Heals the partition, checks the result, and returns the remaining members. */
  heal(): SimPeer[] {
    const world = this.#world;
    world.heal();
    world.advance(30_000);
    const valid = this.#all.filter((peer) => this.#isValidMember(peer));
    const [first] = valid;
    if (!first) return [];
    const trusted = listTrusted(first);
    for (const peer of valid) expect(listTrusted(peer)).toEqual(trusted);
    const evictionRecords = this.#evictions.filter(([by]) => this.#isValidMember(by));
    for (const [, target] of evictionRecords) expect(trusted).not.toContain(getKey(target));
    expect(trusted.filter((subject) => this.#isVoid(subject))).toEqual([]);
    for (const [subject, by] of this.#granted) {
      const wasEvicted = this.#evictions.some(([, target]) => getKey(target) === subject);
      if (this.#isValidMember(by) && !wasEvicted) expect(trusted).toContain(subject);
    }
    const key = `after ${world.now}`;
    first.set(key, '1');
    world.advance(16_000);
    const readers = world.peers.filter(({ view }) => view.get(BUCKET, key).length > 0).map(getKey);
    // Every valid member received the write, and every peer that received it is trusted.
    expect(readers).toEqual(expect.arrayContaining(valid.map(getKey)));
    expect(trusted).toEqual(expect.arrayContaining(readers));
    return valid;
  }
}

/** Lists the members and tokens that the peer trusts. */
function listTrusted(peer: SimPeer): string[] {
  const { self, state } = getTrustStore(peer);
  return [self, ...state.trustedKeys.keys(), ...state.tokens.keys()].sort();
}

test.each(SEEDS)(
  'partitioned halves that admit, evict and rotate keys agree after healing, and eviction wins (seed %i)',
  (seed) => {
    const world = new SecureWorld(seed);
    const peerCount = world.random.integer(4, 6);
    for (let i = 0; i < peerCount; i++) world.admit(world.random.pick(world.peers));
    world.advance(20_000);
    let members = [...world.peers];
    for (let round = 0; round < 2; round++) {
      const partition = new PartitionModel(world, members);
      for (let acts = 0; acts < 8; acts++) partition.act();
      members = partition.heal();
    }
  },
);
