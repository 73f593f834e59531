import { setTimeout as pause } from 'node:timers/promises';
import type { Status, SyncCheck } from '../../src/contract/schemas/status.js';
import { RumeurError } from '../../src/model/base/errors.js';
import type { Connection } from '../../src/client/connection.js';
import type { CommandModule } from '../command.js';
import { printDiagnostic, print } from '../output.js';
import type { CliSession } from '../session.js';

/** Between two comparisons, milliseconds. */
const PAUSE_MS = 200;

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [['--synced', 'wait until the peer is in sync with all that it is linked to (the default)']],
    details: `Compares with every linked peer until all hold the same, and prints "in sync". After --timeout (10 s) it
says how far behind the peer is, and the exit code is 5. A peer that is not there yet is waited for as well. It does not wait for peers that are down; on stderr it says
how many are.`,
    examples: ['config1 wait --synced', 'config1 wait --synced --timeout 60000'],
  },

  async run({ session }) {
    const { timeoutMs } = session.options;
    const until = performance.now() + timeoutMs;
    const client = await connectBefore(session, until);
    let check = await checkSyncBefore(client, until);
    while (!check.inSync) {
      if (performance.now() + PAUSE_MS > until) throw await buildTimeoutError(client, timeoutMs, check);
      await pause(PAUSE_MS);
      check = await checkSyncBefore(client, until);
    }
    const { peers } = await fetchStatus(client);
    const away = peers.filter(({ state }) => state !== 'connected').length;
    if (away > 0) printDiagnostic(`${away} of ${peers.length} other peers not connected: not waited for`);
    await print(session.json ? '{"inSync":true}\n' : 'in sync\n');
    return undefined;
  },
};

/** A peer that is about to start is waited for too. */
async function connectBefore(session: CliSession, until: number): Promise<Connection> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await session.connect();
    } catch (error) {
      const isAway = error instanceof RumeurError && error.code === 'PEER_UNREACHABLE';
      if (!isAway || performance.now() + PAUSE_MS > until) throw error;
      if (isFirst) printDiagnostic(`${error.message}; waiting for it`);
      await pause(PAUSE_MS);
    }
  }
}

/** One comparison, in the time that is left: a linked peer that does not answer holds it up. */
async function checkSyncBefore(client: Connection, until: number): Promise<SyncCheck> {
  try {
    const leftMs = Math.max(1, Math.ceil(until - performance.now()));
    const { value } = await client.callWithin(leftMs, 'checkSync', {});
    return value as SyncCheck;
  } catch (error) {
    if (error instanceof RumeurError && error.code === 'TIMEOUT') return { inSync: false, timedOut: 1 };
    throw error;
  }
}

const fetchStatus = async (client: Connection): Promise<Status> =>
  (await client.call('status', {})).value as Status;

async function buildTimeoutError(
  client: Connection,
  timeoutMs: number,
  { timedOut = 0 }: SyncCheck,
): Promise<RumeurError> {
  const { peers } = await fetchStatus(client);
  const linked = peers.filter(({ state }) => state === 'connected');
  const apart = linked.filter(({ behind, ahead }) => behind + ahead > 0);
  const behind = apart.reduce((most, peer) => Math.max(most, peer.behind), 0);
  const isApart = linked.some(({ refused }) => refused !== undefined);
  const what = [
    ...(linked.length === 0 ? ['no other peer is connected'] : []),
    ...(timedOut > 0 ? ['a connected peer does not answer'] : []),
    ...linked.flatMap(({ name, url, refused = {} }) =>
      Object.entries(refused).map(
        ([bucket, why]) => `bucket '${bucket}' is not replicated with ${name ?? url ?? '?'}, ${why}`,
      ),
    ),
    ...(apart.length > 0
      ? [
          `${apart.length} of ${linked.length} connected peers differ, and up to ${behind} writes are missing here`,
        ]
      : []),
  ];
  return new RumeurError(
    'TIMEOUT',
    `not in sync within ${timeoutMs} ms: ${what.join('; ') || 'see the status'}`,
    {
      hint: isApart
        ? 'give these buckets the same policies in the configs of both'
        : 'the command status shows who is how far behind; --timeout waits longer',
    },
  );
}
