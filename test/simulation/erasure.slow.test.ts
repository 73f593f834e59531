/** The rules of `clear` and `invalidate`. The observer applies pending rules, as the service does. */
import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import type { SimPeerOptions } from '../../simulator/sim-peer-options.ts';
import { BUCKET, World } from '../../simulator/world.ts';
import { getCellKey } from '../../src/model/cell.ts';
import { buildSelector, type RuleFilter } from '../../src/model/erasure/erasure-rule.ts';
import {
  getFilteredKey,
  selectErased,
  toErasure,
  toErasureOp,
} from '../../src/model/erasure/prepare-erasure.ts';
import { toRuleKey, toRuleOp } from '../../src/model/erasure/rule-entry.ts';
import { excludeIdempotencyRecords } from '../../src/model/idempotency-record-keys.ts';
import { counterValue } from '../../src/model/policies/counter.ts';
import type { PolicyName } from '../../src/model/policies/policy.ts';
import { PRESENT, toSetMemberKey } from '../../src/model/policies/set.ts';
import { filterVisible, hasValue } from '../../src/model/ttl.ts';
import type { PendingRules } from '../../src/replica/core/inputs-and-effects.ts';
import { listSeeds } from '../tools/seeds.ts';

const SMALL_INDEX_BYTES = 2 ** 16;

const listCells = (peer: SimPeer) => [...peer.view.cells(BUCKET, excludeIdempotencyRecords({}))];
const listKeys = (peer: SimPeer): string[] =>
  listCells(peer)
    .filter((cell) => filterVisible(cell, () => 0).length > 0)
    .map(getCellKey);

function applyRules(peer: SimPeer, batch: PendingRules): void {
  if (!peer.running) return;
  const { policy } = peer.bucket;
  const cells = listCells(peer);
  for (const rule of batch.rules) {
    const selects = buildSelector({ ...rule.filter, tag: undefined });
    const erased = cells
      .filter((cell) => selectErased(policy, cell, toErasure(rule)).length > 0)
      .map(getCellKey);
    const keys = erased.filter((key) => selects(getFilteredKey(policy, key), []));
    if (keys.length > 0) peer.write(BUCKET, ...keys.map((key) => toErasureOp(key, toErasure(rule))));
  }
  peer.take({ kind: 'rulesApplied', ...batch });
}

function start(count: number, policy: PolicyName = 'lww', options: Partial<SimPeerOptions> = {}, seed = 1) {
  const world = new World(seed, { policies: { [BUCKET]: policy } });
  const office = world.addPeer(options);
  const shops = Array.from({ length: count - 1 }, () => world.addPeer({ ...options, peers: [office.url] }));
  /** These peers apply no rule, as those of 0.1.0 do. */
  const passive = new Set<SimPeer>();
  world.observer.handled = (peer, _input, { deliveries = [] }) => {
    for (const delivery of deliveries) {
      if ('rules' in delivery && !passive.has(peer)) world.after(1, () => applyRules(peer, delivery));
    }
  };
  const wait = (ms: number, done?: () => boolean): boolean => world.run(world.now + ms, done);
  const erase = (peer: SimPeer, ...filters: RuleFilter[]): void => {
    const before = Math.floor(world.time);
    peer.write(
      BUCKET,
      ...filters.map((filter) => toRuleOp(world.random.id(), { rules: [{ filter, before }] })),
    );
  };
  const eraseMany = (count: number, toTag = (i: number) => `tag:${i}`): void => {
    for (let i = 0; i < count; i += 100) {
      erase(office, ...Array.from({ length: 100 }, (_, j) => ({ tag: toTag(i + j) })));
      wait(100);
    }
  };
  const settle = (): boolean => {
    world.heal();
    return wait(
      300_000,
      () => world.isConverged && world.peers.every(({ bucket }) => bucket.rules.size === 0),
    );
  };
  wait(10_000);
  return { world, office, shop: shops[0] as SimPeer, passive, wait, erase, eraseMany, settle };
}

test('a rule waits for a member, and leaves the store and the memory afterwards', () => {
  const { office, shop, wait, erase, settle } = start(2);
  shop.leave();
  erase(office, { tag: 'zoe' });
  wait(3_600_000);
  expect(office.bucket.rules.size).toBe(1);
  expect(settle()).toBe(true);
  expect([...office.view.cells(BUCKET, {})]).toEqual([]);
  wait(700_000);
  expect(office.bucket.rules.isEmpty).toBe(true);
});

test('the eviction of a member ends the wait', () => {
  const { office, shop, wait, erase } = start(2);
  const target = shop.replica.peerId;
  shop.leave();
  erase(office, { tag: 'zoe' });
  wait(1_000);
  office.request({ kind: 'evict', target });
  expect(wait(30_000, () => office.bucket.rules.size === 0)).toBe(true);
});

test('thousands of rules take few entries and a fixed index, and the oldest still applies after a restart', () => {
  const { world, office, shop, passive, wait, erase, eraseMany } = start(3, 'lww', {
    settings: { ruleIndexBytes: SMALL_INDEX_BYTES },
  });
  const neighbour = world.peers[2] as SimPeer;
  for (const peer of [office, neighbour]) world.network.partition(peer, shop);
  shop.write(
    BUCKET,
    { key: 'erased', value: '1', tags: ['zoe'] },
    { key: 'kept', value: '1', tags: ['max'] },
  );
  wait(10);
  erase(office, { tag: 'zoe' });
  eraseMany(4_000);
  for (const { bucket } of [office, neighbour]) {
    expect(bucket.rules.size).toBeLessThan(300);
    expect(bucket.rules.index.bytes).toBeLessThanOrEqual(SMALL_INDEX_BYTES);
  }
  neighbour.leave();
  office.crash({ kept: 1 });
  office.start();
  wait(30_000);
  passive.add(shop);
  world.network.heal();
  expect(wait(60_000, () => listKeys(office).includes('kept'))).toBe(true);
  expect(wait(10_000, () => listKeys(shop).join() === 'kept')).toBe(true);
});

test('repeated rules take no further room while a member is down', () => {
  const { office, shop, eraseMany } = start(2);
  shop.leave();
  eraseMany(3_000, (i) => `tag:${i % 3}`);
  const { rules } = office.bucket;
  expect(rules.size).toBeLessThan(300);
  expect([...rules.index.values()]).toHaveLength(3);
});

test('a busy cache does not carry an old rule from page to page', () => {
  const { world, office, wait, erase } = start(2);
  erase(office, { tag: 'zoe' });
  for (let second = 0; second < 30; second++) {
    erase(office, ...Array.from({ length: 130 }, () => ({ tag: 'hot' })));
    wait(1_000);
  }
  for (const { view } of world.peers) {
    const values = [...view.cells(BUCKET, {})].map(([entry]) => entry?.value);
    expect(values.join()).toContain('hot');
    expect(values.join()).not.toContain('zoe');
  }
});

test('a peer in memory drops its oldest rules at its limit, and logs that', () => {
  const { office, eraseMany, wait } = start(1, 'lww', {
    durable: false,
    settings: { ruleIndexBytes: SMALL_INDEX_BYTES },
  });
  eraseMany(4_000);
  wait(60_000);
  expect(office.hasLogged('invalidations-overflow')).toBe(true);
  expect(office.bucket.rules.storedBytes).toBeLessThan(SMALL_INDEX_BYTES);
});

test('a rule in the format of protocol 18 lasts too', () => {
  const { world, office, shop, passive, wait } = start(2);
  passive.add(shop);
  world.network.partition(office, shop);
  shop.set('zoe/address', 'early');
  wait(10);
  const value = JSON.stringify({ caller: 'c', filter: { prefix: 'zoe/' } });
  office.write(BUCKET, { key: toRuleKey('old'), value, expiresAt: Math.floor(world.time) + 60_000 });
  wait(10);
  shop.set('zoe/phone', 'later');
  wait(600_000);
  world.heal();
  expect(wait(60_000, () => world.isConverged)).toBe(true);
  expect(listKeys(shop)).toEqual(['zoe/phone']);
});

const POLICIES = ['lww', 'siblings', 'set', 'counter'] as const;

test.each(POLICIES)('in a bucket of %s, exactly the writes after the last erasure stay', (policy) => {
  for (const seed of listSeeds(6)) {
    const { world, wait, erase, settle } = start(3, policy, {}, seed);
    const { random, peers, network } = world;
    const pick = <T>(items: readonly T[]): T => items[random.uint32() % items.length] as T;
    /** The writes since the last erasure of each customer. Each has its own key, or its own bit of a counter. */
    const expected = new Map<string, number[]>([
      ['a', []],
      ['b', []],
    ]);
    const isolate = (alone: SimPeer): void => {
      network.heal();
      wait(pick([1, 300, 20_000]));
      for (const peer of peers.filter((other) => other !== alone)) network.partition(peer, alone);
      // A counter notes its earlier totals only once its peer knows of the partition.
      wait(60_000);
    };
    for (let step = 0; step < 20; step++) {
      const customer = pick(['a', 'b']);
      const peer = pick(peers);
      if (step % 7 === 0) isolate(pick(peers));
      if (random.float() < 0.25) {
        erase(peer, { prefix: customer });
        expected.set(customer, []);
      } else {
        const key = policy === 'set' ? toSetMemberKey(customer, String(step)) : `${customer}/${step}`;
        peer.write(
          BUCKET,
          policy === 'counter' ? { key: customer, increment: 2 ** step } : { key, value: PRESENT },
        );
        expected.get(customer)?.push(step);
      }
      wait(pick([50, 2_000, 90_000]));
    }
    expect({ seed, hasSettled: settle() }).toEqual({ seed, hasSettled: true });
    wait(60_000);
    for (const [customer, steps] of expected) {
      const readSteps = (peer: SimPeer): number[] => {
        const cell = peer.view.get(BUCKET, customer);
        const sum = counterValue(cell.filter(hasValue), cell);
        const bits = Array.from({ length: 20 }, (_, i) => i);
        if (policy === 'counter') return bits.filter((i) => sum & (2 ** i));
        const keys = listKeys(peer).filter((key) => key.startsWith(customer));
        return keys.map((key) => Number(key.slice(2))).sort((x, y) => x - y);
      };
      expect({ seed, steps: peers.map(readSteps) }).toEqual({ seed, steps: peers.map(() => steps) });
    }
  }
});
