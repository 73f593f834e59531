import { expect, test } from '@jest/globals';
import type { BucketName } from '../../src/model/base/ids.ts';
import { counterValue } from '../../src/model/policies/counter.ts';
import { buildPeerUrl, World } from '../../simulator/world.ts';
import { IDEMPOTENCY_PLANS } from './mutants/idempotency.ts';
import { runPlan } from './run-plan.ts';

const VISITS = 'visits' as BucketName;

test('an idempotent write is applied once, regardless of when its peer crashes or whether it was replicated', () => {
  for (let crashAfter = 0; crashAfter <= 100; crashAfter += 4) {
    const world = new World(crashAfter, { policies: { [VISITS]: 'counter' } });
    const writer = world.addPeer({ flushMs: [40, 80] });
    const neighbour = world.addPeer({ peers: [buildPeerUrl(0)] });
    world.run(world.now + 2_000);
    const increment = (): void => writer.write(VISITS, { key: 'k', increment: 1, idempotencyKey: 'an id' });
    increment();
    world.run(world.now + crashAfter);
    writer.crash();
    world.run(world.now + 200);
    writer.start();
    world.run(world.now + 2_000);
    increment();
    world.run(world.now + 5_000);
    const counted = [writer, neighbour].map((peer) => counterValue(peer.replica.core.view.get(VISITS, 'k')));
    expect({ crashAfter, counted }).toEqual({ crashAfter, counted: [1, 1] });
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
  const { tally } = runPlan(IDEMPOTENCY_PLANS.FLOOD(1));
  expect(tally.get('refusedKeys')).toBeGreaterThan(0);
});

test('a peer does not suspect a restored store when a neighbour fetched one of its writes before the flush', () => {
  const world = new World(1, { policies: { [VISITS]: 'counter' } });
  const writer = world.addPeer({ flushMs: [20_000, 20_000] });
  const neighbour = world.addPeer({ peers: [buildPeerUrl(0)] });
  writer.write(VISITS, { key: 'k', increment: 1 });
  writer.leave();
  writer.start();
  world.run(world.now + 30_000);
  writer.write(VISITS, { key: 'k', increment: 1, idempotencyKey: 'an id' });
  writer.request({ kind: 'fetchVectors', scope: 'neighbours' });
  const hasFetched = (): boolean => counterValue(neighbour.view.get(VISITS, 'k')) === 2;
  expect(world.run(world.now + 10_000, hasFetched)).toBe(true);
  neighbour.leave();
  world.run(world.now + 60_000);
  // Make the vectors differ, because peers with equal vectors would not compare their writes.
  writer.write(VISITS, { key: 'k', increment: 1 });
  neighbour.start();
  world.run(world.now + 30_000);
  expect(writer.hasLogged('writer-id-changed')).toBe(false);
});

test('a peer with a full heap accepts idempotent overwrites, and with a critical heap still replays their results', () => {
  const world = new World(1, { policies: { [VISITS]: 'counter' } });
  const peer = world.addPeer({});
  const outcomes: unknown[] = [];
  world.observer = {
    handled: (_peer, _input, { writeOutcomes = [] }) => {
      for (const outcome of writeOutcomes) outcomes.push(outcome instanceof Error ? outcome.code : 'done');
    },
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
