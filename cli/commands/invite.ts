import { MAX_INVITATION_USES } from '../../src/contract/limits.ts';
import { formatLabels, type Labels, parseLabels } from '../../src/model/placement/selectors.ts';
import {
  type CommandContext,
  type CommandModule,
  getTextOption,
  parseInteger,
  parseDurationOption,
  usageError,
} from '../command.ts';
import { formatValidity } from '../format/security.ts';
import { formatTable } from '../format/table.ts';
import { printDiagnostic, printResult } from '../output.ts';
import { isLoopbackUrl } from '../../src/model/base/address-checks.ts';
import { formatDuration } from '../../src/reporting/format.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['[action]', 'list or revoke; without an action, creates an invitation'],
      ['[id]', 'the id of the invitation to revoke'],
    ],
    options: [
      ['--uses <count>', `how many peers the invitation admits, at most ${MAX_INVITATION_USES} (default: 1)`],
      ['--label <name=value>', 'a signed label of the new peer; may be repeated', 'repeated'],
      ['--expires <time>', 'how long the invitation is valid: 30s, 2h, at most 1d (default: 10m)'],
      [
        '--address <url>',
        'the address at which the new peer reaches this peer (default: the advertise setting, or an address of this machine)',
      ],
    ],
    choices: { '[action]': ['list', 'revoke'] },
    details: `Prints an invitation for join. Treat it like a password: a peer that joins can read and write
      all data. Only this peer knows its invitations, and a restart cancels them. Revoking one removes no
      member.`,
    examples: [
      'config1 invite',
      'config1 invite --uses 30 --expires 2h',
      'config1 invite --label shop=lyon --address db.example:3001',
      'config1 invite | ssh host2 rumeur join',
      'config1 invite list',
      'config1 invite revoke 5f3a9c01',
    ],
  },

  async run(context) {
    const [action, id] = context.arguments;
    // Reject options for `list` and `revoke`. `revoke --uses 5` would otherwise revoke all uses.
    const hasNoOptions = ['uses', 'label', 'expires', 'address'].every(
      (option) => context.options[option] === undefined,
    );
    if (action === undefined) {
      await create(context);
    } else if (action === 'list' && id === undefined && hasNoOptions) {
      await list(context);
    } else if (action === 'revoke' && id !== undefined && hasNoOptions) {
      await revoke(context, id);
    } else {
      throw usageError('invite', 'expected invite [options], invite list, or invite revoke <id>');
    }
    return undefined;
  },
};

async function create(context: CommandContext): Promise<void> {
  const { cliSession } = context;
  const ttlMs = parseDurationOption(context, 'expires');
  const usesText = getTextOption(context, 'uses');
  const uses =
    usesText === undefined ? undefined : parseInteger('invite', '--uses', usesText, 1, MAX_INVITATION_USES);
  const url = getTextOption(context, 'address');
  const labels = parseLabelOptions(context.options['label'] as string[] | undefined);
  const client = await cliSession.connect();
  const { value } = await client.call('invite', { ttlMs, uses, url, labels });
  const { invitation, id } = value;
  await printResult(cliSession, value, `${invitation}\n`);
  const capacity = uses === undefined || uses === 1 ? 'single use' : `${uses} uses`;
  const validity = ttlMs === undefined ? '10 minutes' : formatDuration(ttlMs);
  printDiagnostic(`(${capacity}, valid for ${validity} or until this peer restarts)`);
  printDiagnostic(`see the uses left with: ${cliSession.command} invite list`);
  printDiagnostic(`revoke it with: ${cliSession.command} invite revoke ${id}`);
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
}

async function list({ cliSession }: CommandContext): Promise<void> {
  const client = await cliSession.connect();
  const { value: invitations } = await client.call('invitations', {});
  const rows = invitations.map(({ id, uses, usesLeft, expiresAt, labels }) => [
    id,
    `${usesLeft} of ${uses}`,
    formatValidity(expiresAt),
    formatLabels(labels).join(' '),
  ]);
  await printResult(cliSession, invitations, () => formatTable(['id', 'uses left', 'valid', 'labels'], rows));
}

async function revoke({ cliSession }: CommandContext, id: string): Promise<void> {
  const client = await cliSession.connect();
  await client.call('revokeInvitation', id, {});
  await printResult(cliSession, { id }, 'OK\n');
}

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
