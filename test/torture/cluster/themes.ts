/** Short plans that together perform every action and fault. */
import { Choices } from './choices.ts';
import {
  type ClusterPlan,
  createPlan,
  type FaultName,
  type OperatorActionName,
  type TakeoverName,
  type WorkloadName,
} from './plan.ts';

interface Theme {
  /** Selects the peers, buckets, interfaces and workloads. */
  readonly seed: number;
  readonly addedWorkloads?: readonly WorkloadName[];
  readonly steps: readonly (readonly [OperatorActionName, FaultName?, TakeoverName?])[];
}

/** The seeds are fixed, so that a change does not fail for an older fault that a new seed happens to find. */
const THEMES = {
  partitions: {
    seed: 1856,
    addedWorkloads: ['ephemeral'],
    steps: [['wait', 'isolate-all'], ['wait', 'isolate-leader'], ['wait', 'late-holder'], ['restore']],
  },
  leaders: {
    seed: 200,
    steps: [['wait', 'kill-leader'], ['wait', 'freeze-leader'], ['restart-leader'], ['race']],
  },
  load: {
    seed: 2615,
    steps: [
      ['burst-calls'],
      ['burst-messages'],
      ['all-sizes', 'slow-disk'],
      ['wait', 'thin-links'],
      ['wait', 'hung-disk'],
      ['wait', 'full-disk'],
      ['wait', 'outage'],
    ],
  },
  ageing: {
    seed: 7078,
    steps: [
      ['churn-tokens', 'kill'],
      ['churn-buckets', 'client-partition'],
      ['deploy', 'slow-links'],
      ['replace'],
    ],
  },
  shared: {
    seed: 209,
    steps: [
      ['create-bucket', 'stall', 'kill-owner'],
      ['change-bucket', 'partition', 'stop-owner'],
      ['recreate-bucket', 'freeze'],
      ['delete-bucket'],
      ['restart'],
      ['edit-config'],
      ['compact'],
      ['back-up'],
      ['restore-old'],
      ['rebuild'],
    ],
  },
  zones: {
    seed: 1239588,
    steps: [
      ['decommission-dead', 'pause-connector'],
      ['evict', 'stop-connector'],
      ['decommission'],
      ['join'],
      ['restore-directory'],
      ['relabel'],
      ['move-directory'],
    ],
  },
} satisfies Record<string, Theme>;

export type ThemeName = keyof typeof THEMES;
export const THEME_NAMES = Object.keys(THEMES) as ThemeName[];

export function createThemePlan(name: ThemeName): ClusterPlan {
  const { seed, addedWorkloads = [], steps }: Theme = THEMES[name];
  const plan = createPlan(seed);
  const choose = new Choices(seed);
  return {
    ...plan,
    workloads: [...plan.workloads, ...addedWorkloads],
    steps: steps.map(([action, fault, takeover], index) => ({
      number: index + 1,
      action,
      fault,
      ...(takeover && { takeover }),
      seed: choose.nextSeed(),
    })),
  };
}
