import { encodeRaw } from '../../src/contract/key-value-validation.ts';
import { getArgument, type CommandModule } from '../command.ts';
import { print } from '../output.ts';
import { toJsonText } from '../value-text.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<topic>', 'the topic name'],
      ['<message>', 'JSON if it parses as JSON, else a string'],
    ],
    details: 'Prints OK. The message is not stored, and its delivery is not confirmed.',
    examples: [`config1 publish orders.new '{"id": 42}'`],
  },

  async run(context) {
    const { cliSession } = context;
    const message = toJsonText(getArgument(context, 1), 'auto');
    const { limits } = await cliSession.target();
    // Throws if the message exceeds the limits.
    encodeRaw(message, limits);
    const client = await cliSession.connect();
    await client.call('publish', getArgument(context, 0), message, { raw: true });
    await print(cliSession.json ? 'null\n' : 'OK\n');
    return undefined;
  },
};
