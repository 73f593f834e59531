import { describe, expect, test } from '@jest/globals';
import { RumeurError } from '../../../src/index.ts';
import { BucketModel, CounterModel, RegisterModel } from './model.ts';
import { createPlan } from './plan.ts';
import { HistoryRecorder } from './recorder.ts';
import { shorten } from './shorten.ts';

describe('the reference model', () => {
  test('reports a lost write', () => {
    const model = new BucketModel();
    model.register('key').write('1', 'acknowledged');
    expect(model.findViolations(new Map())).toEqual(['key is undefined instead of 1']);
  });

  test('reports a key that no workload wrote', () => {
    expect(new BucketModel().findViolations(new Map([['key', '1']]))).toHaveLength(1);
  });

  test('allows a stale read of a deleted value only until the checkpoint', () => {
    const register = new RegisterModel();
    register.write('1', 'acknowledged');
    register.write(undefined, 'acknowledged');
    expect(register.allows('1')).toBe(false);
    expect(register.allowsStaleRead('1')).toBe(true);
    register.settle(undefined);
    expect(register.allowsStaleRead('1')).toBe(false);
  });

  test('lets an unknown write arrive late, but not a rejected one', () => {
    const register = new RegisterModel();
    register.write('1', 'unknown');
    register.write('2', 'rejected');
    register.write('3', 'acknowledged');
    expect(register.allows('1')).toBe(true);
    expect(register.allows('2')).toBe(false);
  });

  test('requires the removal of a value that every peer has', () => {
    const register = new RegisterModel();
    register.settle('1');
    register.removeObserved('acknowledged');
    expect(register.allows('1')).toBe(false);
  });

  test('bounds a counter by its unknown outcomes', () => {
    const counter = new CounterModel();
    counter.add(5, 'acknowledged');
    counter.add(-1, 'unknown');
    counter.add(1, 'rejected');
    expect(['3', '4', '5', '6'].filter((sum) => counter.allows(sum))).toEqual(['4', '5']);
  });
});

describe('the model of a deleted counter', () => {
  test.each([
    ['acknowledged', '10 to 11'],
    ['unknown', '0 to 111'],
    ['rejected', '111 to 111'],
  ] as const)('if the delete is %s, allows %s', (status, allowed) => {
    const counter = new CounterModel();
    counter.settle('100');
    counter.add(1, 'acknowledged');
    counter.removeObserved(status);
    counter.add(10, 'acknowledged');
    expect(counter.toString()).toBe(allowed);
  });

  test('is exact again after a checkpoint', () => {
    const counter = new CounterModel();
    counter.add(100, 'acknowledged');
    counter.removeObserved('unknown');
    counter.settle('100');
    counter.removeObserved('acknowledged');
    counter.add(10, 'acknowledged');
    expect(counter.toString()).toBe('10 to 10');
  });

  test.each([
    [undefined, '0 to 100'],
    ['100', '100 to 100'],
  ])('after a restore over the state %s, allows %s', (state, allowed) => {
    const counter = new CounterModel();
    counter.add(100, 'acknowledged');
    counter.settle(state);
    counter.restore();
    expect(counter.toString()).toBe(allowed);
  });
});

test('a failed call is a violation only in a healthy cluster', async () => {
  const recorder = new HistoryRecorder();
  const call = { text: 'set', features: [], mayFailWith: () => false };
  const send = () => Promise.reject(new RumeurError('NOT_LEADER', 'no leader'));
  await recorder.call(call, send);
  expect(recorder.violations).toHaveLength(0);
  recorder.isHealthy = true;
  await recorder.call(call, send);
  expect(recorder.violations).toHaveLength(1);
});

test('a seed determines its plan', () => {
  expect(createPlan(7)).toEqual(createPlan(7));
  expect(createPlan(7).steps).not.toEqual(createPlan(8).steps);
});

test('shortening keeps only the steps that a failure needs', async () => {
  const stillFails = (steps: number[]) => Promise.resolve(steps.includes(2));
  expect(await shorten([1, 2, 3, 4], stillFails)).toEqual([2, 4]);
});
