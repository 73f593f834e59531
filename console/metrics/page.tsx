import type { VNode } from 'preact';
import type { MetricsSample, RecentMetrics } from '../../src/contract/schemas/diagnostics.js';
import { useState } from 'preact/hooks';
import { ErrorMessage } from '../base/use-action.js';
import { usePoll, useWidth } from '../base/hooks.js';
import { type PageProps, updateQuery } from '../base/route.js';
import { formatDuration, formatNumber, formatList, pluralize, formatSize } from '../base/format.js';
import { type ChartFrame, LineChart, type Plot, LagLanes } from './chart.js';

/** Points that the width stands for: one, two, five or ten minutes. */
const WINDOWS = [30, 60, 150, 300];
/** For the labels on the right, pixels. */
const GUTTER = 56;

const PLOTS: Readonly<Record<string, Plot>> = {
  'Writes a second': {
    format: formatNumber,
    series: [{ label: 'made here or arrived', style: 'main', of: (point) => point.writesPerSecond }],
  },
  'Until everybody has it': {
    format: formatDuration,
    isLogarithmic: true,
    series: [
      { label: 'half of the writes', style: 'main', of: (point) => point.convergenceLatency?.p50Ms },
      { label: '99 of 100', style: 'thin', of: (point) => point.convergenceLatency?.p99Ms },
      { label: '99 of 100, to this peer', style: 'other', of: (point) => point.replicationLatency?.p99Ms },
    ],
  },
  'Copies of each write': {
    format: (redundancy) => String(redundancy),
    series: [
      { label: 'came to this peer', style: 'main', of: (point) => point.redundancy },
      { label: 'the least that will do', style: 'bound', of: () => 1 },
      { label: 'one over each link', style: 'other', of: (point) => point.links },
    ],
  },
  Memory: {
    format: formatSize,
    series: [{ label: 'of the process', style: 'main', of: (point) => point.memoryBytes }],
  },
  Disk: {
    format: formatSize,
    series: [{ label: 'of the store', style: 'main', of: (point) => point.diskBytes }],
  },
};

export function MetricsPage({ client, clusterStatus, route }: PageProps): VNode {
  const { value: history, error } = usePoll(() => client.call<RecentMetrics>('recentMetrics'), 2_000, [
    client,
  ]);
  const own = clusterStatus.peers.find(({ id }) => id === clusterStatus.self)?.name;
  if (!history) return <ErrorMessage error={error} />;
  const { convergenceLatency, points, intervalMs } = history;
  return (
    <>
      <div class="headline">
        <div>
          <h1>
            {convergenceLatency
              ? `Half of the writes were everywhere within ${formatDuration(convergenceLatency.p50Ms)}, and 99 of 100 within ${formatDuration(convergenceLatency.p99Ms)}`
              : 'No write has been timed yet'}
          </h1>
          <p>
            The last {formatDuration(Math.max(1, points.length) * intervalMs)}, as {own} saw them. Writes are
            followed to the last peer that answers, and only while somebody looks
            {convergenceLatency && `: ${pluralize(convergenceLatency.count, 'write')} so far`}.
          </p>
        </div>
      </div>
      <ErrorMessage error={error} />
      {points.length > 0 && <Charts history={history} chosenAt={Number(route.query['time'])} />}
    </>
  );
}

interface ChartsProps {
  readonly history: RecentMetrics;
  /** The end of the point that the address names. */
  readonly chosenAt: number;
}

function Charts({ history: { points, intervalMs }, chosenAt }: ChartsProps): VNode {
  const [box, whole] = useWidth();
  const [pointed, setPointed] = useState<number | undefined>(undefined);
  const [width, last] = [whole - GUTTER, points.length - 1];
  const window = WINDOWS.find((count) => count > last) ?? points.length;
  const frame: ChartFrame = { points, width, x: (index) => width * (1 - (last - index) / window) };
  const chosen = points.findIndex(({ at }) => at === chosenAt);
  const index = Math.max(0, Math.min(last, pointed ?? (chosen < 0 ? last : chosen)));
  const point = points[index] as MetricsSample;
  const when = index === last ? 'now' : `at ${new Date(point.at).toLocaleTimeString('en-GB')}`;
  const cursor = index < last && <i class="cursor" style={{ left: `${frame.x(index)}px` }} />;
  const follow = ({ clientX }: PointerEvent): void => {
    const share = (clientX - (box.current?.getBoundingClientRect().x ?? 0)) / width;
    setPointed(share < 0 ? undefined : Math.round(last - (1 - share) * window));
  };
  const rows = Object.entries(PLOTS).map(([title, plot]) => (
    <section key={title} class="measure" aria-label={title}>
      <div>
        <h2>{title}</h2>
        <Legend plot={plot} point={point} />
      </div>
      <div class="chart">
        <LineChart frame={frame} plot={plot} />
        {cursor}
      </div>
    </section>
  ));
  return (
    <>
      <div class="measure ruler">
        <p class="soft">
          The figures are those {index === last && 'of '}
          {when}
        </p>
        <div ref={box}>
          <small>{formatDuration(window * intervalMs)} ago</small>
          <input
            type="range"
            min={last - window}
            max={last}
            value={index}
            aria-label="Time"
            aria-valuetext={when}
            style={{ width: `${width + 12}px` }}
            onInput={({ currentTarget: { valueAsNumber: to } }) =>
              updateQuery({ time: to < last ? String(points[Math.max(0, to)]?.at) : undefined })
            }
          />
        </div>
      </div>
      <div onPointerMove={follow} onPointerLeave={() => setPointed(undefined)}>
        {rows.slice(0, 3)}
        <section class="measure" aria-label="Who is behind">
          <div>
            <h2>Who is behind</h2>
            <p>{formatList(listLaggingPeers(point), 3) || 'nobody'}</p>
            <small>full: lacks writes; striped: out of reach</small>
          </div>
          <div class="chart">
            <LagLanes frame={frame} />
            {cursor}
          </div>
        </section>
        {rows.slice(3)}
      </div>
    </>
  );
}

const listLaggingPeers = (point: MetricsSample): string[] => [
  ...point.unreachable.map((name) => `${name} away`),
  ...Object.entries(point.behind).map(([name, count]) => `${name} lacks ${formatNumber(count)}`),
];

const Legend = ({ plot, point }: { readonly plot: Plot; readonly point: MetricsSample }): VNode => (
  <ul class="legend">
    {plot.series.map(({ label, style, of }) => {
      const value = of(point) ?? undefined;
      return (
        <li key={label}>
          <svg width="16" height="8" aria-hidden="true">
            <path class={`series ${style}`} d="M1 4h14" />
          </svg>
          <b>{value === undefined ? '\u200b' : plot.format(value)}</b> <small>{label}</small>
        </li>
      );
    })}
  </ul>
);
