import { getArgument, type CommandModule } from '../command.ts';
import { printStream } from '../print-stream.ts';
import { printDiagnostic, formatName } from '../output.ts';
import { isBinaryText, sizeOfBytes } from '../../src/model/base/stored-value.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<pattern>', 'a topic pattern; * matches any characters']],
    details: `Prints "<topic> <message as JSON>" for each new message at any peer. If the output is read too
      slowly, messages are dropped with a warning on stderr.`,
    examples: ['config1 subscribe "orders.*"', 'config1 subscribe "*" --json'],
  },

  async run(context) {
    const { cliSession } = context;
    const pattern = getArgument(context, 0);
    await printStream<'subscribe'>(cliSession, {
      open: (invoker) => invoker.stream('subscribe', [pattern]),
      activity: `listening to ${formatName(pattern)}`,
      format({ topic, message, from }) {
        const text = isBinaryText(message) ? `{"bytes":${sizeOfBytes(message)}}` : message;
        return cliSession.json
          ? `{"topic":${JSON.stringify(topic)},"message":${text},"from":${JSON.stringify(from)}}\n`
          : `${formatName(topic)} ${text}\n`;
      },
      recover(error) {
        if (error.code !== 'WATCH_OVERFLOW') throw error;
        printDiagnostic('messages were dropped because the output is read too slowly; subscribing again');
      },
    });
    return undefined;
  },
};
