import './no-eval.ts';
import { compareBroadcasts, type BroadcastComparison } from '../../../simulator/flood-vs-tree/compare.ts';
import type { BroadcastScenario } from '../../../simulator/flood-vs-tree/scenario.ts';

/**
 * A message from the worker to the page: a progress value from 0 to 1, or the final result. Exceptions reach
 * the page through the worker's `error` event.
 */
export type WorkerMessage = number | BroadcastComparison;

const report = (message: WorkerMessage): void => postMessage(message);

addEventListener('message', ({ data }: MessageEvent<BroadcastScenario>) =>
  report(compareBroadcasts(data, report)),
);
