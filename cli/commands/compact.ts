import { getCopyRule } from '../../src/config/copy-rule.ts';
import { newId } from '../../src/runtime/new-id.ts';
import { compactStore } from '../../src/storage/offline-maintenance.ts';
import { formatSize } from '../../src/reporting/format.ts';
import type { CommandModule } from '../command.ts';
import { printResult } from '../output.ts';
import { requireDataDir } from '../verify/check-store.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Rewrites the live data of a stopped peer and removes the rest. This temporarily needs free space
      for a second copy. A crash or a full disk loses no data. A running peer compacts automatically when less
      than half of its data on disk is live.`,
    examples: ['config1 compact', 'config1 compact --json'],
  },

  async run({ cliSession }) {
    const dataDir = await requireDataDir(cliSession, 'there is nothing to compact');
    const copyRule = getCopyRule(await cliSession.config());
    const { before, after } = await compactStore(dataDir, newId, copyRule);
    const text = `OK ${formatSize(before.fileBytes)} before, ${formatSize(after.fileBytes)} now\n`;
    await printResult(cliSession, { before, after }, text);
    return undefined;
  },
};
