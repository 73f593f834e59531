import { CONSISTENCY, getArgument, LIMIT_FLAG, parseLimitOption, type CommandModule } from '../command.ts';
import { printNames } from '../output.ts';
import { listFirstNames } from '../list-pages.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'a key in a set bucket']],
    options: [LIMIT_FLAG, CONSISTENCY],
    details: `Prints them in byte order, in the format of the command keys.`,
    examples: ['policies smembers article --bucket tags'],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const limit = parseLimitOption('smembers', context);
    const client = await cliSession.connect();
    const pages = listFirstNames(client, 'smembers', [key], cliSession.eventOptions(), limit);
    await printNames(pages, cliSession.json);
    return undefined;
  },
};
