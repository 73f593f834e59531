import type { VNode } from 'preact';
import type { MetricsSample, RecentMetrics } from '../../src/contract/schemas/diagnostics.ts';
import { useState } from 'preact/hooks';
import { ErrorMessage } from '../base/use-action.tsx';
import { usePoll, useWidth } from '../base/hooks.ts';
import { type PageProps, updateQuery } from '../base/route.ts';
import { formatDuration, formatNumber, formatList, pluralize } from '../../src/reporting/format.ts';
import { type ChartFrame, LineChart, type ChartSpec, LagLanes } from './chart.tsx';
import { MINUTE_MS } from '../../src/model/base/time-units.ts';
import { CHART_GROUPS } from './chart-groups.ts';
import { formatTime } from '../base/format-time.ts';
import { listSpeedProblems } from '../../src/reporting/health/speed-checks.ts';
import { StatusIcon } from '../base/status-icon.tsx';

/** The possible time spans of a chart, in samples. They correspond to one, two, five and ten minutes. */
const WINDOWS = [30, 60, 150, 300];
/** Space for the labels on the right, in pixels. */
const GUTTER = 56;
/** The slider is wider than the charts by its thumb, in pixels. */
const THUMB_WIDTH = 12;
/** A peer takes one sample in this time. */
const POLL_INTERVAL_MS = 2_000;
const MAX_LISTED_PROBLEMS = 4;
const MAX_LISTED_LAGGING = 3;
/** Keeps the height of a legend entry that has no value. */
const ZERO_WIDTH_SPACE = '\u200b';

export function MetricsPage({ client, clusterStatus, route }: PageProps): VNode {
  const { value: history, error } = usePoll(() => client.call('recentMetrics', []), POLL_INTERVAL_MS, [
    client,
  ]);
  const own = clusterStatus.peers.find(({ id }) => id === clusterStatus.self)?.name;
  if (!history) return <ErrorMessage error={error} />;
  const { convergenceLatency, points, intervalMs } = history;
  const spanMs = points.length > 0 ? measureAgeMs(history, -1) : intervalMs;
  return (
    <>
      <div class="headline">
        <div>
          <h1>
            {convergenceLatency
              ? `Writes reached the responding peers in ${formatDuration(convergenceLatency.p50Ms)} (p50) and ${formatDuration(convergenceLatency.p99Ms)} (p99)`
              : `Metrics of ${own}`}
          </h1>
          <p>
            The last {formatDuration(spanMs)}, as seen by {own}. Writes are timed only while a console or
            another client polls the cluster status
            {convergenceLatency && `: ${pluralize(convergenceLatency.count, 'write')} in this period`}.
          </p>
          <SpeedProblems clusterStatus={clusterStatus} />
        </div>
      </div>
      <ErrorMessage error={error} />
      {points.length > 0 && <Charts history={history} chosenAt={Number(route.query['time'])} />}
    </>
  );
}

/** Covers all peers, although the charts show only one. */
function SpeedProblems({ clusterStatus }: Pick<PageProps, 'clusterStatus'>): VNode {
  const problems = listSpeedProblems(clusterStatus);
  const omitted = problems.length - MAX_LISTED_PROBLEMS;
  return (
    <ul class="speed-problems" aria-label="Causes of slow calls">
      {problems.slice(0, MAX_LISTED_PROBLEMS).map(({ sentence, detail }, i) => (
        <li key={i}>
          <StatusIcon state="behind" size={14} /> <b>{sentence}.</b> {detail}
        </li>
      ))}
      {omitted > 0 && <li>Run doctor to list {omitted} more.</li>}
    </ul>
  );
}

interface ChartsProps {
  readonly history: RecentMetrics;
  /** The end time of the sample selected in the URL. */
  readonly chosenAt: number;
}

function Charts({ history, chosenAt }: ChartsProps): VNode {
  const { points } = history;
  const [box, boxWidth] = useWidth();
  const [hovered, setHovered] = useState<number | undefined>(undefined);
  const width = boxWidth - GUTTER;
  const last = points.length - 1;
  const windowSize = WINDOWS.find((size) => size >= points.length) ?? points.length;
  // The latest sample is at the right edge. The left edge is before the first sample.
  const leftIndex = last - windowSize;
  const sampleWidth = width / windowSize;
  const frame: ChartFrame = { points, width, x: (index) => (index - leftIndex) * sampleWidth };
  const ages = [leftIndex, leftIndex + windowSize / 2].map((position) => measureAgeMs(history, position));
  const indexInUrl = points.findIndex(({ at }) => at === chosenAt);
  const selected = indexInUrl === -1 ? last : indexInUrl;
  // The pointer can be beyond either end of the samples.
  const index = hovered === undefined ? selected : Math.max(0, Math.min(last, hovered));
  const point = points[index] as MetricsSample;
  const when = index === last ? 'now' : `at ${formatTime(point.at)}`;
  const cursor = index < last && <i class="cursor" style={{ left: `${frame.x(index)}px` }} />;
  const follow = ({ clientX }: PointerEvent): void => {
    const left = box.current?.getBoundingClientRect().x ?? 0;
    const pointerX = clientX - left;
    const nearestIndex = leftIndex + Math.round(pointerX / sampleWidth);
    setHovered(pointerX < 0 ? undefined : nearestIndex);
  };
  const select = (to: number): void => {
    const sample = points[Math.max(0, to)];
    updateQuery({ time: to < last ? String(sample?.at) : undefined });
  };
  return (
    <>
      <div class="metric ruler">
        <p class="soft">Values {when}</p>
        <div ref={box}>
          <input
            type="range"
            min={leftIndex}
            max={last}
            value={index}
            aria-label="Time"
            aria-valuetext={when}
            style={{ width: `${width + THUMB_WIDTH}px` }}
            onInput={({ currentTarget }) => select(currentTarget.valueAsNumber)}
          />
        </div>
      </div>
      <div onPointerMove={follow} onPointerLeave={() => setHovered(undefined)}>
        {Object.keys(CHART_GROUPS).map((title) => (
          <ChartGroup key={title} {...{ title, frame, point, cursor, ages }} />
        ))}
      </div>
    </>
  );
}

/** Returns the age of a position on the time axis. Samples are further apart while a peer is suspended. */
function measureAgeMs({ points, intervalMs }: RecentMetrics, index: number): number {
  const nearest = Math.max(0, index);
  const sample = points[nearest] as MetricsSample;
  const latest = points.at(-1) as MetricsSample;
  return Math.max(0, latest.at - sample.at) + (nearest - index) * intervalMs;
}

/** The middle of five minutes must not be rounded to three. */
function formatAge(ms: number): string {
  const minutes = ms / MINUTE_MS;
  return minutes < 1 || minutes > 10 ? formatDuration(ms) : `${formatNumber(minutes)} min`;
}

interface GroupProps {
  readonly title: string;
  readonly frame: ChartFrame;
  readonly point: MetricsSample;
  readonly cursor: VNode | false;
  /** The ages of the left edge and of the middle, in milliseconds. */
  readonly ages: readonly number[];
}

const ChartGroup = ({ title, frame, point, cursor, ages }: GroupProps): VNode => (
  <div class="metric-group">
    <div class="metric">
      <h2>{title}</h2>
      <div class="time-axis" style={{ width: `${frame.width}px` }}>
        {ages.map((ageMs, i) => (
          <small key={i}>{formatAge(ageMs)} ago</small>
        ))}
        <small>now</small>
      </div>
    </div>
    {Object.entries(CHART_GROUPS[title] ?? {}).map(([name, plot]) => (
      <section key={name} class="metric" aria-label={name}>
        <div>
          <h3>{name}</h3>
          <Legend plot={plot} point={point} />
        </div>
        <div class="chart">
          <LineChart frame={frame} plot={plot} />
          {cursor}
        </div>
      </section>
    ))}
    {title === 'Replication' && (
      <section class="metric" aria-label="Lagging peers">
        <LagSummary point={point} />
        <div class="chart">
          <LagLanes frame={frame} />
          {cursor}
        </div>
      </section>
    )}
  </div>
);

const LagSummary = ({ point }: { readonly point: MetricsSample }): VNode => (
  <div>
    <h3>Lagging peers</h3>
    <p>{formatList(listLaggingPeers(point), MAX_LISTED_LAGGING) || 'none'}</p>
    <small>solid: missing writes; striped: unreachable</small>
  </div>
);

const listLaggingPeers = (point: MetricsSample): string[] => [
  ...point.unreachable.map((name) => `${name} unreachable`),
  ...Object.entries(point.behind).map(([name, count]) => `${name} is missing ${formatNumber(count)}`),
];

const Legend = ({ plot, point }: { readonly plot: ChartSpec; readonly point: MetricsSample }): VNode => (
  <ul class="legend">
    {plot.series.map(({ label, style, getValue }) => {
      const value = getValue(point) ?? undefined;
      return (
        <li key={label}>
          <svg width="16" height="8" aria-hidden="true">
            <path class={`series ${style}`} d="M1 4h14" />
          </svg>
          <b>{value === undefined ? ZERO_WIDTH_SPACE : plot.format(value)}</b> <small>{label}</small>
        </li>
      );
    })}
  </ul>
);
