import './no-eval.js';
import { compareBroadcasts, type BroadcastComparison } from '../../../simulator/flood-vs-tree/compare.js';
import type { BroadcastScenario } from '../../../simulator/flood-vs-tree/scenario.js';

/** How far it is, of 1, and at last the result. What is thrown comes to the page as the worker's `error`. */
export type WorkerMessage = number | BroadcastComparison;

const report = (message: WorkerMessage): void => postMessage(message);

addEventListener('message', ({ data }: MessageEvent<BroadcastScenario>) =>
  report(compareBroadcasts(data, report)),
);
