import { CONSISTENCY, getTextOption, TAG_FLAG, type CommandModule } from '../command.ts';
import { printResult, warnIfPattern } from '../output.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['[prefix]', 'only keys with this prefix']],
    options: [TAG_FLAG, CONSISTENCY],
    details: 'Prints the number of keys that keys would list.',
    examples: ['config1 count', 'config1 count order: --tag customer:7'],
  },

  async run(context) {
    const { cliSession } = context;
    const [prefix] = context.arguments;
    const client = await cliSession.connect();
    const options = cliSession.eventOptions({ prefix, tag: getTextOption(context, 'tag') });
    const { value } = await client.callWithin(Infinity, 'count', options);
    await printResult(cliSession, value, `${value.count}\n`);
    if (value.count === 0) warnIfPattern(prefix);
    return undefined;
  },
};
