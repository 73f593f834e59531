import { RumeurError } from '../../src/model/base/errors.js';
import type { Leadership, Remains } from '../../src/model/consensus/leadership.js';
import { type CommandModule, rest } from '../command.js';
import { EXIT } from '../exit-codes.js';
import { planText, remainsText, votersText } from '../format/leader-status.js';
import { print } from '../output.js';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['[bucket]', 'one with a leader (default: locks, else default, else the only one)'],
      ['[peer...]', 'all who are to vote from now on, by address, name or id'],
    ],
    options: [
      ['--refound', 'most voters are lost for good: tell what it would cost to go on from this peer alone'],
      ['--accept-data-loss', 'with --refound: do it'],
    ],
    details: `A change takes a majority of the old voters and of the new, and loses nothing. Of three voters one may fail, of
five two; an even number is no better than one less. --refound alone changes nothing, and ends with exit code 4.`,
    examples: ['config1 voters', 'config1 voters locks node1 node2 node4', 'config1 voters locks --refound'],
  },

  async run(context) {
    const { session, options } = context;
    const [bucket, ...peers] = rest(context, 0);
    const [isRefound, acceptDataLoss] = [options['refound'] === true, options['acceptDataLoss'] === true];
    if (isRefound ? bucket === undefined || peers.length > 0 : acceptDataLoss)
      throw new RumeurError(
        'ARGUMENT_INVALID',
        'a bucket is founded anew by its name, with --refound and without peers',
      );
    const client = await session.connect();
    const show = (value: unknown, text: string): Promise<void> =>
      print(session.json ? `${JSON.stringify(value)}\n` : text);
    if (acceptDataLoss) {
      const { value } = await client.call('refound', { bucket, acceptDataLoss });
      await show(value, remainsText(String(bucket), value as Remains));
      return undefined;
    }
    const answer =
      peers.length > 0 ? client.call('setVoters', peers, { bucket }) : client.call('voters', { bucket });
    const leadership = (await answer).value as Leadership;
    await show(leadership, isRefound ? planText(String(bucket), leadership) : votersText(leadership));
    return isRefound ? EXIT.refused : undefined;
  },
};
