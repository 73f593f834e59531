import type { ExperimentProgress } from '../../simulator/experiment/options.ts';
import { formatSeconds, TerminalLine } from '../import-export/progress.ts';

/** Progress is shown only after the simulation has run for this long. */
const SHOW_AFTER_MS = 1000;

const STAGES: Readonly<Record<ExperimentProgress['stage'], string>> = {
  forming: 'forming the cluster',
  writing: 'writes and faults',
  settling: 'converging',
};

/** Shows progress on stderr once a simulation has taken more than a second. */
export class SimulationProgress {
  readonly #startedAt = performance.now();
  #line: TerminalLine | undefined;

  update(progress: ExperimentProgress): void {
    const ranMs = performance.now() - this.#startedAt;
    if (ranMs < SHOW_AFTER_MS) return;
    this.#line ??= new TerminalLine('simulate');
    this.#line.show(() => formatProgress(progress, ranMs / 1000));
  }

  end(): void {
    this.#line?.end();
  }
}

/**
 * Formats the progress line, for example `43.2%, writes and faults, at 13.9 s of virtual time, 25 s left`.
 */
export function formatProgress({ stage, share, virtualMs }: ExperimentProgress, ranSeconds: number): string {
  // Round down to one decimal, so that 100% means finished.
  const percent = Math.floor(1000 * share) / 10;
  const virtualSeconds = virtualMs / 1000;
  const line = `${percent.toFixed(1)}%, ${STAGES[stage]}, at ${virtualSeconds.toFixed(1)} s of virtual time`;
  const canEstimate = stage === 'writing' && share > 0;
  if (!canEstimate) return line;
  const leftSeconds = (ranSeconds * (1 - share)) / share;
  return `${line}, ${formatSeconds(leftSeconds)} left`;
}
