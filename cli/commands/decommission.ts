import { type Connection, isUnanswered } from '../../src/client/connection.ts';
import type { DecommissionProgress } from '../../src/contract/schemas/lock-and-admin-replies.ts';
import { toRumeurError, type RumeurError } from '../../src/model/base/errors.ts';
import type { CommandModule } from '../command.ts';
import { printResult, printDiagnostic } from '../output.ts';
import { CliSession } from '../cli-session.ts';
import { retry, shouldRetryIdempotent } from '../../src/plumbing/async/retry.ts';

/** The command gives up when a step has failed with the same message for this long. */
const MAX_STALL_MS = 60_000;
const RETRY_MS = 250;

export const command: CommandModule = {
  usage: {
    arguments: [['[peer]', 'the address, name or id of the peer to retire (default: the addressed peer)']],
    options: [['--dry-run', 'make all checks, print the steps, and change nothing']],
    details: `Drains the peer's clients, replaces it as a voter, hands over its writes, and evicts it. The peer
      then stays alive but not ready, also after a restart, until you run reset. If the peer is
      unreachable, the command replaces and evicts it, and says what may be lost. It first asks all peers, and
      refuses if the cluster would lose a bucket or a quorum.
      After an interruption, run it again. Progress goes to stderr.`,
    examples: ['config3 decommission --dry-run', 'config3 decommission', 'config1 decommission config3'],
  },

  async run(context) {
    const { cliSession, options } = context;
    const connection = await cliSession.connect();
    let [peer] = context.arguments;
    peer ??= (await connection.call('status')).value.id;
    const isDryRun = options['dryRun'] === true;
    const result = await retire(connection, peer, isDryRun).catch(async (error: unknown) => {
      const { id, url: listedUrl, authenticatedUrl } = toRumeurError(error).details ?? {};
      // A stranger may have supplied the listed address, so it must not receive a token.
      const { tokenFile = process.env['RUMEUR_TOKEN_FILE'] } = cliSession.options;
      const url = tokenFile ? authenticatedUrl : listedUrl;
      if (typeof url !== 'string' || typeof id !== 'string') throw error;
      // A running peer must retire itself, and the error contains its URL. Connect without the config,
      // because the config's admin token is valid only at the config's own peer.
      const direct = new CliSession(undefined, { ...cliSession.options, url }, undefined);
      try {
        // If the peer does not admit this command, report the first error.
        const directConnection = await direct.connect().catch(() => Promise.reject(toRumeurError(error)));
        // Another peer may answer at that address, and would take the name or address for its own.
        return await retire(directConnection, id, isDryRun);
      } finally {
        direct.close();
      }
    });
    const { name, remaining } = result;
    // Steps remain only after a dry run.
    const text = remaining.length > 0 ? `would decommission ${name}:` : `${name} is decommissioned`;
    const lines = [text, ...remaining.map((step) => `  ${step}`)];
    await printResult(cliSession, result, `${lines.join('\n')}\n`);
    return undefined;
  },
};

async function retire(
  connection: Connection,
  peer: string,
  isDryRun: boolean,
): Promise<DecommissionProgress & { steps: string[] }> {
  const plan = await callUntilDone(connection, peer, { dryRun: true });
  if (plan.warning !== undefined) printDiagnostic(`warning: ${plan.warning}`);
  const steps: string[] = [];
  if (isDryRun) return { ...plan, steps };
  let { remaining } = plan;
  while (remaining.length > 0) {
    printDiagnostic(`${plan.name}: ${remaining[0]}`);
    const progress = await callUntilDone(connection, plan.id, {});
    if (progress.performed !== undefined) steps.push(progress.performed);
    remaining = progress.remaining;
  }
  return { ...plan, remaining, steps };
}

async function callUntilDone(
  connection: Connection,
  peer: string,
  options: { readonly dryRun?: true },
): Promise<DecommissionProgress> {
  /** When each error message first occurred. */
  const firstSeenAt = new Map<string, number>();
  const shouldRetry = (error: RumeurError): boolean => {
    const { message } = error;
    if (!shouldRetryIdempotent(error) || isUnanswered(error)) return false;
    const since = firstSeenAt.get(message);
    if (since !== undefined) return performance.now() - since <= MAX_STALL_MS;
    printDiagnostic(`  retrying: ${message}`);
    firstSeenAt.set(message, performance.now());
    return true;
  };
  const request = () => connection.call('decommission', peer, options);
  const { value } = await retry(request, { shouldRetry, delayMs: RETRY_MS });
  return value;
}
