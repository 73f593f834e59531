import { HELP } from './harness/options.ts';
import { runSuite } from './harness/run-suite.ts';
import {
  formatConditions,
  formatPromiseTable,
  formatRatioTable,
  formatValueTable,
} from './report/comparison-tables.ts';
import { writeDocs } from './report/docs-report.ts';
import { ROWS, formatResultTable } from './report/result-table.ts';
import { evaluateAll, type BenchResults } from './report/results.ts';
import { catchUp, joinManyWriters } from './scenarios/core/catch-up.ts';
import { guest } from './scenarios/core/guest.ts';
import { idle } from './scenarios/core/idle.ts';
import { latency } from './scenarios/core/latency.ts';
import { leader } from './scenarios/core/leader.ts';
import { limits } from './scenarios/core/machine-limits.ts';
import { paced } from './scenarios/core/paced.ts';
import { read, ycsb } from './scenarios/core/read.ts';
import type { BenchScenario } from './scenarios/core/scenario.ts';
import { overwrite, threeWriters, write, writeTtl } from './scenarios/core/write.ts';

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
  guest,
  idle,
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
  const others = ['before', 'redis', 'redis-auto', 'redis-everysec', 'nats', 'etcd'] as const;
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
