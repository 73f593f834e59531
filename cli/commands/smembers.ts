import { CONSISTENCY, getArgument, type CommandModule } from '../command.js';
import { printNames } from '../output.js';
import { listPages } from '../list-pages.js';

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'a key in a set bucket']],
    options: [CONSISTENCY],
    details: `Prints all members, one per line, in byte order. A member that contains a control character,
      such as a line break, is printed as a JSON string. With --json, prints one JSON array. An empty set
      prints nothing.`,
    examples: ['policies smembers article --bucket tags'],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const client = await cliSession.connect();
    await printNames(listPages(client, 'smembers', [key], cliSession.eventOptions()), cliSession.json);
    return undefined;
  },
};
