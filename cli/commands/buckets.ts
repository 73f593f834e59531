import type { CommandModule } from '../command.ts';
import { printResult } from '../output.ts';
import { formatKeyCount, formatTable } from '../format/table.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Lists the buckets of the peer's config and those created with bucket create. The policy
      determines how concurrent writes to a key are resolved.
      For a set bucket, the count is the number of members.`,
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
