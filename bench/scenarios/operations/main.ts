import { runSuite } from '../../harness/run-suite.ts';
import { readRepositoryFile, writeRepositoryFiles } from '../../report/pages.ts';
import type { BenchResults } from '../../report/results.ts';
import { formatOperationConditions, formatOperationReport, renderOperationDocs } from './report.ts';
import { FIRST_WARM_UP_WINDOWS, operations, WARM_UP_WINDOWS } from './scenario.ts';

const HELP = `npm run bench -- operations [options]

Times each operation through each interface, beside Redis, or etcd for consensus. The rows with the largest gap
come first. A wrong result fails its row, with exit code 1.

  --interfaces <names>  comma-separated (default all): embedded, openShared, client, http, cli, express-session,
                          fastify-session, rate-limit, fastify-rate-limit, keyv, unstorage, level, socket.io, next
  --rows <pattern>      only the rows whose label matches, such as 'getMany|sadd.*large'.
                          A label has the form 'client: getMany, large, 4 callers'
  --scale <factor>      multiplies the size of every input (default 1; 0.1 with --quick)
  --window <ms>         the length of a window (default 50; 10 with --quick). Use 500 or more to judge a single row.
                          A row warms up for ${WARM_UP_WINDOWS} windows, and the first of a process for ${FIRST_WARM_UP_WINDOWS}
  --rounds <n>          the measured windows of each row (default 3; 1 with --quick; at most 24 with --check)
  --systems <names>     comma-separated rivals (default redis,etcd); rumeur runs Rumeur alone

These options work as in 'npm run bench -- --help':
  --base, --before, --check, --quick, --data, --profile, --json, --save, --from, --report
`;

const SUITE = {
  scenarios: [operations],
  help: HELP,
  clients: { 'redis-server': 'ioredis' },
  formatConditions: formatOperationConditions,
  formatReport: formatOperationReport,
  writeDocs: (results: BenchResults) =>
    writeRepositoryFiles(renderOperationDocs(results, readRepositoryFile)),
};

/** @returns the exit code */
export const main = (argv: readonly string[]): Promise<number> => runSuite(SUITE, argv);
