import type { InviteResult } from '../../src/contract/schemas/admin.js';
import { type CommandModule, getTextOption, parseTtlOption } from '../command.js';
import { formatDuration } from '../format/units.js';
import { printDiagnostic, print } from '../output.js';
import { isOnLoopback } from '../target-peer.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [
      ['--expires <time>', 'how long it holds: 30s, 2h, at most 1d (default: 10m)'],
      [
        '--address <url>',
        'where the new one reaches this peer (default: advertise, else an address of this machine)',
      ],
    ],
    details: `Prints an invitation for join: the address and the fingerprint of this peer, and a secret. Whoever uses it first may read and
write everything, so pass it on as you would a password. A restart of this peer ends it.`,
    examples: [
      'config1 invite',
      'config1 invite --expires 1h --address db.example:3001',
      'config1 invite | ssh host2 rumeur join',
    ],
  },

  async run(context) {
    const { session } = context;
    const { ttlMs } = parseTtlOption(context, 'expires');
    const client = await session.connect();
    const { value } = await client.call('invite', { ttlMs, url: getTextOption(context, 'address') });
    const { invitation } = value as InviteResult;
    await print(`${session.json ? JSON.stringify(value) : invitation}\n`);
    printDiagnostic(`(once, ${ttlMs === undefined ? '10 minutes' : formatDuration(ttlMs)})`);
    if (isOnLoopback(invitation))
      printDiagnostic(
        'only this machine reaches that address: for others set "host": "0.0.0.0", or give --address',
      );
    return undefined;
  },
};
