/**
 * Derives a set-up, the work and the steps from a seed. Each seed uses only a subset of the features, because
 * a frequent feature can hide the faults of another (Groce et al., "Swarm Testing", 2012).
 */
import { Choices } from './choices.ts';

export const POLICIES = ['lww', 'fww', 'siblings', 'counter', 'set', 'leader', 'record'] as const;
export const LAYOUTS = ['config', 'everywhere', 'placed', 'sharded'] as const;
export const INTERFACES = ['embedded', 'one-url', 'cluster-client', 'http'] as const;
export const WORKLOADS = [
  'values',
  'ttls',
  'tags',
  'ephemeral',
  'counters',
  'sessions',
  'locks',
  'transactions',
  'watch',
  'feed',
  'consumer',
  'connector',
] as const;
const ACTIONS = [
  'wait',
  'join',
  'restart',
  'relabel',
  'edit-config',
  'move-directory',
  'restore-directory',
  'decommission',
  'decommission-dead',
  'evict',
  'create-bucket',
  'change-bucket',
  'delete-bucket',
  'recreate-bucket',
  'compact',
  'back-up',
  'restore',
  'restore-old',
  'rebuild',
] as const;
/** The work and the actions that leave records behind. Only an ageing seed has them. */
export const AGEING_WORKLOADS = ['reconnects', 'jwt'] as const;
const AGEING_ACTIONS = ['deploy', 'replace', 'churn-tokens', 'churn-buckets'] as const;
const FAULTS = [
  'kill',
  'freeze',
  'partition',
  'client-partition',
  'stall',
  'slow-links',
  'pause-connector',
  'stop-connector',
] as const;
/** The actions and faults in which nothing crashes. Only a load seed has them. */
const LOAD_ACTIONS = ['burst-calls', 'burst-messages', 'all-sizes'] as const;
const SLOW_FAULTS = ['thin-links', 'slow-disk', 'hung-disk', 'full-disk', 'outage'] as const;
/** Only an availability seed has these faults. All but the last take 20 seconds. */
const AVAILABILITY_FAULTS = [
  'isolate-all',
  'isolate-leader',
  'kill-leader',
  'freeze-leader',
  'late-holder',
] as const;
const AVAILABILITY_ACTIONS = ['restart-leader', 'race'] as const;
/** The bucket whose leader the disk faults and the long faults hit. */
export const LEADER_BUCKET = { name: 'data-leader', policy: 'leader', layout: 'config' } as const;
/** It precedes `LEADER_BUCKET` by name, and so stores the decision of a transaction in both. */
export const ONE_VOTER_BUCKET = {
  name: 'data-alone',
  policy: 'leader',
  layout: 'config',
  voterCount: 1,
} as const;
/** The ways in which the owner of a shared peer ends. */
const TAKEOVERS = ['kill-owner', 'stop-owner'] as const;
/** Everything that a step can perform. */
export const EVENTS = [
  ...ACTIONS,
  ...AGEING_ACTIONS,
  ...LOAD_ACTIONS,
  ...AVAILABILITY_ACTIONS,
  ...FAULTS,
  ...SLOW_FAULTS,
  ...AVAILABILITY_FAULTS,
  ...TAKEOVERS,
];
/** The values of the label `rack`, by which buckets are placed. */
export const RACKS = ['a', 'b', 'c'];
export const MAX_PEERS = 7;
/** Each peer of a partial view then links to half of the others. */
const PARTIAL_VIEW_PEERS = 6;
const STEPS_PER_SEED = 6;
/** The seeds with `openShared` come at a fixed interval, so that even a short run has one. */
const SHARED_SEED_INTERVAL = 4;
/** So do the ageing seeds, of which every second one is secure. */
const AGEING_SEED_INTERVAL = 3;
/** After its ageing actions, a seed takes this many of its ordinary steps. */
const STEPS_AFTER_AGEING = 3;
/** The last of this many seeds is a load seed. It is never an ageing seed. */
const LOAD_SEED_INTERVAL = 6;
const STEPS_AFTER_LOAD = 1;
/** The first of this many seeds has a partial view, and every second of these has zones. */
const PARTIAL_VIEW_SEED_INTERVAL = 3;
/** The third of this many seeds is an availability seed. Every second of these has three secure peers. */
const AVAILABILITY_SEED_INTERVAL = 6;
const STEPS_AFTER_LONG_FAULTS = 2;
const USUAL_VOTERS = 3;

export type InterfaceName = (typeof INTERFACES)[number] | 'shared';
export type WorkloadName = (typeof WORKLOADS | typeof AGEING_WORKLOADS)[number] | 'call-order';
export type OperatorActionName = (
  typeof ACTIONS | typeof AGEING_ACTIONS | typeof LOAD_ACTIONS | typeof AVAILABILITY_ACTIONS
)[number];
export type FaultName = (typeof FAULTS | typeof SLOW_FAULTS | typeof AVAILABILITY_FAULTS)[number];
export type TakeoverName = (typeof TAKEOVERS)[number];

export interface PeerChoice {
  readonly rack: string;
  readonly isTemporary: boolean;
  readonly isEmbedded: boolean;
}

export interface PlannedBucket {
  readonly name: string;
  readonly policy: (typeof POLICIES)[number];
  readonly layout: (typeof LAYOUTS)[number];
  /** Default: the `voters` of the plan. */
  readonly voterCount?: number;
}

/** One operator action, and the fault that is active meanwhile. */
export interface PlannedStep {
  readonly number: number;
  readonly action: OperatorActionName;
  readonly fault: FaultName | undefined;
  /** Only in a plan with a shared peer. It happens in addition to the fault. */
  readonly takeover?: TakeoverName;
  /** Each step has its own seed, so that it makes the same choices in a shortened plan. */
  readonly seed: number;
}

export interface ClusterPlan {
  readonly seed: number;
  readonly isSecure: boolean;
  /** Whether the library clients use TLS. */
  readonly hasClientTls: boolean;
  readonly hasDefaultTimers: boolean;
  readonly hasDiscovery: boolean;
  /** Whether the view is smaller than the cluster. */
  readonly hasPartialView: boolean;
  /** Whether each rack is a zone. */
  readonly hasZones: boolean;
  /** Whether a config lists all peers, or only those that were added before it. */
  readonly listsAllPeers: boolean;
  /** Whether the application opens its embedded peer with `openShared`, in several processes. */
  readonly isShared: boolean;
  /** Whether the seed has the ageing actions, and a retention time that ends while it runs. */
  readonly isAgeing: boolean;
  readonly peers: readonly PeerChoice[];
  /** The number of voters of the leader buckets in the configs. */
  readonly voters: number;
  readonly buckets: readonly PlannedBucket[];
  readonly interfaces: readonly InterfaceName[];
  readonly workloads: readonly WorkloadName[];
  readonly steps: readonly PlannedStep[];
}

export function createPlan(seed: number): ClusterPlan {
  const choose = new Choices(seed);
  const interfaces = choose.subset(INTERFACES);
  const workloads = choose.subset(WORKLOADS);
  const isShared = seed % SHARED_SEED_INTERVAL === 1;
  const hasPartialView = seed % PARTIAL_VIEW_SEED_INTERVAL === 0;
  const peers = planPeers(choose, isShared || interfaces.includes('embedded'), hasPartialView);
  const permanentPeers = peers.filter((peer) => !peer.isTemporary);
  let plan: ClusterPlan = {
    seed,
    isSecure: choose.chance(0.4),
    hasDiscovery: choose.chance(0.6) || hasPartialView,
    hasPartialView,
    hasZones: hasPartialView && seed % 2 === 0,
    peers,
    voters: Math.min(USUAL_VOTERS, permanentPeers.length),
    buckets: planBuckets(choose, workloads),
    interfaces,
    workloads,
    steps: planSteps(choose, workloads.includes('connector')),
    listsAllPeers: choose.chance(0.5),
    isShared,
    isAgeing: false,
    hasClientTls: false,
    hasDefaultTimers: false,
  };
  if (seed % AGEING_SEED_INTERVAL === 1) plan = addAgeing(choose, plan);
  if (seed % AVAILABILITY_SEED_INTERVAL === 2) plan = addLongFaults(choose, plan);
  const steps = isShared ? addTakeovers(choose, plan.steps) : [...plan.steps];
  // Random steps combine backups and transactions too rarely.
  if (workloads.includes('transactions')) {
    steps.push({ number: steps.length + 1, action: 'back-up', fault: undefined, seed });
  }
  const isLoadSeed = seed % LOAD_SEED_INTERVAL === LOAD_SEED_INTERVAL - 1;
  return isLoadSeed ? addLoad(choose, { ...plan, steps }) : { ...plan, steps };
}

function addLongFaults(choose: Choices, plan: ClusterPlan): ClusterPlan {
  const isSecure = Math.floor(plan.seed / AVAILABILITY_SEED_INTERVAL) % 2 === 1;
  const racks = isSecure ? RACKS : [...RACKS, choose.one(RACKS), choose.one(RACKS)];
  const faultSteps = AVAILABILITY_FAULTS.map((fault) => ({
    action: 'wait' as const,
    fault,
    seed: choose.nextSeed(),
  }));
  const restart = { action: 'restart-leader' as const, fault: undefined, seed: choose.nextSeed() };
  const race = { action: 'race' as const, fault: undefined, seed: plan.seed };
  const steps = [...faultSteps, restart, race, ...plan.steps.slice(0, STEPS_AFTER_LONG_FAULTS)];
  const policies = ['fww', 'siblings', 'counter', 'set', 'record'] as const;
  const buckets: PlannedBucket[] = [
    ...policies.map((policy) => ({ name: `data-${policy}`, policy, layout: 'config' as const })),
    { name: 'data-sharded', policy: 'lww', layout: 'sharded' },
    ONE_VOTER_BUCKET,
    ...plan.buckets,
    LEADER_BUCKET,
  ];
  return {
    ...plan,
    isSecure,
    hasClientTls: isSecure,
    hasDefaultTimers: true,
    // An embedded peer would connect the sides of a partition, because the application reaches them all.
    peers: racks.map((rack) => ({ rack, isTemporary: false, isEmbedded: false })),
    voters: choose.one([USUAL_VOTERS, racks.length]),
    buckets,
    interfaces: ['one-url', 'cluster-client', 'http'],
    steps: steps.map((step, index) => ({ ...step, number: index + 1 })),
  };
}

function addLoad(choose: Choices, plan: ClusterPlan): ClusterPlan {
  const faults = FAULTS.filter((fault) => !fault.endsWith('connector'));
  const loadSteps = LOAD_ACTIONS.map((action) => ({
    action,
    fault: choose.chance(0.3) ? choose.one(faults) : undefined,
    seed: choose.nextSeed(),
  }));
  const slowFaults = choose.shuffle(SLOW_FAULTS);
  const slowSteps = slowFaults.map((fault) => ({ action: 'wait' as const, fault, seed: choose.nextSeed() }));
  const steps = [...choose.shuffle([...loadSteps, ...slowSteps]), ...plan.steps.slice(0, STEPS_AFTER_LOAD)];
  // Three voters leave a healthy majority beside one faulty disk.
  const hasEmbedded = plan.peers.some(({ isEmbedded }) => isEmbedded);
  const peers = RACKS.map((rack) => ({
    rack,
    isTemporary: false,
    isEmbedded: hasEmbedded && rack === RACKS.at(-1),
  }));
  return {
    ...plan,
    peers,
    voters: peers.length,
    buckets: [...plan.buckets, LEADER_BUCKET],
    workloads: [...plan.workloads, 'call-order'],
    steps: steps.map((step, index) => ({ ...step, number: index + 1 })),
  };
}

function addAgeing(choose: Choices, plan: ClusterPlan): ClusterPlan {
  const isSecure = plan.seed % 2 === 0;
  const actions = AGEING_ACTIONS.filter((action) => isSecure || action !== 'churn-tokens');
  const workloads = AGEING_WORKLOADS.filter((workload) => isSecure || workload !== 'jwt');
  const faults = FAULTS.filter((fault) => !fault.endsWith('connector'));
  const ageingSteps = choose.shuffle(actions).map((action) => ({
    action,
    fault: choose.chance(0.65) ? choose.one(faults) : undefined,
    seed: choose.nextSeed(),
  }));
  const steps = [...ageingSteps, ...plan.steps.slice(0, STEPS_AFTER_AGEING)];
  const counters = { name: 'data-counters', policy: 'counter', layout: choose.one(LAYOUTS) } as const;
  return {
    ...plan,
    isAgeing: true,
    isSecure,
    buckets: [counters, ...plan.buckets],
    workloads: [...new Set<WorkloadName>([...plan.workloads, 'ttls', ...workloads])],
    steps: steps.map((step, index) => ({ ...step, number: index + 1 })),
  };
}

function addTakeovers(choose: Choices, steps: readonly PlannedStep[]): PlannedStep[] {
  return steps.map((step) => (choose.chance(0.65) ? { ...step, takeover: choose.one(TAKEOVERS) } : step));
}

function planPeers(choose: Choices, hasEmbedded: boolean, hasPartialView: boolean): PeerChoice[] {
  // Small clusters are more likely, because they find most faults in less time.
  const usualLength = choose.one([1, 2, 2, 3, 3, 3, 4, 4, 5, 6]);
  const length = hasPartialView ? PARTIAL_VIEW_PEERS : usualLength;
  return Array.from({ length }, (_, index) => ({
    rack: choose.one(RACKS),
    isTemporary: index > 0 && choose.chance(0.15),
    isEmbedded: hasEmbedded && index === length - 1,
  }));
}

function planBuckets(choose: Choices, workloads: readonly WorkloadName[]): PlannedBucket[] {
  const policies: PlannedBucket['policy'][] = ['lww', choose.one(POLICIES), choose.one(POLICIES)];
  if (workloads.includes('counters')) policies.push('counter');
  if (workloads.includes('locks')) policies.push('leader');
  if (workloads.includes('transactions')) policies.push('leader', 'leader');
  const buckets = policies.map((policy, index) => ({
    name: `data-${index}`,
    policy,
    layout: choose.one(listLayouts(policy)),
  }));
  return [{ name: 'default', policy: 'lww', layout: 'config' }, ...buckets];
}

export function listLayouts(policy: PlannedBucket['policy']): PlannedBucket['layout'][] {
  return LAYOUTS.filter((layout) => layout !== 'sharded' || policy !== 'leader');
}

function planSteps(choose: Choices, hasConnector: boolean): PlannedStep[] {
  const actions = choose.subset(ACTIONS);
  const faults = choose.subset(FAULTS.filter((fault) => hasConnector || !fault.endsWith('connector')));
  return Array.from({ length: STEPS_PER_SEED }, (_, index) => ({
    number: index + 1,
    action: choose.one(actions),
    fault: choose.chance(0.65) ? choose.one(faults) : undefined,
    seed: choose.nextSeed(),
  }));
}

export function describeStep({ number, action, fault, takeover }: PlannedStep): string {
  const text = fault ? `step ${number}: ${action} during ${fault}` : `step ${number}: ${action}`;
  return takeover ? `${text}, with ${takeover}` : text;
}
