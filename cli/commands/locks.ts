import type { LockState } from '../../src/contract/types/locks.js';
import type { CommandModule } from '../command.js';
import { print } from '../output.js';
import { formatTable } from '../format/table.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details:
      'As the leader has them, each with the peer that was asked. Of those who wait, the next one comes first.',
    examples: ['config1 locks', 'config1 locks --json'],
  },

  async run({ session }) {
    const client = await session.connect();
    const { value } = await client.call('locks', session.eventOptions());
    const { held, pending } = value as LockState;
    const rows = [...held, ...pending].map(({ name, mode, by, fencingToken }) => [
      name,
      mode,
      by,
      String(fencingToken ?? 'waits'),
    ]);
    await print(
      session.json ? `${JSON.stringify(value)}\n` : formatTable(['lock', 'mode', 'peer', 'token'], rows),
    );
    return undefined;
  },
};
