import { BULK_DELETE_OPTIONS, runBulkDelete } from '../bulk-delete.js';
import { getTextOption, type CommandModule } from '../command.js';

export const command: CommandModule = {
  usage: {
    arguments: [['[pattern]', 'keys; * stands for any characters']],
    options: [['--tag <tag>', 'only values that were written with this tag'], ...BULK_DELETE_OPTIONS],
    details: `Deletes values of a cache at every peer, also those that are still on their way, and prints how many the peer had.`,
    examples: ["config1 invalidate 'user:*:page'", 'config1 invalidate --tag user:7 --bucket cache'],
  },

  run: (context) =>
    runBulkDelete('invalidate', context, {
      pattern: context.arguments[0],
      tag: getTextOption(context, 'tag'),
    }),
};
