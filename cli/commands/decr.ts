import { COMMIT_FLAGS, type CommandModule } from '../command.ts';
import { updateCounter, COUNTER_TTL } from '../command-helpers/update-counter.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'a key in a counter bucket'],
      ['[by]', 'an integer (default: 1)'],
    ],
    options: [COUNTER_TTL, ...COMMIT_FLAGS],
    details: 'Prints the new value at this peer. The value can be negative.',
    examples: ['policies decr stock --bucket visits', 'config1 decr stock 3 --bucket visits'],
  },
  run: (context) => updateCounter('decr', context),
};
