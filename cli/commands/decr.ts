import { COMMIT_FLAGS, type CommandModule } from '../command.js';
import { updateCounter, COUNTER_TTL } from '../counter-update.js';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'the key, in a bucket with the policy counter'],
      ['[by]', 'a whole number (default: 1)'],
    ],
    options: [COUNTER_TTL, ...COMMIT_FLAGS],
    details: 'Prints the sum as this peer then knows it. It may fall below zero.',
    examples: ['config1 decr stock --bucket visits', 'config1 decr stock 3 --bucket visits'],
  },
  run: (context) => updateCounter('decr', context),
};
