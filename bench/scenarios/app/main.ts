import { runSuite } from '../../harness/run-suite.ts';
import { readRepositoryFile, writeRepositoryFiles } from '../../report/pages.ts';
import type { BenchResults } from '../../report/results.ts';
import { defineScenario } from './define-scenario.ts';
import { PHASES, WORKLOADS } from './figures.ts';
import { formatAppConditions, formatAppReport, renderAppDocs } from './report.ts';

const HELP = `npm run bench -- app [options]

Compares an Express application on Rumeur with the same one on Redis. A setup takes about a minute per round.

  --only <names>      comma-separated scenarios (default app):
                        app (640 users), app-users (20,000 users), shop (no sticky sessions),
                        app-writes (the cache is written as often as it is read)
  --rows <pattern>    only the rows whose label matches, such as 'embedded|cluster client|openShared'
  --systems <names>   comma-separated systems to run beside Rumeur (default all):
                        redis and redis-tuned (three copies), redis-everysec (one copy), none (no database),
                        bare (the shop on a bare Socket.IO mesh); rumeur runs Rumeur alone
  --rounds <n>        rounds per scenario (default 1; at most 24 with --check)
  --duration <ms>     the unit of time (default 2000; 500 with --quick). The warm-up repeats a window of
                        ${PHASES.window} units until the rate is steady. The concurrent requests then take ${PHASES.busy}, and the lone ones ${PHASES.lone}

These options work as in 'npm run bench -- --help':
  --base, --before, --check, --quick, --data, --profile, --json, --save, --from, --report
`;

const SUITE = {
  scenarios: WORKLOADS.map(defineScenario),
  help: HELP,
  rounds: 1,
  clients: { 'redis-server': 'redis' },
  formatConditions: formatAppConditions,
  formatReport: formatAppReport,
  writeDocs: (results: BenchResults) => writeRepositoryFiles(renderAppDocs(results, readRepositoryFile)),
};

/** @returns the exit code */
export const main = (argv: readonly string[]): Promise<number> => runSuite(SUITE, argv);
