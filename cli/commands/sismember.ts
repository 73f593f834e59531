import { CONSISTENCY, getArgument, type CommandModule } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { printResult } from '../output.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'a key in a set bucket'],
      ['<member>', 'the string to look for'],
    ],
    options: [CONSISTENCY],
    details: 'Prints true, or prints false and exits with code 1.',
    examples: ['policies sismember article travel --bucket tags'],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const member = getArgument(context, 1);
    const client = await cliSession.connect();
    const { value: isMember } = await client.call('sismember', key, member, cliSession.eventOptions());
    await printResult(cliSession, isMember, `${isMember}\n`);
    return isMember ? EXIT.done : EXIT.notFound;
  },
};
