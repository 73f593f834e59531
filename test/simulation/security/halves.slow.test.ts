import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { BUCKET } from '../../../simulator/world.js';
import { computeDigest } from '../../../src/model/security/keys.js';
import { isLong } from '../../tools/long.js';
import { SecureWorld, keyOf, registerAt } from './secure-world.js';

const FIRST = Number(process.env['RUMEUR_SEED'] ?? 1);
const SEEDS = Number(process.env['RUMEUR_SEEDS'] ?? (isLong ? 500 : 6));

/** One cut, what was done on both sides of it, and what must follow from that, worked out without any register. */
class Cut {
  readonly #world: SecureWorld;
  readonly #old: readonly SimPeer[];
  readonly #all: SimPeer[];
  readonly #half: Set<SimPeer>;
  /** Who has admitted a key, or made a token. */
  readonly #granted = new Map<string, SimPeer>();
  readonly #evictions: (readonly [by: SimPeer, whom: SimPeer])[] = [];

  constructor(world: SecureWorld, members: readonly SimPeer[]) {
    this.#world = world;
    this.#old = members;
    this.#all = [...members];
    this.#half = new Set(members.filter(() => world.random.float() < 0.5));
    world.network.split(this.#half);
  }

  act(): void {
    const { random } = this.#world;
    const [at, old, other] = [this.#all, this.#old, this.#all].map((peers) => random.pick(peers));
    if (!at || !old || !other || !registerAt(at).state.isMember(keyOf(at))) return;
    const restart = (end: () => void) => () => {
      end();
      at.start();
    };
    random.pick<() => unknown>([
      () => this.#admit(at),
      () => this.#token(at),
      () => this.#evict(old, other),
      // A key is renewed.
      () => this.#evict(old, other) && this.#admit(old),
      restart(() => at.crash()),
      restart(() => at.wipe()),
    ])?.();
    this.#world.pass(random.integer(0, 400));
  }

  #admit(by: SimPeer): void {
    if (!registerAt(by).state.isMember(keyOf(by))) return;
    const peer = this.#world.admit(by);
    if (this.#half.has(by)) this.#half.add(peer);
    this.#all.push(peer);
    this.#granted.set(keyOf(peer), by);
  }

  #token(at: SimPeer): void {
    const subject = computeDigest(this.#world.random.id());
    this.#world.declare(at, { kind: 'token', subject, name: 't', grants: [], createdAt: 0, expiresAt: null });
    this.#granted.set(subject, at);
  }

  #evict(by: SimPeer, whom: SimPeer): boolean {
    const { state } = registerAt(by);
    if (by === whom || !state.isMember(keyOf(whom))) return false;
    this.#world.declare(by, state.buildEviction(keyOf(whom)));
    this.#evictions.push([by, whom]);
    return true;
  }

  /** Nobody has evicted it, nor anybody through whom it came in during the cut. */
  #isSound(peer: SimPeer): boolean {
    const inviter = this.#granted.get(keyOf(peer));
    return this.#evictions.every(([, whom]) => whom !== peer) && (!inviter || this.#isSound(inviter));
  }

  /** Granted by whom the other half has evicted, or by whom that one has let in. */
  #isVoid(subject: string): boolean {
    const by = this.#granted.get(subject);
    if (!by) return false;
    const isAcross = (other: SimPeer): boolean => this.#half.has(other) !== this.#half.has(by);
    return (
      this.#evictions.some(([other, whom]) => whom === by && isAcross(other) && this.#isSound(other)) ||
      this.#isVoid(keyOf(by))
    );
  }

  /** @returns who goes on */
  heal(): SimPeer[] {
    const world = this.#world;
    world.heal();
    world.pass(30_000);
    const sound = this.#all.filter((peer) => this.#isSound(peer));
    const [first] = sound;
    if (!first) return [];
    const inside = insideFor(first);
    for (const peer of sound) expect(insideFor(peer)).toEqual(inside);
    const evicted = this.#evictions.flatMap(([by, whom]) => (this.#isSound(by) ? keyOf(whom) : []));
    expect(inside.filter((subject) => evicted.includes(subject) || this.#isVoid(subject))).toEqual([]);
    for (const [subject, by] of this.#granted)
      if (this.#isSound(by) && !this.#evictions.some(([, whom]) => keyOf(whom) === subject))
        expect(inside).toContain(subject);
    const key = `after ${world.now}`;
    first.set(key, '1');
    world.pass(16_000);
    const readers = world.peers.filter(({ view }) => view.get(BUCKET, key).length > 0).map(keyOf);
    expect(readers).toEqual(expect.arrayContaining(sound.map(keyOf)));
    expect(inside).toEqual(expect.arrayContaining(readers));
    return sound;
  }
}

/** Members and tokens. */
function insideFor(peer: SimPeer): string[] {
  const { self, state } = registerAt(peer);
  return [self, ...state.members.keys(), ...state.tokens.keys()].sort();
}

test.each(Array.from({ length: SEEDS }, (_, i) => FIRST + i))(
  'halves that admit, evict and renew at once agree after healing, and eviction wins: seed %i',
  (seed) => {
    const world = new SecureWorld(seed);
    for (let left = world.random.integer(4, 6); left > 0; left--) world.admit(world.random.pick(world.peers));
    world.pass(20_000);
    let members = [...world.peers];
    for (let round = 0; round < 2; round++) {
      const cut = new Cut(world, members);
      for (let acts = 0; acts < 8; acts++) cut.act();
      members = cut.heal();
    }
    expect(world.peers.filter((peer) => peer.hasLogged('component-error'))).toHaveLength(0);
  },
);
