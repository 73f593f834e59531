import { isJson } from '../../model/base/is-json.js';
import type { Core } from '../core/core.js';
import type { Handlers, Inputs, Part } from '../core/part.js';
import type { EphemeralBroadcast } from './ephemeral-broadcast.js';

/** Messages to whoever listens now, at any peer: at most once, never on a disk. */
export class PubSub implements Part {
  readonly name = 'topics';
  readonly handlers: Handlers;
  readonly inputs: Inputs;

  constructor(core: Core, ephemeral: EphemeralBroadcast) {
    this.handlers = {
      topic: (turn, link, message) => {
        if (!ephemeral.accept(turn, link, message)) return;
        if (!isJson(message.message)) {
          turn.reportViolation(link, 'a message that is not JSON');
          return;
        }
        turn.deliver({ topic: message.topic, message: message.message, from: message.peer });
        ephemeral.forward(turn, message, link);
      },
    };
    this.inputs = {
      publish: (turn, { topic, message }) => {
        turn.deliver({ topic, message, from: core.self.peer });
        ephemeral.forward(turn, { type: 'topic', ...ephemeral.next(), topic, message });
      },
    };
  }
}
