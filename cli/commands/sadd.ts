import type { CommandModule } from '../command.ts';
import { changeSetMembers } from '../command-helpers/change-set-members.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'a key in a set bucket'],
      ['<member...>', 'the strings to add, at most 1000'],
    ],
    details: 'Prints the number of new members. An add wins over a concurrent remove.',
    examples: ['policies sadd article travel history --bucket tags'],
  },
  run: (context) => changeSetMembers('sadd', context),
};
