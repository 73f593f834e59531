import type { ConnectorStatus } from '../../contract/schemas/connectors.ts';
import type { ClusterStatus } from '../../contract/schemas/diagnostics.ts';
import { formatDuration, formatElapsed, formatNumber, pluralize } from '../format.ts';

/** The same limit as in the alert `RumeurConnectorLagging`. */
const MAX_LAG_MS = 300_000;

export interface ConnectorProblem {
  readonly code: `CONNECTOR_${'FAILING' | 'STOPPED' | 'LAGGING' | 'PAUSED' | 'DEAD_LETTERS'}`;
  readonly sentence: string;
  readonly detail: string;
  readonly hint: string;
}

/** Lists the problems of all connectors, for the console, `status` and `doctor`. */
export const listConnectorProblems = ({
  connectors,
}: Pick<ClusterStatus, 'connectors'>): ConnectorProblem[] =>
  (connectors ?? []).flatMap((status) => [...findProblems(status)]);

function* findProblems({
  name,
  state,
  lastError,
  lagMs,
  deadLetters,
}: ConnectorStatus): Iterable<ConnectorProblem> {
  const command = (action: string): string => `\`rumeur <config> connector ${action} ${name}\``;
  // A new runner does not know when the lag began.
  const lag = `Its target is at least ${formatElapsed(lagMs)} behind.`;
  const create = (
    code: ConnectorProblem['code'],
    problem: string,
    detail: string,
    hint: string,
  ): ConnectorProblem => ({
    code,
    sentence: `Connector ${name} ${problem}`,
    detail,
    hint,
  });
  if (state === 'stopped') {
    yield create(
      'CONNECTOR_STOPPED',
      'has no runner',
      lag,
      `start a peer that has it in its config. If you no longer use it, run ${command('remove')}`,
    );
  } else if (state === 'paused') {
    yield create('CONNECTOR_PAUSED', 'is paused', 'It delivers nothing.', `run ${command('resume')}`);
  } else if (lastError) {
    yield create(
      'CONNECTOR_FAILING',
      `is ${state}`,
      `${lastError.code}: ${lastError.message}`,
      lastError.hint ?? 'check the target; the connector retries by itself',
    );
  } else if (state === 'streaming' && lagMs > MAX_LAG_MS) {
    yield create(
      'CONNECTOR_LAGGING',
      'is lagging',
      lag,
      'check the load of the target, or raise "batch.maxRecords"',
    );
  }
  if (deadLetters > 0) {
    yield create(
      'CONNECTOR_DEAD_LETTERS',
      `has ${pluralize(deadLetters, 'dead letter')}`,
      'The target lacks the latest state of these keys.',
      `run ${command('status')}, correct the cause, then run ${command('retry')}`,
    );
  }
}

/** The columns of the connector table, in the console and in `connector list`. */
export const CONNECTOR_COLUMNS: Readonly<Record<string, (status: ConnectorStatus) => string>> = {
  Name: ({ name }) => name,
  State: ({ state }) => state,
  From: ({ from }) => from,
  To: ({ to }) => to,
  Runner: ({ runner }) => runner,
  Lag: ({ lagMs }) => (lagMs === 0 ? 'none' : `at least ${formatDuration(lagMs)}`),
  'Records/s': ({ recordsPerSecond }) => formatNumber(recordsPerSecond),
  Success: ({ successRate }) => (successRate === null ? '-' : `${Math.floor(100 * successRate)}%`),
  'Dead letters': ({ deadLetters }) => formatNumber(deadLetters),
};
