import { relative } from 'node:path';
import { RumeurError } from '../../src/model/base/errors.ts';
import { pluralize } from '../../src/reporting/format.ts';
import { toDiskError } from '../../src/storage/disk-errors.ts';
import type { CommandModule } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { formatName, printResult } from '../output.ts';
import { PROGRAM_NAME } from '../program-name.ts';
import { DirectoryReset } from '../reset/directory-reset.ts';
import { findTargets, type KeptPath } from '../reset/find-targets.ts';

/** A data directory can be a home directory. `--json` lists all paths. */
const MAX_LISTED_PATHS = 20;

const CLUSTER_WARNING = `Writes that no other peer has are lost. If other peers of the cluster still run, they keep their data, and wait
for a deleted peer until you run \`${PROGRAM_NAME} <its config> decommission <name>\` at one of them.
A deleted peer that connects to them again is a new peer, and fetches that data. If secure, it needs a new invitation.`;

interface Report {
  readonly isDeleted: boolean;
  readonly directories: readonly { readonly path: string; readonly files: readonly string[] }[];
  readonly left: readonly KeptPath[];
}

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [['--accept-data-loss', 'perform the deletion']],
    details: `Without a config, covers the default peer and every peer in .rumeur and configs/.rumeur of the working
      directory. Refuses while one of them runs. Without --accept-data-loss, only lists what it would delete, and
      exits with 4. Leaves configs, backups, symbolic links and other files. If other peers of the cluster
      keep running, decommission the peer first, or they wait for it.`,
    examples: ['reset', 'reset --accept-data-loss', 'config1 reset --accept-data-loss'],
  },

  async run({ cliSession, options }) {
    const shouldDelete = options['acceptDataLoss'] === true;
    const { targets, left } = await findTargets(cliSession);
    const resets = targets.map((target) => new DirectoryReset(target));
    try {
      // Take all locks first, so that one running peer prevents the whole deletion.
      await lockAll(resets);
      if (shouldDelete) {
        for (const reset of resets) await explainDiskErrors(reset, reset.delete());
      }
    } finally {
      for (const reset of resets) await reset.release();
    }
    const directories = resets
      .filter(({ files }) => files.length > 0)
      .map(({ directory, files }) => ({ path: directory, files: files.map(({ name }) => name) }));
    const report = {
      isDeleted: shouldDelete,
      directories,
      left: [...left, ...resets.flatMap((reset) => reset.left)],
    };
    await printResult(cliSession, report, () => formatReport(report, cliSession.self));
    return shouldDelete || directories.length === 0 ? EXIT.done : EXIT.refused;
  },
};

/** @throws RumeurError `IN_USE`, which names every running peer */
async function lockAll(resets: readonly DirectoryReset[]): Promise<void> {
  const running: RumeurError[] = [];
  for (const reset of resets) {
    try {
      await explainDiskErrors(reset, reset.lock());
    } catch (error) {
      if (!(error instanceof RumeurError) || error.code !== 'IN_USE') throw error;
      running.push(error);
    }
  }
  if (running.length === 0) return;
  const peers = running.length === 1 ? 'that peer' : 'those peers';
  throw new RumeurError('IN_USE', running.map(({ message }) => message).join(', and '), {
    hint: `stop ${peers}, and run reset again. Nothing was deleted`,
    cause: running[0],
  });
}

const explainDiskErrors = ({ directory }: DirectoryReset, work: Promise<void>): Promise<void> =>
  work.catch((error: unknown) => {
    throw error instanceof RumeurError ? error : toDiskError(error, directory);
  });

const formatPath = (path: string): string => formatName(relative('', path) || '.');

function formatReport({ isDeleted, directories, left }: Report, self: string): string {
  const lines = directories.map(({ path, files }) => {
    const keyNote = files.includes('keys/key.pem') ? ", including the peer's private key" : '';
    const count = pluralize(files.length, 'file');
    return `${isDeleted ? 'deleted' : 'would delete'} ${count} of Rumeur in ${formatPath(path)}${keyNote}`;
  });
  if (directories.length === 0) {
    lines.push('nothing to delete. For data outside .rumeur, name a config that has its dataDir');
  }
  for (const { path, reason } of left.slice(0, MAX_LISTED_PATHS)) {
    lines.push(`${isDeleted ? 'left' : 'would leave'} ${formatPath(path)}: ${reason}`);
  }
  if (left.length > MAX_LISTED_PATHS) lines.push(`and ${left.length - MAX_LISTED_PATHS} more`);
  if (directories.length > 0) {
    lines.push('', CLUSTER_WARNING);
    if (!isDeleted) lines.push('', `Nothing was deleted. To delete, run: ${self} reset --accept-data-loss`);
  }
  return `${lines.join('\n')}\n`;
}
