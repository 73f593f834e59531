import {
  CONSISTENCY,
  getTextOption,
  LIMIT_FLAG,
  parseLimitOption,
  TAG_FLAG,
  type CommandModule,
} from '../command.ts';
import { printNames, warnIfPattern } from '../output.ts';
import { listFirstNames } from '../list-pages.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['[prefix]', 'only keys with this prefix']],
    options: [TAG_FLAG, LIMIT_FLAG, CONSISTENCY],
    details: `Prints one per line, as a JSON string if it has a control character. With --json, prints one
      array.`,
    examples: ['config1 keys', 'config1 keys user: --limit 10', 'config1 ls --tag customer:7 --json'],
  },

  async run(context) {
    const { cliSession } = context;
    const [prefix] = context.arguments;
    const limit = parseLimitOption('keys', context);
    const client = await cliSession.connect();
    const options = cliSession.eventOptions({ prefix: prefix ?? '', tag: getTextOption(context, 'tag') });
    const count = await printNames(listFirstNames(client, 'keys', [], options, limit), cliSession.json);
    if (count === 0) warnIfPattern(prefix);
    return undefined;
  },
};
