import type { Status, SyncCheck } from '../../src/contract/schemas/status.js';
import { RumeurError } from '../../src/model/base/errors.js';
import type { Connection } from '../../src/client/connection.js';
import type { CommandModule } from '../command.js';
import { printDiagnostic, printResult } from '../output.js';
import type { CliSession } from '../cli-session.js';
import { retry } from '../../src/contract/retry.js';
import { REPLY_MS } from '../reply-time.js';

/** Delay between two attempts to connect. */
const PAUSE_MS = 200;

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [['--synced', 'wait until the peer is in sync with all live peers (the default)']],
    details: `Waits until all live peers have the writes from before the command, then prints "in sync".
      After --timeout (10 s by
      default), reports the lag and exits with code 5. Also waits for the target peer to start. Does not wait
      for peers that are down, but prints their number on stderr. With discovery off, covers only linked peers.`,
    examples: ['config1 wait --synced', 'config1 wait --synced --timeout 60000'],
  },

  async run({ cliSession }) {
    const { timeoutMs } = cliSession.options;
    const deadline = performance.now() + timeoutMs;
    const client = await connectBefore(cliSession, deadline);
    const leftMs = Math.max(1, Math.ceil(deadline - performance.now()));
    const { value: check } = await client.callWithin(leftMs + REPLY_MS, 'checkSync', { timeoutMs: leftMs });
    if (!check.inSync) throw await buildTimeoutError(client, timeoutMs, check);
    const { peers, activeView } = await fetchStatus(client);
    // Only in a partial view does the check cover the peers without a link.
    const compared = activeView ? ['connected', 'alive'] : ['connected'];
    const disconnected = peers.filter(({ state }) => !compared.includes(state)).length;
    if (disconnected > 0) {
      printDiagnostic(`${disconnected} of ${peers.length} other peers are not connected and were skipped`);
    }
    await printResult(cliSession, { inSync: true }, 'in sync\n');
    return undefined;
  },
};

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

async function buildTimeoutError(
  client: Connection,
  timeoutMs: number,
  check: SyncCheck,
): Promise<RumeurError> {
  const { peers, buckets, activeView } = await fetchStatus(client);
  const unsynced = Object.keys(buckets).filter((name) => !buckets[name]?.inSync);
  const linked = peers.filter(({ state }) => state === 'connected');
  const diverged = linked.filter(({ behind, ahead }) => behind + ahead > 0);
  const behind = diverged.reduce((max, peer) => Math.max(max, peer.behind), 0);
  const hasRefusedBuckets = linked.some(({ refused }) => refused !== undefined);
  const reasons: string[] = [];
  if (linked.length === 0) reasons.push('no other peer is connected');
  if (check.timedOut !== undefined) reasons.push('a connected peer is not responding');
  for (const { name, url, refused = {} } of linked) {
    for (const [bucket, why] of Object.entries(refused)) {
      reasons.push(`bucket '${bucket}' is not replicated with ${name ?? url ?? '?'}, ${why}`);
    }
  }
  if (diverged.length > 0) {
    reasons.push(
      `${diverged.length} of ${linked.length} connected peers differ, and up to ${behind} writes are missing here`,
    );
  }
  if (reasons.length === 0 && unsynced.length > 0) {
    reasons.push(`no other holder of ${unsynced.join(', ')} is linked, or a new copy is still incomplete`);
  }
  if (reasons.length === 0 && activeView) {
    reasons.push('a peer without a link to this one may differ, which "status --cluster" shows');
  }
  return new RumeurError(
    'TIMEOUT',
    `not in sync within ${timeoutMs} ms: ${reasons.join('; ') || 'run the "status" command for details'}`,
    {
      hint: hasRefusedBuckets
        ? 'configure these buckets with the same policies at both peers'
        : 'run the "status" command to see the lag of each peer, or increase --timeout',
    },
  );
}
