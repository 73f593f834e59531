import { HELP } from './harness/options.js';
import { runSuite } from './harness/run-suite.js';
import {
  formatConditions,
  formatPromiseTable,
  formatRatioTable,
  formatValueTable,
} from './report/comparison-tables.js';
import { writeDocs } from './report/docs-report.js';
import { ROWS, formatResultTable } from './report/result-table.js';
import { evaluateAll, type BenchResults } from './report/results.js';
import { calls, leaderCalls, shapes } from './scenarios/core/calls.js';
import { catchUp, joinManyWriters } from './scenarios/core/catch-up.js';
import { cliGet } from './scenarios/core/cli-get.js';
import { guest } from './scenarios/core/guest.js';
import { idle } from './scenarios/core/idle.js';
import { latency } from './scenarios/core/latency.js';
import { leader } from './scenarios/core/leader.js';
import { limits } from './scenarios/core/machine-limits.js';
import { paced } from './scenarios/core/paced.js';
import { read, ycsb } from './scenarios/core/read.js';
import type { BenchScenario } from './scenarios/core/scenario.js';
import { overwrite, threeWriters, write, writeTtl } from './scenarios/core/write.js';

const SCENARIOS: readonly BenchScenario[] = [
  write,
  writeTtl,
  threeWriters,
  overwrite,
  paced,
  read,
  ycsb,
  latency,
  catchUp,
  joinManyWriters,
  leader,
  calls,
  leaderCalls,
  shapes,
  guest,
  idle,
  cliGet,
  limits,
];
const CLIENTS = { 'redis-server': 'ioredis', 'nats-server': '@nats-io/kv' };

/** @returns the exit code */
export const main = (argv: readonly string[]): Promise<number> =>
  runSuite(
    { scenarios: SCENARIOS, help: HELP, clients: CLIENTS, formatConditions, formatReport, writeDocs },
    argv,
  );

function formatReport(results: BenchResults, notes: readonly string[]): string {
  const others = [
    'before',
    'redis',
    'redis-default',
    'redis-auto',
    'redis-everysec',
    'nats',
    'etcd',
  ] as const;
  const baseline = evaluateAll(ROWS, results);
  const parts = [
    baseline.length > 0 ? formatResultTable(baseline) : '',
    formatValueTable(results, others),
    formatRatioTable(results, others),
    formatPromiseTable(results),
    [...notes, formatConditions(results)].join('\n'),
  ];
  return `\n${parts.filter((part) => part !== '').join('\n')}`;
}
