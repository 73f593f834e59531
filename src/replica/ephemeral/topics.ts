import { isJson } from '../../model/base/is-json.js';
import type { Core } from '../core/core.js';
import type { Handlers, Inputs, Part } from '../core/part.js';
import type { Waves } from './ephemeral-broadcast.js';

/** Messages to whoever listens now, at any peer: at most once, never on a disk. */
export class Topics implements Part {
  readonly name = 'topics';
  readonly handlers: Handlers;
  readonly inputs: Inputs;

  constructor(core: Core, waves: Waves) {
    this.handlers = {
      topic: (turn, link, message) => {
        if (!waves.isNews(turn, link, message)) return;
        if (!isJson(message.message)) {
          turn.suspect(link, 'a message that is not JSON');
          return;
        }
        turn.deliver({ topic: message.topic, message: message.message, from: message.peer });
        waves.spread(turn, message, link);
      },
    };
    this.inputs = {
      publish: (turn, { topic, message }) => {
        turn.deliver({ topic, message, from: core.self.peer });
        waves.spread(turn, { type: 'topic', ...waves.next(), topic, message });
      },
    };
  }
}
