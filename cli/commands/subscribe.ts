import { isRecord } from '../../src/client/connection-errors.js';
import { getArgument, type CommandModule } from '../command.js';
import { printStream } from '../reconnecting-stream.js';
import { printDiagnostic, formatName } from '../output.js';

export const command: CommandModule = {
  usage: {
    arguments: [['<pattern>', 'topics; * stands for any characters']],
    details: `One message a line, <topic> <message as JSON>, as it is published at any peer, until interrupted. What is published while
nobody listens is gone. If the output is read too slowly, messages are dropped, with a warning on stderr.`,
    examples: ["config1 subscribe 'orders.*'", "config1 subscribe '*' --json"],
  },

  async run(context) {
    const { session } = context;
    const pattern = getArgument(context, 0);
    await printStream(session, {
      event: 'message',
      again: 'what was published in between is not shown',
      async begin(client) {
        await client.call('subscribe', pattern, { raw: true });
        printDiagnostic(`listening to ${formatName(pattern)} at ${client.url}`);
      },
      show(body) {
        if (!isRecord(body)) return '';
        const { topic, message, from } = body;
        const text = message instanceof Uint8Array ? `{"bytes":${message.length}}` : String(message);
        return session.json
          ? `{"topic":${JSON.stringify(topic)},"message":${text},"from":${JSON.stringify(from)}}\n`
          : `${formatName(String(topic))} ${text}\n`;
      },
      isOver({ code }) {
        if (code !== 'WATCH_OVERFLOW') return true;
        printDiagnostic('messages were dropped because the output is read too slowly; subscribing again');
        return false;
      },
    });
    return undefined;
  },
};
