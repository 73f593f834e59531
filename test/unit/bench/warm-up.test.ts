import { expect, test } from '@jest/globals';
import { warmUp } from '../../../bench/harness/warm-up.ts';

async function run(getRate: (index: number) => number): Promise<{ cold: number; windows: number }> {
  let windows = 0;
  const cold = await warmUp((index) => {
    windows++;
    return Promise.resolve(getRate(index));
  });
  return { cold, windows };
}

test('continues through a dip, and stops after three windows without progress', async () => {
  const rates = [100, 200, 190, 195, 300, 301, 280, 305, 900];
  expect(await run((index) => rates[index] ?? NaN)).toEqual({ cold: 100, windows: 8 });
});

test('ends even if the rate keeps rising', async () => {
  expect(await run((index) => 2 ** index)).toEqual({ cold: 1, windows: 20 });
});
