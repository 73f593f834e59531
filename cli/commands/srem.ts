import type { CommandModule } from '../command.ts';
import { changeSetMembers } from '../command-helpers/change-set-members.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'a key in a set bucket'],
      ['<member...>', 'the strings to remove, at most 1000'],
    ],
    details: `Prints the number of members removed. To remove all members that this peer has seen, use delete
      <key>.`,
    examples: ['policies srem article history --bucket tags'],
  },
  run: (context) => changeSetMembers('srem', context),
};
