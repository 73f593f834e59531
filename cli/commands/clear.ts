import { BULK_DELETE_OPTIONS, runBulkDelete } from '../command-helpers/bulk-delete.ts';
import type { CommandModule } from '../command.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['[prefix]', 'delete the keys that start with this text; required without --all']],
    options: BULK_DELETE_OPTIONS,
    details: 'Prints how many keys were deleted.',
    examples: [
      'config1 clear session:',
      'config1 clear session: --dry-run',
      'config1 clear --all --bucket cache',
    ],
  },

  run: (context) => runBulkDelete('clear', context, { prefix: context.arguments[0] }),
};
