import { CONSISTENCY, type CommandModule } from '../command.js';
import { printNames, warnIfPattern } from '../output.js';
import { listPages } from '../list-pages.js';

export const command: CommandModule = {
  usage: {
    arguments: [['[prefix]', 'only keys with this prefix']],
    options: [CONSISTENCY],
    details: `Prints all matching keys, one per line, in byte order. A key that contains a control character,
      such as a line break, is printed as a JSON string. With --json, prints one JSON array.`,
    examples: ['config1 keys', 'config1 keys user:', 'config1 ls --json'],
  },

  async run({ arguments: [prefix], cliSession }) {
    const client = await cliSession.connect();
    const options = cliSession.eventOptions({ prefix: prefix ?? '' });
    const count = await printNames(listPages(client, 'keys', [], options), cliSession.json);
    if (count === 0) warnIfPattern(prefix);
    return undefined;
  },
};
