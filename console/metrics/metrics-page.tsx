import type { VNode } from 'preact';
import type { MetricsSample, RecentMetrics } from '../../src/contract/schemas/diagnostics.js';
import { useState } from 'preact/hooks';
import { ErrorMessage } from '../base/use-action.js';
import { usePoll, useWidth } from '../base/hooks.js';
import { type PageProps, updateQuery } from '../base/route.js';
import {
  formatDuration,
  formatNumber,
  formatList,
  pluralize,
  formatSize,
} from '../../src/reporting/format.js';
import { type ChartFrame, LineChart, type ChartSpec, LagLanes } from './chart.js';
import { listSpeedProblems } from '../../src/reporting/health/speed-checks.js';
import { StatusIcon } from '../base/status-icon.js';

/** The possible time spans of a chart, in samples. They correspond to one, two, five and ten minutes. */
const WINDOWS = [30, 60, 150, 300];
/** Space for the labels on the right, in pixels. */
const GUTTER = 56;
/** The slider is wider than the charts by its thumb, in pixels. */
const THUMB_WIDTH = 12;
/** A peer takes one sample in this time. */
const POLL_INTERVAL_MS = 2_000;
const PLOTS_ABOVE_LAG = 7;
const MAX_LISTED_PROBLEMS = 4;
const MAX_LISTED_LAGGING = 3;
/** Keeps the height of a legend entry that has no value. */
const ZERO_WIDTH_SPACE = '\u200b';

const getHitPercent = ({ valueCacheHitRate }: MetricsSample): number | null =>
  valueCacheHitRate === null ? null : 100 * valueCacheHitRate;

const PLOTS: Readonly<Record<string, ChartSpec>> = {
  'Calls per second': {
    format: formatNumber,
    series: [{ label: 'at this peer', style: 'main', getValue: (point) => point.callsPerSecond }],
  },
  'Errors per second': {
    format: formatNumber,
    series: [
      { label: 'failed calls', style: 'main', getValue: (point) => point.errorsPerSecond },
      { label: 'refused for a token or quota', style: 'other', getValue: (point) => point.refusalsPerSecond },
    ],
  },
  'Call latency': {
    format: formatDuration,
    isLogarithmic: true,
    series: [
      { label: 'p50', style: 'main', getValue: (point) => point.callLatency?.p50Ms },
      { label: 'p99', style: 'thin', getValue: (point) => point.callLatency?.p99Ms },
    ],
  },
  'Event loop and disk': {
    format: formatDuration,
    series: [
      { label: 'longest block of the loop', style: 'main', getValue: (point) => point.blockedMs },
      { label: 'median flush', style: 'other', getValue: (point) => point.flushMs },
    ],
  },
  'Writes per second': {
    format: formatNumber,
    series: [{ label: 'local and replicated', style: 'main', getValue: (point) => point.writesPerSecond }],
  },
  'Time to reach all peers': {
    format: formatDuration,
    isLogarithmic: true,
    series: [
      { label: 'p50', style: 'main', getValue: (point) => point.convergenceLatency?.p50Ms },
      { label: 'p99', style: 'thin', getValue: (point) => point.convergenceLatency?.p99Ms },
      { label: 'p99 to this peer', style: 'other', getValue: (point) => point.replicationLatency?.p99Ms },
    ],
  },
  'Copies of each write': {
    format: (redundancy) => String(redundancy),
    series: [
      { label: 'received by this peer', style: 'main', getValue: (point) => point.redundancy },
      { label: 'minimum', style: 'minimum', getValue: () => 1 },
      { label: 'flooding (one per link)', style: 'other', getValue: (point) => point.links },
    ],
  },
  'Value cache': {
    format: (percent) => `${Math.round(percent)}%`,
    series: [{ label: 'hit rate of reads by key', style: 'main', getValue: getHitPercent }],
  },
  Pipelining: {
    format: String,
    series: [{ label: 'client calls per packet', style: 'main', getValue: (point) => point.callsPerPacket }],
  },
  Topics: {
    format: String,
    series: [{ label: 'gaps reported to subscribers', style: 'main', getValue: (point) => point.topicGaps }],
  },
  'Reads after a lag': {
    format: String,
    series: [{ label: 'waited for a catch-up', style: 'main', getValue: (point) => point.laggedReads }],
  },
  Memory: {
    format: formatSize,
    series: [{ label: 'process memory', style: 'main', getValue: (point) => point.memoryBytes }],
  },
  Disk: {
    format: formatSize,
    series: [{ label: 'store size', style: 'main', getValue: (point) => point.diskBytes }],
  },
};

export function MetricsPage({ client, clusterStatus, route }: PageProps): VNode {
  const { value: history, error } = usePoll(() => client.call('recentMetrics', []), POLL_INTERVAL_MS, [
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
              ? `Writes reached all peers in ${formatDuration(convergenceLatency.p50Ms)} (p50) and ${formatDuration(convergenceLatency.p99Ms)} (p99)`
              : 'No writes measured yet'}
          </h1>
          <p>
            The last {formatDuration(Math.max(1, points.length) * intervalMs)}, as seen by {own}. Writes are
            timed until they reach the last responding peer, and only while a client polls the cluster status
            {convergenceLatency && `: ${pluralize(convergenceLatency.count, 'write')} so far`}.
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

function Charts({ history: { points, intervalMs }, chosenAt }: ChartsProps): VNode {
  const [box, boxWidth] = useWidth();
  const [hovered, setHovered] = useState<number | undefined>(undefined);
  const width = boxWidth - GUTTER;
  const last = points.length - 1;
  const windowSize = WINDOWS.find((size) => size >= points.length) ?? points.length;
  // The latest sample is at the right edge. The left edge is before the first sample.
  const leftIndex = last - windowSize;
  const sampleWidth = width / windowSize;
  const frame: ChartFrame = { points, width, x: (index) => (index - leftIndex) * sampleWidth };
  const indexInUrl = points.findIndex(({ at }) => at === chosenAt);
  const selected = indexInUrl === -1 ? last : indexInUrl;
  // The pointer can be beyond either end of the samples.
  const index = hovered === undefined ? selected : Math.max(0, Math.min(last, hovered));
  const point = points[index] as MetricsSample;
  const when = index === last ? 'now' : `at ${new Date(point.at).toLocaleTimeString('en-GB')}`;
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
  const rows = Object.entries(PLOTS).map(([title, plot]) => (
    <section key={title} class="metric" aria-label={title}>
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
      <div class="metric ruler">
        <p class="soft">Values {when}</p>
        <div ref={box}>
          <small>{formatDuration(windowSize * intervalMs)} ago</small>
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
        {rows.slice(0, PLOTS_ABOVE_LAG)}
        <section class="metric" aria-label="Lagging peers">
          <LagSummary point={point} />
          <div class="chart">
            <LagLanes frame={frame} />
            {cursor}
          </div>
        </section>
        {rows.slice(PLOTS_ABOVE_LAG)}
      </div>
    </>
  );
}

const LagSummary = ({ point }: { readonly point: MetricsSample }): VNode => (
  <div>
    <h2>Lagging peers</h2>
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
