import { runChurn as measure } from '../churn/churn.js';
import type { BenchMetrics, BenchRound, BenchScenario } from './scenario.js';

/** What stands may grow by so much after the warm-up, of 1. */
const MAX_GROWTH = 0.1;
const MEBIBYTE = 2 ** 20;
/** A log may take so many times what stands in it, and what is not worth its compaction. */
const MAX_RATIO = 2.5;
const SLACK = 16 * MEBIBYTE;

/** The same keys set and deleted over and over at three peers: what was deleted leaves nothing behind. Takes minutes. */
export const churn: BenchScenario = {
  name: 'churn',
  isExtra: true,
  async run({ sizes, freshDir, progress }): Promise<BenchRound[]> {
    const { seconds, warm, end, growth } = await measure({
      rounds: sizes.churn,
      warmUp: sizes.churn / 10,
      keys: Math.min(1000, sizes.churn / 100),
      lasting: Math.min(10_000, sizes.churn / 100),
      peers: 3,
      durableWatermarkIntervalMs: 1000,
      folder: await freshDir(),
      progress: (text) => progress(`churn: ${text}`),
    });
    const most = (uses: typeof warm, what: 'file' | 'live'): number =>
      Math.max(...uses.map((use) => use[what]));
    const figures: BenchMetrics = {
      rounds: sizes.churn,
      seconds,
      fileAfterWarmUp: most(warm, 'file'),
      fileInTheEnd: most(end, 'file'),
      liveAfterWarmUp: most(warm, 'live'),
      liveInTheEnd: most(end, 'live'),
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
    const isWell = liveGrowth <= MAX_GROWTH && fileInTheEnd <= MAX_RATIO * liveInTheEnd + SLACK;
    const size = (name: string): string => `${((figures[name] ?? 0) / MEBIBYTE).toFixed(2)} MiB`;
    const lines = [
      `churn: ${rounds} rounds of set and delete in ${Math.round(seconds)} s; the largest of three stores:`,
      `  its log   ${size('fileAfterWarmUp')} after a tenth of them, ${size('fileInTheEnd')} in the end`,
      `  it stands ${size('liveAfterWarmUp')} after a tenth of them, ${size('liveInTheEnd')} in the end`,
      ...(isWell
        ? []
        : [`  FAILED: more than ${100 * MAX_GROWTH}% of growth, or a log that is not compacted`]),
    ];
    return { lines, isWell };
  },
};
