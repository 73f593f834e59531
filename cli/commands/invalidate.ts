import { BULK_DELETE_OPTIONS, runBulkDelete } from '../command-helpers/bulk-delete.ts';
import { getTextOption, TAG_FLAG, type CommandModule } from '../command.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['[pattern]', 'a key pattern; * matches any characters']],
    options: [TAG_FLAG, ...BULK_DELETE_OPTIONS],
    details: `Includes the older writes that are still replicating. Prints how many values this peer had.`,
    examples: ['config1 invalidate "user:*:page"', 'config1 invalidate --tag user:7 --bucket cache'],
  },

  run: (context) =>
    runBulkDelete('invalidate', context, {
      pattern: context.arguments[0],
      tag: getTextOption(context, 'tag'),
    }),
};
