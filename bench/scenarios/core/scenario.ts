import { rm } from 'node:fs/promises';
import { SYSTEM_NAMES } from '../../systems/system-names.ts';
import type { Variant } from '../../systems/bench-peer.ts';
import type { BenchClusterOptions } from '../../harness/bench-cluster.ts';

/** The amount of work in one round. */
export interface BenchSizes {
  readonly writes: number;
  /** The number of samples of the cold delay, and again of the warm delay. */
  readonly latencies: number;
  readonly keys: number;
  /** How many of the `keys` a peer misses while it is offline. */
  readonly missed: number;
  /** The number of keys in the `read` scenario. */
  readonly readKeys: number;
  /** The number of keys in the `ycsb` scenario. */
  readonly records: number;
  /** The duration of each measurement that runs for a fixed time. */
  readonly durationMs: number;
  /** The length of a window in the `operations` scenario. */
  readonly windowMs: number;
  /** The factor for the inputs of that scenario. */
  readonly scale: number;
}

/** The metrics of one variant in one round, by name. */
export type BenchMetrics = Readonly<Record<string, number>>;
/**
 * The metrics of all variants in one round. The variants were measured close together in time, so their
 * metrics are comparable.
 */
export type BenchRound = Readonly<Partial<Record<Variant, BenchMetrics>>>;

export interface BenchContext {
  readonly sizes: BenchSizes;
  readonly rounds: number;
  /** The variants to measure in this scenario. */
  readonly variants: readonly Variant[];
  /** The wanted figures. A scenario may measure others too. */
  readonly figures: readonly string[];
  /** Whether a figure needs no further round. */
  readonly isDecided: (figure: string, rounds: readonly BenchRound[]) => boolean;
  readonly beforeDir: string | undefined;
  /** Makes an empty directory. */
  readonly freshDir: () => Promise<string>;
  readonly profileDir: string | undefined;
  /** Reports the current step. */
  readonly progress: (text: string) => void;
  /** Reports a measurement that failed. The run continues, and ends with exit code 1. */
  readonly reportFailure: (text: string) => void;
}

/** The context of one variant in one round. */
type BenchStep = Pick<BenchContext, 'figures' | 'progress'>;

export interface BenchScenario {
  readonly name: string;
  /** Whether the scenario runs only when `--only` selects it. */
  readonly isExtra?: boolean;
  run(context: BenchContext): Promise<BenchRound[]>;
  /** Returns an extra line for the report. */
  readonly formatNote?: (rounds: readonly BenchRound[]) => string;
}

/** The number of peers, unless a scenario states another. */
export const CLUSTER_SIZE = 3;
/** The number of `set` calls that warm up the JIT compiler before measuring starts. */
export const WARM_UP = 2000;
/** The maximum number of `set` calls that may be awaiting acknowledgement at the same time. */
export const IN_FLIGHT = 256;

/** Returns the order of a round. Each round starts one position later than the previous round. */
export function rotate<T>(items: readonly T[], round: number): T[] {
  const first = round % items.length;
  return [...items.slice(first), ...items.slice(0, first)];
}

/** Builds a scenario that runs every variant in each round, one at a time and in rotating order. */
export function runInterleaved(
  name: string,
  measure: (options: BenchClusterOptions, sizes: BenchSizes, step: BenchStep) => Promise<BenchMetrics>,
): BenchScenario {
  const run = async (context: BenchContext): Promise<BenchRound[]> => {
    const { sizes, rounds, variants, freshDir, profileDir, beforeDir } = context;
    const results: BenchRound[] = [];
    for (let round = 0; round < rounds; round++) {
      const figures = context.figures.filter((figure) => !context.isDecided(figure, results));
      if (figures.length === 0 && context.figures.length > 0) break;
      const metrics: Partial<Record<Variant, BenchMetrics>> = {};
      for (const variant of rotate(variants, round)) {
        const step = `${name}, round ${round + 1} of ${rounds}: ${SYSTEM_NAMES[variant]}`;
        context.progress(step);
        const progress = (text: string): void => context.progress(`${step}: ${text}`);
        const dataDir = await freshDir();
        try {
          metrics[variant] = await measure(
            { variant, dataDir, profileDir, beforeDir, asynchronousBuckets: ['default'] },
            sizes,
            {
              figures,
              progress,
            },
          );
        } catch (error) {
          context.reportFailure(`${step}: ${(error as Error).message}`);
        }
        // Otherwise the kernel would write back unflushed files while the next system is measured.
        await rm(dataDir, { recursive: true, force: true });
      }
      results.push(metrics);
    }
    return results;
  };
  return { name, run };
}
