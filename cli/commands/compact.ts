import { newId } from '../../src/runtime/new-id.js';
import { compactStore } from '../../src/storage/offline-maintenance.js';
import type { CommandModule } from '../command.js';
import { print } from '../output.js';
import { formatSize } from '../format/units.js';
import { requireDataDir } from '../verify-store.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Gives the room back that the data directory of a stopped peer no longer needs: writes what stands in it anew, and
removes the rest. Needs as much room again meanwhile; a crash or a full disk costs nothing. A running peer does the same by itself when
less than half of its files stands.`,
    examples: ['config1 compact', 'config1 compact --json'],
  },

  async run({ session }) {
    const { before, after } = await compactStore(
      await requireDataDir(session, 'there is nothing to compact'),
      newId,
    );
    const text = `OK ${formatSize(before.fileBytes)} before, ${formatSize(after.fileBytes)} now\n`;
    await print(session.json ? `${JSON.stringify({ before, after })}\n` : text);
    return undefined;
  },
};
