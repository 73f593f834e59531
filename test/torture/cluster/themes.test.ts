import { expect, test } from '@jest/globals';
import { AGEING_WORKLOADS, EVENTS, INTERFACES, LAYOUTS, POLICIES, WORKLOADS } from './plan.ts';
import { createThemePlan, THEME_NAMES } from './themes.ts';

const plans = THEME_NAMES.map(createThemePlan);

const findMissing = (all: readonly string[], planned: readonly unknown[]): string[] =>
  all.filter((name) => !planned.includes(name));

// A planned step can be impossible in its cluster. `--cover` fails for that, but only after minutes.
test('the themes plan every action and fault', () => {
  const steps = plans.flatMap((plan) => plan.steps);
  const planned = steps.flatMap(({ action, fault, takeover }) => [action, fault, takeover]);
  expect(findMissing(EVENTS, planned)).toEqual([]);
});

test('the themes use every workload, interface, policy and layout', () => {
  const planned = plans.flatMap(({ workloads, interfaces, buckets }) => [
    ...workloads,
    ...interfaces,
    ...buckets.flatMap(({ policy, layout }) => [policy, layout]),
  ]);
  const features = [...WORKLOADS, ...AGEING_WORKLOADS, ...INTERFACES, ...POLICIES, ...LAYOUTS];
  expect(findMissing(features, planned)).toEqual([]);
});
