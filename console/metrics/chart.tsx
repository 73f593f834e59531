import type { VNode } from 'preact';
import type { MetricsSample } from '../../src/contract/schemas/diagnostics.ts';

/* Sizes are in pixels. */
const HEIGHT = 84;
const LANE = 16;
const LABEL_GAP = 8;
/** Room for the lower half of the lowest label. */
const BOTTOM_MARGIN = 4;
/** A linear axis ends at a power of ten, or at these tenths of it: 20, 40, 100, 200, and so on. */
const AXIS_TENTHS = [2, 4];

/** The samples and the time axis that all charts share. */
export interface ChartFrame {
  readonly points: readonly MetricsSample[];
  readonly width: number;
  readonly x: (index: number) => number;
}

interface Series {
  readonly label: string;
  readonly style: 'main' | 'thin' | 'other' | 'minimum';
  readonly getValue: (point: MetricsSample) => number | null | undefined;
}

export interface ChartSpec {
  readonly series: readonly Series[];
  readonly format: (value: number) => string;
  readonly isLogarithmic?: boolean;
}

interface Axis {
  readonly marks: readonly number[];
  /** Maps a value to its height, from 0 to 1. */
  readonly toShare: (value: number) => number;
}

function buildLinearAxis(max: number): Axis {
  const power = 10 ** Math.ceil(Math.log10(max));
  const candidates = AXIS_TENTHS.map((tenths) => (tenths * power) / 10);
  const top = candidates.find((candidate) => candidate >= max) ?? power;
  return { marks: [0, top / 2, top], toShare: (value) => value / top };
}

function buildLogarithmicAxis(max: number): Axis {
  const decades = Math.ceil(Math.log10(max));
  const marks = Array.from({ length: decades + 1 }, (_, i) => 10 ** i);
  return { marks, toShare: (value) => Math.log10(Math.max(1, value)) / decades };
}

export function LineChart({
  frame: { points, width, x },
  plot,
}: {
  readonly frame: ChartFrame;
  readonly plot: ChartSpec;
}): VNode {
  const values = plot.series.map(({ getValue }) => points.map((point) => getValue(point) ?? NaN));
  const max = Math.max(2, ...values.flat().filter(Number.isFinite));
  const { marks, toShare } = plot.isLogarithmic ? buildLogarithmicAxis(max) : buildLinearAxis(max);
  const y = (value: number): number => HEIGHT * (1 - toShare(value));
  // The `h.1` command adds a tiny horizontal line, so that an isolated sample is visible as a dot.
  const path = (all: readonly number[]): string =>
    all
      .map((value, i) => {
        if (Number.isNaN(value)) return '';
        const continuesLine = Number.isFinite(all[i - 1]);
        const command = continuesLine ? 'L' : 'M';
        return `${command}${x(i).toFixed(1)} ${y(value).toFixed(1)}h.1`;
      })
      .join('');
  return (
    <svg height={HEIGHT + BOTTOM_MARGIN} aria-hidden="true">
      {marks.map((mark) => (
        <g key={mark} transform={`translate(0 ${y(mark)})`}>
          <path class="grid" d={`M0 0H${width}`} />
          <text x={width + LABEL_GAP} dy=".35em">
            {plot.format(mark)}
          </text>
        </g>
      ))}
      {/* The first series is drawn last, so that it is on top. */}
      {plot.series
        .map(({ label, style }, i) => (
          <path key={label} class={`series ${style}`} d={path(values[i] ?? [])} />
        ))
        .reverse()}
    </svg>
  );
}

/** Draws a lane for each peer that lagged or was unreachable at some point. */
export function LagLanes({ frame: { points, width, x } }: { readonly frame: ChartFrame }): VNode {
  const lagging = points.flatMap(({ behind, unreachable }) => [...Object.keys(behind), ...unreachable]);
  const names = [...new Set(lagging)].sort();
  // Builds an SVG path with one horizontal line for each run of matching samples.
  const spans = (matches: (point: MetricsSample) => boolean): string =>
    points
      .map((point, i) => {
        if (!matches(point)) return '';
        const previous = points[i - 1];
        const line = `H${x(i)}`;
        if (previous && matches(previous)) return line;
        const start = Math.max(0, x(i - 1));
        return `M${start} 0${line}`;
      })
      .join('');
  return (
    <svg height={Math.max(1, names.length) * LANE} aria-hidden="true">
      {names.length === 0 && <text y="14">no peer lagged in this period</text>}
      {names.map((name, i) => (
        <g key={name} transform={`translate(0 ${i * LANE + LANE / 2})`}>
          <path class="grid" d={`M0 0H${width}`} />
          <path class="span unreachable" d={spans(({ unreachable }) => unreachable.includes(name))} />
          <path class="span" d={spans(({ behind }) => Object.hasOwn(behind, name))} />
          <text x={width + LABEL_GAP} dy=".35em">
            {name}
          </text>
        </g>
      ))}
    </svg>
  );
}
