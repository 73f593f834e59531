import type { MetricsSample } from '../../src/contract/schemas/diagnostics.ts';
import { formatDuration, formatNumber, formatSize } from '../../src/reporting/format.ts';
import type { ChartSpec } from './chart.tsx';

const getHitPercent = ({ valueCacheHitRate }: MetricsSample): number | null =>
  valueCacheHitRate === null ? null : 100 * valueCacheHitRate;

/** The charts by group and title. Those that an operator needs most come first. */
export const CHART_GROUPS: Readonly<Record<string, Readonly<Record<string, ChartSpec>>>> = {
  Calls: {
    'Calls per second': {
      format: formatNumber,
      series: [{ label: 'at this peer', style: 'main', getValue: (point) => point.callsPerSecond }],
    },
    'Errors per second': {
      format: formatNumber,
      series: [
        { label: 'failed calls', style: 'main', getValue: (point) => point.errorsPerSecond },
        {
          label: 'refused for a token or quota',
          style: 'other',
          getValue: (point) => point.refusalsPerSecond,
        },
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
  },
  Resources: {
    Memory: {
      format: formatSize,
      series: [{ label: 'process memory', style: 'main', getValue: (point) => point.memoryBytes }],
    },
    Disk: {
      format: formatSize,
      series: [{ label: 'store size', style: 'main', getValue: (point) => point.diskBytes }],
    },
    'Event loop and disk': {
      format: formatDuration,
      series: [
        { label: 'longest block of the loop', style: 'main', getValue: (point) => point.blockedMs },
        { label: 'median flush', style: 'other', getValue: (point) => point.flushMs },
      ],
    },
  },
  Replication: {
    'Writes per second': {
      format: formatNumber,
      series: [{ label: 'local and replicated', style: 'main', getValue: (point) => point.writesPerSecond }],
    },
    'Time to reach the responding peers': {
      format: formatDuration,
      isLogarithmic: true,
      series: [
        { label: 'p50', style: 'main', getValue: (point) => point.convergenceLatency?.p50Ms },
        { label: 'p99', style: 'thin', getValue: (point) => point.convergenceLatency?.p99Ms },
        {
          label: 'p99 here, plus clock skew',
          style: 'other',
          getValue: (point) => point.replicationLatency?.p99Ms,
        },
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
  },
  Internals: {
    'Value cache': {
      format: (percent) => `${Math.round(percent)}%`,
      series: [{ label: 'hit rate of reads by key', style: 'main', getValue: getHitPercent }],
    },
    Pipelining: {
      format: String,
      series: [
        { label: 'client calls per packet', style: 'main', getValue: (point) => point.callsPerPacket },
      ],
    },
    Topics: {
      format: String,
      series: [{ label: 'gaps reported in 2 s', style: 'main', getValue: (point) => point.topicGaps }],
    },
    'Reads after a lag': {
      format: String,
      series: [
        { label: 'waited for a catch-up in 2 s', style: 'main', getValue: (point) => point.laggedReads },
      ],
    },
  },
};
