import { CONSISTENCY, getArgument, type CommandModule } from '../command.ts';
import { printResult } from '../output.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'a key in a set bucket']],
    options: [CONSISTENCY],
    details: 'Prints the number of members. A missing key has 0.',
    examples: ['policies scard article --bucket tags'],
  },

  async run(context) {
    const { cliSession } = context;
    const client = await cliSession.connect();
    const { value } = await client.call('scard', getArgument(context, 0), cliSession.eventOptions());
    await printResult(cliSession, value, `${value.count}\n`);
    return undefined;
  },
};
