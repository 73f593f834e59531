import { createInterface } from 'node:readline';
import { isTruncated, isInvitation } from '../../src/protocol/invitation.ts';
import { formatLabels } from '../../src/model/placement/selectors.ts';
import { type CommandModule, getRestArguments } from '../command.ts';
import { printDiagnostic, printResult, formatName } from '../output.ts';
import { command as addPeer } from './add-peer.ts';

/**
 * Matches an invitation whose beginning was cut off. Such text must not be parsed as an address, because the
 * parse error would print the invitation's secret.
 */
const INVITATION_FRAGMENT = /#|^[\w-]{20,}$/;

export const command: CommandModule = {
  usage: {
    arguments: [['[invitation...]', 'the output of invite; read from stdin if omitted or -']],
    options: [['--merge']],
    details: `Works on a running peer, or before the first start. Without a config, it writes rumeur.json,
      which later commands in this directory use by default. Prefer stdin, because other users of this machine
      can briefly see arguments. With a peer address instead of an invitation, join is an alias of addPeer.`,
    examples: ['join', 'config2 join < invitation.txt', 'config1 join http://10.0.0.7:3001'],
  },

  async run(context) {
    const words = getRestArguments(context, 0);
    // Join the arguments, because line wrapping in a terminal may have split the invitation into several
    // words.
    const argument = words.join('');
    const isFromStdin = argument === '' || argument === '-';
    const mayBeInvitation = words.length > 1 || isInvitation(argument) || INVITATION_FRAGMENT.test(argument);
    if (!isFromStdin && !mayBeInvitation) return addPeer.run(context);
    const { redeemInvitation } = await import('../security/redeem-invitation.ts');
    const invitation = isFromStdin ? await readInvitation() : argument;
    const merge = context.options['merge'] === true;
    const { joined, remarks } = await redeemInvitation(context.cliSession, invitation, merge);
    const text = `member of ${JSON.stringify(joined.cluster)} with ${joined.members.map(formatName).join(', ')}`;
    await printResult(context.cliSession, joined, `${text}\n`);
    const labels = formatLabels(joined.labels).join(' ');
    if (labels !== '') printDiagnostic(formatName(`labels ${labels}`));
    if (joined.members.includes(joined.name)) {
      printDiagnostic(
        `another member is also named ${formatName(joined.name)}. If that is this peer before a reset, remove it: getPeers shows its id for decommission. Otherwise, to distinguish them, set "dataDir" in this config to the present data directory, change "name", and restart`,
      );
    }
    for (const remark of remarks) printDiagnostic(remark);
    return undefined;
  },
};

/** Reads stdin until the invitation is complete or the input ends. */
async function readInvitation(): Promise<string> {
  const { stdin: input } = process;
  let invitation = '';
  if (input.isTTY) printDiagnostic('paste the invitation:');
  for await (const piece of createInterface({ input })) {
    invitation += piece;
    const isCancelled = piece === '' && invitation !== '';
    if (isCancelled || !isTruncated(invitation)) break;
    if (input.isTTY) printDiagnostic('paste the rest of the invitation (or press Enter to cancel):');
  }
  return invitation;
}
