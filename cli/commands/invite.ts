import { type Labels, parseLabels } from '../../src/model/placement/selectors.js';
import { type CommandModule, getTextOption, parseTtlOption, usageError } from '../command.js';
import { formatDuration } from '../format/units.js';
import { printDiagnostic, printResult } from '../output.js';
import { isLoopbackUrl } from '../../src/model/base/address-checks.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [
      ['--label <name=value>', 'a signed label of the new peer; may be repeated', 'repeated'],
      ['--expires <time>', 'how long the invitation is valid: 30s, 2h, at most 1d (default: 10m)'],
      [
        '--address <url>',
        'the address at which the new peer reaches this peer (default: the advertise setting, or an address of this machine)',
      ],
    ],
    details: `Prints a single-use invitation for the join command. It contains this peer's address and
      fingerprint, and a secret. The first peer to use it becomes a member, so treat it like a
      password. A member can read and write all data. Restarting this peer cancels the invitation.`,
    examples: [
      'config1 invite',
      'config1 invite --label shop=lyon',
      'config1 invite --expires 1h --address db.example:3001',
      'config1 invite | ssh host2 rumeur join',
    ],
  },

  async run(context) {
    const { cliSession } = context;
    const { ttlMs } = parseTtlOption(context, 'expires');
    const url = getTextOption(context, 'address');
    const labels = parseLabelOptions(context.options['label'] as string[] | undefined);
    const client = await cliSession.connect();
    const { value } = await client.call('invite', { ttlMs, url, labels });
    const { invitation } = value;
    await printResult(cliSession, value, `${invitation}\n`);
    const validity = ttlMs === undefined ? '10 minutes' : formatDuration(ttlMs);
    printDiagnostic(`(single use, valid for ${validity})`);
    if (isLoopbackUrl(invitation)) {
      printDiagnostic(
        'that address is reachable only from this machine: for other machines, set "host": "0.0.0.0" or pass --address',
      );
    } else if (url === undefined) {
      const { host } = new URL(invitation);
      printDiagnostic(
        `the new peer will dial ${host}: if it needs another address, as through NAT, pass --address`,
      );
    }
    return undefined;
  },
};

/** @throws RumeurError `ARGUMENT_INVALID` */
function parseLabelOptions(texts: readonly string[] | undefined): Labels | undefined {
  if (!texts) return undefined;
  const labels = parseLabels(texts);
  // A repeated name yields fewer labels than texts.
  if (Object.keys(labels).length === texts.length) return labels;
  throw usageError(
    'invite',
    'each --label must have the form name=value, such as shop=lyon, and a different name',
  );
}
