import type { CommandModule } from '../command.ts';
import { printResult } from '../output.ts';
import { formatTable } from '../format/table.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details:
      "Prints the leader's view of the locks, each with the peer that received the request. Waiters are listed in queue order.",
    examples: ['leader1 locks', 'config1 locks --json'],
  },

  async run({ cliSession }) {
    const client = await cliSession.connect();
    const { value } = await client.call('locks', cliSession.eventOptions());
    const { held, pending } = value;
    const rows = [...held, ...pending].map(({ name, mode, by, fencingToken }) => [
      name,
      mode,
      by,
      String(fencingToken ?? 'waiting'),
    ]);
    await printResult(cliSession, value, () => formatTable(['lock', 'mode', 'peer', 'token'], rows));
    return undefined;
  },
};
