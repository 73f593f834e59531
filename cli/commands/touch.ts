import { RumeurError } from '../../src/model/base/errors.ts';
import { type CommandModule, getArgument, parseTtlOption, TTL_FLAG } from '../command.ts';
import { print } from '../output.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'the key']],
    options: [TTL_FLAG],
    details: 'Prints OK. If the key does not exist, prints a message on stderr and exits with code 1.',
    examples: ['config1 touch session:7 --ttl 30m'],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const ttl = parseTtlOption(context);
    const client = await cliSession.connect();
    const { value } = await client.call('touch', key, cliSession.eventOptions(ttl));
    if (cliSession.json) await print(`${JSON.stringify(value)}\n`);
    if (!value.found) {
      throw new RumeurError('NOT_FOUND', `no such key: ${JSON.stringify(key)}`);
    }
    if (!cliSession.json) await print('OK\n');
    return undefined;
  },
};
