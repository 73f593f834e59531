import { createInterface } from 'node:readline';
import { isTruncated, isInvitation } from '../../src/protocol/invitation.js';
import { type CommandModule, getRestArguments } from '../command.js';
import { printDiagnostic, print, formatName } from '../output.js';
import { command as addPeer } from './add-peer.js';

/** What is left of an invitation that has lost its beginning: as an address it would be quoted in an error. */
const REMAINS = /#|^[\w-]{20,}$/;

export const command: CommandModule = {
  usage: {
    arguments: [['[invitation...]', 'what invite has printed; without it, or with -, it is read from stdin']],
    details: `Works at a running peer, and before a first start. Without a config it writes rumeur.json, which commands in this folder
then find by themselves. Other users of this machine can see arguments for a moment, and stdin never. With the address of a
peer instead of an invitation it is another word for addPeer.`,
    examples: ['join', "config2 join 'rumeur://host1:3001/#k7Qm...'", 'config1 join http://10.0.0.7:3001'],
  },

  async run(context) {
    const words = getRestArguments(context, 0);
    // Several where a terminal has folded the invitation.
    const given = words.join('');
    const isAsked = given === '' || given === '-';
    if (!isAsked && words.length === 1 && !isInvitation(given) && !REMAINS.test(given))
      return addPeer.run(context);
    const { redeemInvitation: spend } = await import('../security/redeem-invitation.js');
    const { joined, remarks } = await spend(context.session, isAsked ? await askForInvitation() : given);
    const text = `member of ${JSON.stringify(joined.cluster)} with ${joined.members.map(formatName).join(', ')}`;
    await print(`${context.session.json ? JSON.stringify(joined) : text}\n`);
    for (const remark of remarks) printDiagnostic(remark);
    return undefined;
  },
};

/** Until it is whole, or nothing more comes. */
async function askForInvitation(): Promise<string> {
  const { stdin: input } = process;
  let invitation = '';
  if (input.isTTY) printDiagnostic('paste the invitation that invite has printed:');
  for await (const piece of createInterface({ input })) {
    invitation += piece;
    if (!isTruncated(invitation) || (piece === '' && invitation !== '')) break;
    if (input.isTTY) printDiagnostic('and the rest of it (Enter gives up):');
  }
  return invitation;
}
