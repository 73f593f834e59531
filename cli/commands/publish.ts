import { encodeRaw } from '../../src/contract/values.js';
import { getArgument, type CommandModule } from '../command.js';
import { print } from '../output.js';
import { toJsonText } from '../value-text.js';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<topic>', 'what it is about'],
      ['<message>', 'JSON if it parses as JSON, else a string'],
    ],
    details: `Tells whoever listens to the topic now, at any peer, and prints OK. Nothing is kept, and nobody says whether anybody has listened.`,
    examples: [`config1 publish orders.new '{"id": 42}'`],
  },

  async run(context) {
    const { session } = context;
    const message = toJsonText(getArgument(context, 1), 'auto');
    const { limits } = await session.target();
    encodeRaw(message, limits);
    const client = await session.connect();
    await client.call('publish', getArgument(context, 0), message, { raw: true });
    await print(session.json ? 'null\n' : 'OK\n');
    return undefined;
  },
};
