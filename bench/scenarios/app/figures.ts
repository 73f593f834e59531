/** What the application benchmark measures: each metric, of each setup, under each workload. */
import { type ComparedFigure, toRow } from '../../report/figures.ts';
import type { Variant } from '../../systems/bench-peer.ts';
import type { AppOptions } from './create-app.ts';

/** A way to run the application on Rumeur. */
export interface AppSetup {
  readonly name: string;
  readonly kind: 'embedded' | 'client' | 'shared';
  readonly hasCache: boolean;
}

export interface AppWorkload extends AppOptions {
  readonly scenario: string;
  readonly label: string;
  readonly users: number;
  readonly setups: readonly AppSetup[];
}

export const METRICS = ['requests/s', 'p99 ms', 'lone request, p50 ms'] as const;
const WRONG_VISITS = 'wrong visits, %';
export type AppMetric = (typeof METRICS)[number] | typeof WRONG_VISITS;

export const listMetrics = ({ isShop }: AppWorkload): readonly AppMetric[] =>
  isShop ? [...METRICS, WRONG_VISITS] : METRICS;

/** The length of each phase, as a multiple of `durationMs`. The warm-up repeats its window. */
export const PHASES = { window: 2, busy: 4, lone: 2 };
export const BUSY_CALLERS = 32;

export const EMBEDDED: AppSetup = { name: 'embedded peers', kind: 'embedded', hasCache: false };
export const CLIENT: AppSetup = { name: 'cluster client', kind: 'client', hasCache: true };
export const SHARED: AppSetup = { name: 'openShared', kind: 'shared', hasCache: true };

const removeCache = ({ name, kind }: AppSetup): AppSetup => ({
  name: `${name} without a cache`,
  kind,
  hasCache: false,
});

export const DEFAULT_WORKLOAD: AppWorkload = {
  scenario: 'app',
  label: '640 users',
  users: 640,
  setups: [EMBEDDED, CLIENT, SHARED],
};
const SHOP_WORKLOAD: AppWorkload = {
  ...DEFAULT_WORKLOAD,
  scenario: 'shop',
  label: 'shop',
  users: BUSY_CALLERS,
  isShop: true,
};
export const WORKLOADS: readonly AppWorkload[] = [
  DEFAULT_WORKLOAD,
  SHOP_WORKLOAD,
  { ...DEFAULT_WORKLOAD, scenario: 'app-users', label: '20,000 users', users: 20_000 },
  {
    ...DEFAULT_WORKLOAD,
    scenario: 'app-writes',
    label: 'a write per read',
    rewritesPages: true,
    setups: [EMBEDDED, CLIENT, removeCache(CLIENT), SHARED, removeCache(SHARED)],
  },
];

/** Returns the Redis setups that have as many copies as this setup. The first is plain Redis. */
export const listRivals = ({ kind }: AppSetup) =>
  kind === 'shared' ? (['redis-everysec'] as const) : (['redis', 'redis-tuned'] as const);

export const formatFigureName = ({ name }: AppSetup, metric: string): string => `${name}: ${metric}`;

export function defineFigure(
  { scenario, label, isShop }: AppWorkload,
  setup: AppSetup,
  metric: AppMetric,
): ComparedFigure {
  const figure = formatFigureName(setup, metric);
  const against: Variant[] = [...listRivals(setup)];
  if (isShop && setup.kind === 'embedded') against.push('bare');
  // A wrong visit fails a run of Rumeur, and the shop cannot work without a database.
  if (metric !== WRONG_VISITS) against.push('before', 'none');
  return {
    scenario,
    figure,
    label: `${label}, ${figure}`,
    better: metric === 'requests/s' ? 'more' : 'less',
    against,
  };
}

export const APP_FIGURES = WORKLOADS.flatMap((workload) =>
  listMetrics(workload).flatMap((metric) =>
    workload.setups.map((setup) => defineFigure(workload, setup, metric)),
  ),
);

export const APP_ROWS = APP_FIGURES.flatMap((figure) =>
  figure.against.map((against) => toRow(figure, against)),
);
