import { RumeurError } from '../../src/model/base/errors.ts';
import { type CommandModule, getRestArguments } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { formatRecoveryPlan, formatRecoveryResult, formatVoters } from '../format/leader-status.ts';
import { printResult } from '../output.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['[bucket]', 'a leader bucket (default: "locks", else "default", else the only leader bucket)'],
      ['[peer...]', 'the complete new list of voters, by address, name or id'],
    ],
    options: [
      [
        '--recover-quorum',
        'after a permanent loss of quorum: show what a recovery from this peer would lose',
      ],
      ['--accept-data-loss', 'with --recover-quorum: perform the recovery'],
    ],
    details: `A change needs a majority of both the old and the new voters, and loses no data. Three or four
      voters tolerate one failure, and five tolerate two. --recover-quorum alone changes nothing and exits
      with code 4.`,
    examples: [
      'leader1 voters',
      'leader1 voters default leader1 leader2 leader4',
      'leader1 voters default --recover-quorum',
    ],
  },

  async run(context) {
    const { cliSession, options } = context;
    const [bucket, ...peers] = getRestArguments(context, 0);
    const isRecovery = options['recoverQuorum'] === true;
    const acceptDataLoss = options['acceptDataLoss'] === true;
    const isValidRecovery = isRecovery && bucket !== undefined && peers.length === 0;
    const hasRecoveryOption = isRecovery || acceptDataLoss;
    if (hasRecoveryOption && !isValidRecovery) {
      throw new RumeurError(
        'ARGUMENT_INVALID',
        'quorum recovery requires --recover-quorum and a bucket name, and does not accept a list of peers',
      );
    }
    const client = await cliSession.connect();
    if (acceptDataLoss) {
      const { value } = await client.call('recoverQuorum', { bucket, acceptDataLoss });
      await printResult(cliSession, value, () => formatRecoveryResult(String(bucket), value));
      return undefined;
    }
    if (isRecovery) {
      const { value } = await client.call('recoverQuorum', { bucket, dryRun: true });
      await printResult(cliSession, value, () => formatRecoveryPlan(String(bucket), value));
      return EXIT.refused;
    }
    const reply =
      peers.length > 0 ? client.call('setVoters', peers, { bucket }) : client.call('voters', { bucket });
    const leadership = (await reply).value;
    await printResult(cliSession, leadership, () => formatVoters(leadership));
    return undefined;
  },
};
