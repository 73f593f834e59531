/** The actions of the `connector` command. They use `rumeur/connectors` through the library's client. */
import { hostname } from 'node:os';
import { pluralize } from '../../src/reporting/format.ts';
import { CONNECTOR_COLUMNS } from '../../src/reporting/health/connector-checks.ts';
import { loadConnectors } from '../../src/config/load-config.ts';
import * as connectors from '../../src/connectors/index.ts';
import type { Database } from '../../src/contract/database.ts';
import { formatWriteError } from '../../src/contract/types/health.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { usageError } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { formatTable } from '../format/table.ts';
import { TerminalLine } from '../import-export/progress.ts';
import { escapeControlCharacters, formatName, print, printResult, printDiagnostic } from '../output.ts';
import type { CliSession } from '../cli-session.ts';
import { waitForShutdown } from '../shutdown.ts';

/** Without `--json`, `status` prints at most this many dead letters of each connector. */
const MAX_PRINTED_DEAD_LETTERS = 20;

const REQUESTS = {
  pause: connectors.pauseConnector,
  resume: connectors.resumeConnector,
  resync: connectors.resyncConnector,
  retry: connectors.retryDeadLetters,
  remove: connectors.removeConnector,
};

async function withDatabase<T>(cliSession: CliSession, use: (db: Database) => Promise<T>): Promise<T> {
  const db = await cliSession.openDatabase();
  return use(db).finally(() => db.close());
}

export async function request(
  cliSession: CliSession,
  name: string,
  action: keyof typeof REQUESTS,
): Promise<void> {
  await withDatabase(cliSession, async (db) => {
    await REQUESTS[action](db, name);
    const needsRunner = action === 'retry' || action === 'resync';
    if (cliSession.json || !needsRunner) return;
    const { state } = await connectors.getConnector(db, name);
    if (state === 'paused' || state === 'stopped') {
      printDiagnostic(`connector '${name}' is ${state}; the ${action} starts when it runs again`);
    }
  });
  await printResult(cliSession, { name, action }, 'OK\n');
}

type ShownConnector = connectors.ConnectorStatus & { readonly deadLetterList?: connectors.DeadLetter[] };

export async function show(
  cliSession: CliSession,
  name: string | undefined,
  action: 'list' | 'status',
): Promise<void> {
  const isDetailed = action === 'status';
  const all = await withDatabase(cliSession, async (db): Promise<ShownConnector[]> => {
    const found =
      name === undefined ? await connectors.listConnectors(db) : [await connectors.getConnector(db, name)];
    if (!isDetailed) return found;
    const detailed = found.map(async (status) => {
      const deadLetterList = await connectors.listDeadLetters(db, status.name);
      return { ...status, deadLetterList };
    });
    return Promise.all(detailed);
  });
  if (cliSession.json) return print(`${JSON.stringify(name === undefined ? all : all[0])}\n`);
  if (all.length === 0) {
    printDiagnostic('no connector has run in this cluster; see docs/guides/connectors.md');
    return;
  }
  const table = formatTable(
    Object.keys(CONNECTOR_COLUMNS).map((title) => title.toLowerCase()),
    all.map((status) => Object.values(CONNECTOR_COLUMNS).map((format) => format(status))),
  );
  const errors = isDetailed ? all.map(formatErrors).join('') : '';
  await printResult(cliSession, all, table + errors);
}

function formatErrors({ name, lastError, deadLetterList = [] }: ShownConnector): string {
  const lines = deadLetterList
    .toSorted((a, b) => a.bucket.localeCompare(b.bucket) || a.key.localeCompare(b.key))
    .slice(0, MAX_PRINTED_DEAD_LETTERS)
    .map(({ bucket, key, error }) => `dead letter ${bucket} ${formatName(key)}: ${formatWriteError(error)}`);
  if (deadLetterList.length > lines.length) {
    lines.push(`--json lists all ${deadLetterList.length} dead letters`);
  }
  if (lastError) lines.unshift(formatWriteError(lastError));
  return escapeControlCharacters(lines.map((line) => `${name}: ${line}\n`).join(''));
}

type NamedDefinition = readonly [name: string, definition: connectors.ConnectorDefinition];

/** The cluster stores no definitions, because they contain credentials and name local files. */
async function loadDefinitions(
  cliSession: CliSession,
  name: string | undefined,
  file: string | undefined,
): Promise<[NamedDefinition, ...NamedDefinition[]]> {
  if (file === undefined) {
    const { isFromConfig } = await cliSession.target();
    if (!isFromConfig) {
      throw usageError('connector', 'with a URL instead of a config, pass the definitions with --file');
    }
  }
  const all = file === undefined ? (await cliSession.config()).connectors : await loadConnectors(file);
  let definitions = Object.entries(all ?? {}) as NamedDefinition[];
  if (name !== undefined) definitions = definitions.filter(([connector]) => connector === name);
  const [first, ...others] = definitions;
  if (first) return [first, ...others];
  const wanted = name === undefined ? 'connectors' : `connector named ${JSON.stringify(name)}`;
  throw new RumeurError('NOT_FOUND', `${file ?? 'the config'} defines no ${wanted}`, {
    hint: 'pass a file with the definition in "connectors" as --file',
  });
}

export async function verify(
  cliSession: CliSession,
  name: string,
  file: string | undefined,
  repair: boolean,
): Promise<number> {
  const [named] = await loadDefinitions(cliSession, name, file);
  const [, definition] = named;
  const progress = new TerminalLine('verify');
  const onProgress = (checked: number): void => progress.show(() => `checked ${pluralize(checked, 'key')}`);
  const result = await withDatabase(cliSession, (db) =>
    connectors.verifyConnector(db, name, definition, { repair, onProgress }),
  ).finally(() => progress.end());
  const { checked, differences, differenceCount, isRepaired } = result;
  const rows = differences.map(({ kind, bucket, key }) => [kind, bucket, key]);
  const table = rows.length > 0 ? formatTable(['difference', 'bucket', 'key'], rows) : '';
  const notes = [
    `checked ${pluralize(checked, 'key')}`,
    differenceCount === 0 ? 'no differences' : pluralize(differenceCount, 'difference'),
  ];
  if (rows.length < differenceCount) notes.push(`the first ${rows.length} are listed`);
  if (isRepaired && differenceCount > 0) notes.push('repaired');
  await printResult(cliSession, result, `${table}${notes.join(', ')}\n`);
  return differenceCount === 0 || isRepaired ? EXIT.done : EXIT.refused;
}

export async function run(
  cliSession: CliSession,
  name: string | undefined,
  file: string | undefined,
): Promise<void> {
  const stopping = new AbortController();
  void waitForShutdown().then(() => stopping.abort());
  const definitions = await loadDefinitions(cliSession, name, file);
  const runnerName = `${hostname()}:${process.pid}`;
  await withDatabase(cliSession, async (db) => {
    const names = definitions.map(([connector]) => connector);
    await printResult(
      cliSession,
      { ready: true, runner: runnerName, connectors: names },
      `ready ${runnerName} ${names.join(' ')}\n`,
    );
    const runs = definitions.map(([connector, definition]) =>
      connectors.runConnector(db, connector, definition, {
        signal: stopping.signal,
        runnerName,
        onLog(level, message) {
          const line = cliSession.json
            ? JSON.stringify({ time: Date.now(), level, connector, message })
            : escapeControlCharacters(`${new Date().toISOString()} ${level} ${message}`);
          printDiagnostic(line);
        },
      }),
    );
    await Promise.all(runs).finally(() => stopping.abort());
  });
}
