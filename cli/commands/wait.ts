import type { NotReady, Status } from '../../src/contract/schemas/status.ts';
import type { RumeurError } from '../../src/model/base/errors.ts';
import { pollUntil } from '../../src/plumbing/async/poll-until.ts';
import { createWaitError, explainSyncFailure } from '../../src/reporting/wait-errors.ts';
import type { Connection } from '../../src/client/connection.ts';
import type { CommandModule } from '../command.ts';
import { describeCompleteness } from '../../src/reporting/format-completeness.ts';
import { listUnreachableMembers } from '../format/sync-status.ts';
import { formatName, printDiagnostic, printResult } from '../output.ts';
import type { CliSession } from '../cli-session.ts';
import { retry } from '../../src/plumbing/async/retry.ts';
import { usageError } from '../command.ts';
import { REPLY_MS } from '../reply-time.ts';

/** Delay between two attempts to connect, or two checks of the readiness. */
const PAUSE_MS = 200;

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [
      ['--synced', 'until the peer is ready and in sync (the default)'],
      ['--ready', 'until it has caught up once since its start'],
    ],
    details: `Prints "in sync" once the peer has started and all live peers have the earlier writes. After
      --timeout, reports what it waited for and exits with code 5. A peer that reaches none of its peers is
      not in sync. With discovery off, covers only linked peers.`,
    examples: ['config1 wait --synced', 'config1 wait --ready --timeout 60000'],
  },

  async run({ cliSession, options }) {
    const waitsOnlyForReady = options['ready'] === true;
    if (waitsOnlyForReady && options['synced'] === true) {
      throw usageError('wait', 'pass either --ready or --synced, but not both');
    }
    const deadline = performance.now() + cliSession.options.timeoutMs;
    const client = await connectBefore(cliSession, deadline);
    const leftMs = Math.max(1, Math.ceil(deadline - performance.now()));
    if (waitsOnlyForReady) await waitUntilReady(cliSession, client, leftMs);
    else await waitUntilSynced(cliSession, client, leftMs);
    return undefined;
  },
};

async function waitUntilReady(cliSession: CliSession, client: Connection, leftMs: number): Promise<void> {
  let notReady: NotReady | undefined;
  const isReady = async (): Promise<boolean> => {
    notReady = (await fetchStatus(client)).notReady;
    return notReady === undefined;
  };
  await pollUntil(isReady, { intervalMs: PAUSE_MS, timeoutMs: leftMs });
  if (notReady) throw createWaitError('ready', cliSession.options.timeoutMs, notReady);
  await printResult(cliSession, { ready: true }, 'ready\n');
}

async function waitUntilSynced(cliSession: CliSession, client: Connection, leftMs: number): Promise<void> {
  const { value: check } = await client.callWithin(leftMs + REPLY_MS, 'checkSync', { timeoutMs: leftMs });
  const status = await fetchStatus(client);
  if (!check.inSync) {
    throw createWaitError('in sync', cliSession.options.timeoutMs, explainSyncFailure(check, status));
  }
  const { peers, activeView } = status;
  // Only in a partial view does the check cover the peers without a link.
  const compared = activeView ? ['connected', 'alive'] : ['connected'];
  const disconnected = peers.filter(({ state }) => !compared.includes(state)).length;
  if (disconnected > 0) {
    printDiagnostic(`${disconnected} of ${peers.length} other peers are not connected and were skipped`);
  }
  for (const { id, name, completeUpTo = null } of listUnreachableMembers(status)) {
    printDiagnostic(formatName(describeCompleteness(name ?? id, completeUpTo, status.clock)));
  }
  await printResult(cliSession, { inSync: true }, 'in sync\n');
}

/** Retries until the deadline, because the peer may still be starting. */
function connectBefore(cliSession: CliSession, deadline: number): Promise<Connection> {
  let hasReported = false;
  const shouldRetry = ({ code, message }: RumeurError): boolean => {
    if (code !== 'PEER_UNREACHABLE') return false;
    if (!hasReported) printDiagnostic(`${message}; waiting for it`);
    hasReported = true;
    return true;
  };
  return retry(() => cliSession.connect(), { shouldRetry, delayMs: PAUSE_MS, deadline: deadline - PAUSE_MS });
}

const fetchStatus = async (client: Connection): Promise<Status> => (await client.call('status', {})).value;
