import { runChurn as measure } from './run-churn.js';
import type { BenchMetrics, BenchRound, BenchScenario } from './scenario.js';

const MAX_LASTING_KEYS = 10_000;
/** The allowed growth of the live data after the warm-up, as a fraction. */
const MAX_GROWTH = 0.1;
const MEBIBYTE = 2 ** 20;
/**
 * The maximum size of a log is `MAX_RATIO` times the size of its live data, plus `SLACK` bytes that are not
 * worth compacting.
 */
const MAX_RATIO = 2.5;
const SLACK = 16 * MEBIBYTE;

/**
 * Repeatedly sets and deletes keys on three peers, and checks that deletes free their space. Takes minutes.
 */
export const churn: BenchScenario = {
  name: 'churn',
  isExtra: true,
  async run({ sizes, freshDir, progress }): Promise<BenchRound[]> {
    const { seconds, warm, end, growth } = await measure({
      rounds: sizes.churn,
      warmUp: sizes.churn / 10,
      keys: Math.min(1000, sizes.churn / 100),
      lasting: Math.min(MAX_LASTING_KEYS, sizes.churn / 100),
      peers: 3,
      durableWatermarkIntervalMs: 1000,
      folder: await freshDir(),
      progress: (text) => progress(`churn: ${text}`),
    });
    const getLargest = (usages: typeof warm, what: 'file' | 'live'): number =>
      Math.max(...usages.map((use) => use[what]));
    const figures: BenchMetrics = {
      rounds: sizes.churn,
      seconds,
      fileAfterWarmUp: getLargest(warm, 'file'),
      fileInTheEnd: getLargest(end, 'file'),
      liveAfterWarmUp: getLargest(warm, 'live'),
      liveInTheEnd: getLargest(end, 'live'),
      liveGrowth: growth,
    };
    return [{ fsync: figures }];
  },
  judge([round]) {
    const figures = round?.fsync ?? {};
    const {
      rounds = 0,
      seconds = 0,
      liveGrowth = Infinity,
      fileInTheEnd = Infinity,
      liveInTheEnd = 0,
    } = figures;
    const isStable = liveGrowth <= MAX_GROWTH;
    const isCompacted = fileInTheEnd <= MAX_RATIO * liveInTheEnd + SLACK;
    const passed = isStable && isCompacted;
    const size = (name: string): string => `${((figures[name] ?? 0) / MEBIBYTE).toFixed(2)} MiB`;
    const lines = [
      `churn: ${rounds} rounds of set and delete in ${Math.round(seconds)} s; the largest of three stores:`,
      `  log size  ${size('fileAfterWarmUp')} after 10% of the rounds, ${size('fileInTheEnd')} at the end`,
      `  live data ${size('liveAfterWarmUp')} after 10% of the rounds, ${size('liveInTheEnd')} at the end`,
    ];
    if (!passed) {
      lines.push(`  FAILED: live data grew by more than ${100 * MAX_GROWTH}%, or the log was not compacted`);
    }
    return { lines, passed };
  },
};
