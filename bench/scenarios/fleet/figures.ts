import { formatSeries, summarize } from '../../harness/stats.ts';
import { formatBarChart } from '../../report/chart.ts';
import { formatAlignedTable } from '../../report/result-table.ts';
import type { Usage } from './process-usage.ts';

/** The title of each figure. All but the last are means per process. */
const TITLES = {
  startCpuMs: 'CPU to start, ms',
  idlePercent: 'Idle CPU, % of a core',
  idleWakeUps: 'Idle wake-ups per second',
  residentMiB: 'Resident memory, MiB',
  writeCpuMs: 'CPU per write, ms',
  links: 'Links',
  spreadMs: 'Time for a write to reach all, ms',
} as const;
type Figure = keyof typeof TITLES;

const CHARTED: readonly Figure[] = [
  'startCpuMs',
  'idlePercent',
  'idleWakeUps',
  'residentMiB',
  'writeCpuMs',
  'spreadMs',
];

/** Serf stores no data, so it lacks the figures about writes. */
export type FleetFigures = Partial<Record<Figure, number>>;

export interface FleetResult {
  readonly system: 'Rumeur' | 'Serf';
  readonly size: number;
  readonly rounds: FleetFigures[];
}

export const toIdleFigures = ({ cpuMs, wakeUps, elapsedMs }: Usage): FleetFigures => ({
  idlePercent: (100 * cpuMs) / elapsedMs,
  idleWakeUps: (1000 * wakeUps) / elapsedMs,
});

const formatName = ({ system, size }: FleetResult): string =>
  system === 'Rumeur' ? `${size} peers` : `Serf, ${size}`;

const listValues = ({ rounds }: FleetResult, figure: Figure): number[] =>
  rounds.flatMap((round) => round[figure] ?? []);

export function formatFleetTable(results: readonly FleetResult[]): string {
  const rows = Object.entries(TITLES).map(([figure, title]) => {
    const series = results.map((result) => listValues(result, figure as Figure));
    return [title, ...series.map((values) => (values.length > 0 ? formatSeries(values) : ''))];
  });
  return formatAlignedTable(['Per peer', ...results.map(formatName)], rows);
}

export function formatFleetChart(results: readonly FleetResult[]): string {
  const panels = CHARTED.map((figure) => {
    const measured = results.filter((result) => listValues(result, figure).length > 0);
    const bars = measured.map((result) => ({
      ...summarize(listValues(result, figure)),
      name: formatName(result),
      isHighlighted: result.system === 'Rumeur',
    }));
    return { title: TITLES[figure], bars };
  });
  return formatBarChart('The cost of one peer, by the size of the cluster. Shorter bars are better.', panels);
}
