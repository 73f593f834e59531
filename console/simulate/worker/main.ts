import './no-eval.js';
import { compare, type Comparison } from '../../../simulator/flood-vs-tree/compare.js';
import type { Scenario } from '../../../simulator/flood-vs-tree/scenario.js';

/** How far it is, of 1, and at last the result. What is thrown comes to the page as the worker's `error`. */
export type Report = number | Comparison;

const report = (news: Report): void => postMessage(news);

addEventListener('message', ({ data }: MessageEvent<Scenario>) => report(compare(data, report)));
