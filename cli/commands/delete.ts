import { RumeurError } from '../../src/model/base/errors.ts';
import {
  parseConditionOptions,
  parseContextOption,
  IF_VERSION,
  getArgument,
  COMMIT_FLAGS,
  parseCommitFlags,
  type CommandModule,
} from '../command.ts';
import { print } from '../output.ts';

const PATTERN_HINT = 'a key is not a pattern: use clear <prefix> or invalidate <pattern> to delete many keys';

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'the key']],
    options: [
      ['--context <text>', 'delete the values that get --siblings returned with this causal context'],
      ...COMMIT_FLAGS,
      IF_VERSION,
    ],
    details: 'Prints OK. If the key does not exist, prints a message on stderr and exits with code 1.',
    examples: ['config1 delete city', 'config1 rm city'],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const client = await cliSession.connect();
    const { value } = await client.call(
      'delete',
      key,
      cliSession.eventOptions({
        ...parseContextOption(context),
        ...parseConditionOptions(context),
        ...parseCommitFlags(context),
      }),
    );
    if (cliSession.json) await print(`${JSON.stringify(value)}\n`);
    if (!value.found) {
      const advice = key.includes('*') ? { hint: PATTERN_HINT } : {};
      throw new RumeurError('NOT_FOUND', `no such key: ${JSON.stringify(key)}`, advice);
    }
    if (!cliSession.json) await print('OK\n');
    return undefined;
  },
};
