import { isRecord } from '../../src/client/connection-errors.js';
import { required, type CommandModule } from '../command.js';
import { follow } from '../reconnecting-stream.js';
import { note, shownName } from '../output.js';

export const command: CommandModule = {
  usage: {
    arguments: [['<pattern>', 'topics; * stands for any characters']],
    details: `One message a line, <topic> <message as JSON>, as it is published at any peer, until interrupted. What is published while
nobody listens is gone. If the output is read too slowly, messages are dropped, with a warning on stderr.`,
    examples: ["config1 subscribe 'orders.*'", "config1 subscribe '*' --json"],
  },

  async run(context) {
    const { session } = context;
    const pattern = required(context, 0);
    await follow(session, {
      event: 'message',
      again: 'what was published in between is not shown',
      async begin(client) {
        await client.call('subscribe', pattern, { raw: true });
        note(`listening to ${shownName(pattern)} at ${client.url}`);
      },
      show(body) {
        if (!isRecord(body)) return '';
        const { topic, message, from } = body;
        const text = message instanceof Uint8Array ? `{"bytes":${message.length}}` : String(message);
        return session.json
          ? `{"topic":${JSON.stringify(topic)},"message":${text},"from":${JSON.stringify(from)}}\n`
          : `${shownName(String(topic))} ${text}\n`;
      },
      isOver({ code }) {
        if (code !== 'WATCH_OVERFLOW') return true;
        note('messages were dropped because the output is read too slowly; subscribing again');
        return false;
      },
    });
    return undefined;
  },
};
