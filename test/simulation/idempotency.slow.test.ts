import { expect, test } from '@jest/globals';
import type { BucketName } from '../../src/model/base/ids.js';
import { counterValue } from '../../src/model/policies/counter.js';
import { buildPeerUrl, World } from '../../simulator/world.js';
import { IDEMPOTENCY_PLANS } from './mutants/idempotency.js';
import { runPlan } from './run-plan.js';

const VISITS = 'visits' as BucketName;

test('an idempotent write is applied once, regardless of when its peer crashes or whether it was replicated', () => {
  for (let crashAfter = 0; crashAfter <= 100; crashAfter += 4) {
    const world = new World(crashAfter, { policies: { [VISITS]: 'counter' } });
    const one = world.addPeer({ flushMs: [40, 80] });
    const other = world.addPeer({ peers: [buildPeerUrl(0)] });
    world.run(world.now + 2_000);
    const increment = (): void => one.write(VISITS, { key: 'k', increment: 1, idempotencyKey: 'an id' });
    increment();
    world.run(world.now + crashAfter);
    one.crash();
    world.run(world.now + 200);
    one.start();
    world.run(world.now + 2_000);
    increment();
    world.run(world.now + 5_000);
    const counted = [one, other].map((peer) => counterValue(peer.replica.core.view.get(VISITS, 'k')));
    expect([crashAfter, ...counted]).toEqual([crashAfter, 1, 1]);
  }
});

test.each(['lww', 'fww'] as const)(
  '%s: idempotency records last ten minutes across a restart, and expire even if a member is down',
  (policy) => {
    const plan = IDEMPOTENCY_PLANS.LATE_RETRIES(1);
    const { tally, world } = runPlan({ ...plan, setup: { ...plan.setup, policies: { a: policy } } });
    expect(tally.get('replays')).toBe(1);
    expect(tally.get('remoteReplays')).toBe(1);
    // Three keys remain: two values, and the idempotency record of the last retry, which ran as a new
    // request.
    for (const peer of world.peers) expect([...peer.view.cells('a' as BucketName, {})]).toHaveLength(3);
  },
);

test('a caller that floods both sides of a partition does not lock out another caller', () => {
  expect(runPlan(IDEMPOTENCY_PLANS.FLOOD(1)).tally.get('refusedKeys')).toBeGreaterThan(0);
});

test('a peer does not suspect a restored store when a neighbour fetched one of its writes before the flush', () => {
  const world = new World(1, { policies: { [VISITS]: 'counter' } });
  const one = world.addPeer({ flushMs: [20_000, 20_000] });
  const other = world.addPeer({ peers: [buildPeerUrl(0)] });
  one.write(VISITS, { key: 'k', increment: 1 });
  one.leave();
  one.start();
  world.run(world.now + 30_000);
  one.write(VISITS, { key: 'k', increment: 1, idempotencyKey: 'an id' });
  one.request({ kind: 'compare' });
  expect(world.run(world.now + 10_000, () => counterValue(other.view.get(VISITS, 'k')) === 2)).toBe(true);
  other.leave();
  world.run(world.now + 60_000);
  // Make the vectors differ, because peers with equal vectors would not compare their writes.
  one.write(VISITS, { key: 'k', increment: 1 });
  other.start();
  world.run(world.now + 30_000);
  expect(one.hasLogged('writer-id-changed')).toBe(false);
});

test('a peer with a full heap accepts idempotent overwrites, and with a critical heap still replays their results', () => {
  const world = new World(1, { policies: { [VISITS]: 'counter' } });
  const peer = world.addPeer({});
  const outcomes: unknown[] = [];
  world.observer = {
    handled: (_peer, _input, { writeOutcomes = [] }) =>
      void outcomes.push(...writeOutcomes.map((one) => (one instanceof Error ? one.code : 'done'))),
  };
  const increment = (idempotencyKey: string): void =>
    peer.write(VISITS, { key: 'k', increment: 1, idempotencyKey });
  increment('first');
  peer.take({ kind: 'memory', state: 'full' });
  increment('second');
  peer.take({ kind: 'memory', state: 'critical' });
  increment('first');
  increment('third');
  expect(outcomes).toEqual(['done', 'done', 'done', 'MEMORY_FULL']);
});
