import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../tools/markdown.ts';
import { AGEING_WORKLOADS, createPlan, EVENTS, INTERFACES, LAYOUTS, POLICIES, WORKLOADS } from './plan.ts';

const script = readFileSync(join(ROOT, '.ci/run'), 'utf8');
const seeds = /cluster --cover ([\d,]+)/.exec(script)?.[1]?.split(',') ?? [];
const plans = seeds.map((seed) => createPlan(Number(seed)));

const findMissing = (all: readonly string[], planned: readonly unknown[]): string[] =>
  all.filter((name) => !planned.includes(name));

// A planned step can be impossible in its cluster. `--cover` fails for that, but only after minutes.
test('the seeds of .ci/run plan every action and fault', () => {
  const steps = plans.flatMap((plan) => plan.steps);
  const planned = steps.flatMap(({ action, fault, takeover }) => [action, fault, takeover]);
  expect(findMissing(EVENTS, planned)).toEqual([]);
});

test('the seeds of .ci/run use every workload, interface, policy and layout', () => {
  const planned = plans.flatMap(({ workloads, interfaces, buckets }) => [
    ...workloads,
    ...interfaces,
    ...buckets.flatMap(({ policy, layout }) => [policy, layout]),
  ]);
  const features = [...WORKLOADS, ...AGEING_WORKLOADS, ...INTERFACES, ...POLICIES, ...LAYOUTS];
  expect(findMissing(features, planned)).toEqual([]);
});
