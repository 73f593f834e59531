import { COMMIT_FLAGS, type CommandModule } from '../command.ts';
import { BOUND_FLAGS, updateCounter, COUNTER_TTL } from '../command-helpers/update-counter.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'a key in a counter bucket'],
      ['[by]', 'an integer (default: 1)'],
    ],
    options: [COUNTER_TTL, ...BOUND_FLAGS, ...COMMIT_FLAGS],
    details: 'Prints the new value at this peer. Without --min, the value can become negative.',
    examples: ['policies decr stock --bucket visits', 'config1 decr stock 3 --min 0 --bucket visits'],
  },
  run: (context) => updateCounter('decr', context),
};
