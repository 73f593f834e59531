import { expect } from '@jest/globals';
import { counterValue } from '../../../src/model/policies/counter.js';
import { COUNTS, WriterWorld } from '../../simulation/writers/writer-world.js';
import { describeKnownIssue } from './known-issue.js';

const SETTLE_MS = 10_000;
const INCREMENT = { key: 'key', increment: 1 };

describeKnownIssue('a deleted counter after one concurrent increment by a new peer', 1, () => {
  const world = new WriterWorld(1);
  const lender = world.add([]);
  lender.set('key', 'value');
  const first = world.addTemporary([lender]);
  first.write(COUNTS, INCREMENT);
  world.advance(SETTLE_MS);
  world.stop(first);
  const second = world.addTemporary([lender]);
  world.advance(SETTLE_MS);
  second.set('key', 'value');
  world.advance(SETTLE_MS);
  expect(counterValue(lender.view.get(COUNTS, 'key'))).toBe(1);
  // The checks of the simulation would end the run at the wrong total.
  world.observer = {};
  lender.write(COUNTS, { key: 'key', value: null });
  second.write(COUNTS, INCREMENT);
  world.advance(SETTLE_MS);
  return counterValue(lender.view.get(COUNTS, 'key'));
});
