import { COMMIT_FLAGS, type CommandModule } from '../command.ts';
import { BOUND_FLAGS, updateCounter, COUNTER_TTL } from '../command-helpers/update-counter.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'a key in a counter bucket'],
      ['[by]', 'an integer (default: 1)'],
    ],
    options: [COUNTER_TTL, ...BOUND_FLAGS, ...COMMIT_FLAGS],
    details: 'Prints the new value at this peer. Concurrent increments at different peers all count.',
    examples: [
      'policies incr page --bucket visits',
      'policies incr page 10 --bucket visits',
      'policies incr requests:ada --ttl 1m --bucket visits',
    ],
  },
  run: (context) => updateCounter('incr', context),
};
