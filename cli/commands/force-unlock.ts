import { type CommandModule, getArgument } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { printDiagnostic, printResult, formatName } from '../output.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<name>', 'the name of the lock']],
    details: `The next waiter gets the lock immediately, with a higher fencing token. A former holder may keep
      running until its next renewal, within a third of its TTL. Requires the admin grant. Exits with code 1
      if the lock was not held.`,
    examples: ['leader1 forceUnlock backup'],
  },

  async run(context) {
    const { cliSession } = context;
    const name = getArgument(context, 0);
    const client = await cliSession.connect();
    const { value } = await client.call('forceUnlock', name, cliSession.eventOptions());
    const { holders } = value;
    const lines = holders.map(
      ({ by, fencingToken }) => `released: token ${fencingToken}, held through ${formatName(by)}\n`,
    );
    await printResult(cliSession, value, lines.join(''));
    if (holders.length > 0) return EXIT.done;
    printDiagnostic(`the lock ${formatName(name)} is not held`);
    return EXIT.notFound;
  },
};
