import { expect, test } from '@jest/globals';
import { type LaggedCall, LaggedCalls, TICK_MS } from '../../../../src/services/lag/lagged-calls.js';

function createQueue() {
  const reads = new LaggedCalls();
  const started: string[] = [];
  const hold = (name: string, call: Partial<LaggedCall>): void => {
    const defaults = { keys: [name], isWrite: false, round: 1, maxWaitMs: 10_000 };
    void reads.hold({ ...defaults, ...call }, () => started.push(name));
  };
  return { reads, started, hold };
}

test('a catch-up starts the calls up to the first that needs a later one', () => {
  const { reads, started, hold } = createQueue();
  hold('a', {});
  hold('b', { round: 2 });
  hold('c', { round: 0, isWrite: true });
  reads.release(1);
  expect(started).toEqual(['a']);
  reads.release(2);
  expect(started).toEqual(['a', 'b', 'c']);
});

test('a call whose wait runs out does not overtake earlier ones', () => {
  const { reads, started, hold } = createQueue();
  hold('a', {});
  hold('b', { maxWaitMs: 2 * TICK_MS });
  hold('c', {});
  reads.tick();
  expect(started).toEqual([]);
  reads.tick();
  expect(started).toEqual(['a', 'b']);
});

test('only a held key or a held bulk delete blocks a call with keys', () => {
  const { reads, hold } = createQueue();
  hold('a', {});
  hold('scan', { keys: undefined });
  expect(reads.blocks(['b', 'a'])).toBe(true);
  expect(reads.blocks(['b'])).toBe(false);
  hold('clear', { keys: undefined, isWrite: true, round: 0 });
  expect(reads.blocks(['b'])).toBe(true);
  reads.release(1);
  expect(reads.blocks(['a'])).toBe(false);
});

test('a call that throws rejects, and the next one still starts', async () => {
  const { reads, started, hold } = createQueue();
  const failed = reads.hold({ keys: [], isWrite: false, round: 1, maxWaitMs: 1_000 }, () => {
    throw new Error('moved');
  });
  hold('a', {});
  reads.release(1);
  await expect(failed).rejects.toThrow('moved');
  expect(started).toEqual(['a']);
});
