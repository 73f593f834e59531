import type { CompactionResult } from '../../src/contract/schemas/compaction.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { describeSizes, listCompactionNotes } from '../../src/reporting/describe-compaction.ts';
import type { CliSession } from '../cli-session.ts';
import type { CommandModule } from '../command.ts';
import { formatName, printResult } from '../output.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Rewrites the files of one peer, which may be running or stopped, and deletes the folder damaged.
      A running peer keeps serving. A crash or a full disk loses no data. The key of a deleted value stays
      until every member has the delete: the command lists what stays, and why. Requires the admin grant.`,
    examples: ['config1 compact', 'config1 compact --json'],
  },

  async run({ cliSession }) {
    const result = (await compactIfStopped(cliSession)) ?? (await compactRunning(cliSession));
    const lines = [`OK ${describeSizes(result)}`, ...listCompactionNotes(result, formatName)];
    await printResult(cliSession, result, `${lines.join('\n')}\n`);
    return undefined;
  },
};

/** The lock of the data directory shows whether the peer runs. Another peer may have the port of a stopped one. */
async function compactIfStopped(cliSession: CliSession): Promise<CompactionResult | undefined> {
  if (cliSession.hasUrl) return undefined;
  const config = await cliSession.config();
  if (config.storage === 'memory') return undefined;
  const { compactStoppedPeer } = await import('../../src/runtime/compact-stopped-peer.ts');
  try {
    return await compactStoppedPeer(config);
  } catch (error) {
    if (error instanceof RumeurError && error.code === 'IN_USE') return undefined;
    throw error;
  }
}

async function compactRunning(cliSession: CliSession): Promise<CompactionResult> {
  const client = await cliSession.connect();
  const { value } = await client.callWithin(Infinity, 'compact', {});
  return value;
}
