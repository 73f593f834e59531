import { type CommandModule, getArgument, getTextOption, usageError } from '../command.ts';

const ACTIONS = ['list', 'status', 'pause', 'resume', 'resync', 'retry', 'remove', 'verify', 'run'] as const;

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<action>', ACTIONS.join(', ')],
      ['[name]', 'the connector; optional for status and run'],
    ],
    options: [
      ['--file <path>', 'verify, run: a JSON file with "connectors" (default: the config)'],
      ['--repair', 'verify: correct the differences'],
    ],
    choices: { '<action>': ACTIONS },
    details: `"list" shows the state of each connector, and "status" adds its last error and its dead letters
      (the keys that it could not deliver). "retry" delivers those keys again. "pause" suspends delivery until
      "resume", also across restarts. "resync" copies everything again, and deletes the target's keys that the
      source lacks. The connector handles these requests in the background. "verify" compares the
      source with the target, and exits with code 4 if differences remain. "remove" forgets a stopped
      connector, and leaves its target unchanged. "run" runs connectors in this process until Ctrl-C. "list"
      and "status" need the grant "read *:*", and the other actions need "admin *:*".`,
    examples: [
      'config1 connector list',
      'config1 connector status orders-to-pg',
      'config1 connector verify orders-to-pg --repair',
      '--url localhost:3001,localhost:3002 connector run --file connectors.json',
    ],
  },

  async run(context) {
    const { cliSession } = context;
    const action = ACTIONS.find((candidate) => candidate === getArgument(context, 0));
    const name = context.arguments[1];
    const file = getTextOption(context, 'file');
    const repair = context.options['repair'] === true;
    if (!action) throw usageError('connector', `expected one of ${ACTIONS.join(', ')}`);
    if (repair && action !== 'verify') throw usageError('connector', '--repair applies only to verify');
    if (file !== undefined && action !== 'verify' && action !== 'run') {
      throw usageError('connector', '--file applies only to verify and run');
    }
    if (cliSession.options.bucket !== undefined) {
      throw usageError(
        'connector',
        '--bucket does not apply: the definition of a connector names its source',
      );
    }
    const actions = await import('../connector/actions.ts');
    if (action === 'run') {
      await actions.run(cliSession, name, file);
      return undefined;
    }
    if (action === 'list' || action === 'status') {
      await actions.show(cliSession, name, action);
      return undefined;
    }
    if (name === undefined) throw usageError('connector', `${action} needs the name of a connector`);
    if (action === 'verify') return actions.verify(cliSession, name, file, repair);
    await actions.request(cliSession, name, action);
    return undefined;
  },
};
