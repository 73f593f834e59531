import type { CommandModule } from '../command.ts';
import { printResult } from '../output.ts';
import { formatKeyCount, formatTable } from '../format/table.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Prints each policy and number of keys. A set bucket counts its members.`,
    examples: ['config1 buckets', 'config1 buckets --json'],
  },

  async run({ cliSession }) {
    const client = await cliSession.connect();
    const { value } = await client.call('buckets', {});
    const rows = Object.entries(value).map(([name, info]) => [name, info.policy, formatKeyCount(info)]);
    await printResult(cliSession, value, () => formatTable(['bucket', 'policy', 'keys'], rows));
    return undefined;
  },
};
