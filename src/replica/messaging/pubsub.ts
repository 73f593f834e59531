import { isJson } from '../../model/base/is-json.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { MessageHandlers, InputHandlers, Component } from '../core/component.js';
import type { TransientBroadcast } from './transient-broadcast.js';

/** Delivers topic messages to the current subscribers on all peers, at most once and without storing them. */
export class PubSub implements Component {
  readonly name = 'pubsub';
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;

  constructor(core: ReplicaCore, transient: TransientBroadcast) {
    this.handlers = {
      topic: (turn, link, message) => {
        if (!transient.accept(turn, link, message)) return;
        if (!isJson(message.message)) {
          turn.reportViolation(link, 'topic message is not valid JSON');
          return;
        }
        turn.deliver({ topic: message.topic, message: message.message, from: message.peer });
        transient.forward(turn, message, link);
      },
    };
    this.inputs = {
      publish: (turn, { topic, message }) => {
        turn.deliver({ topic, message, from: core.self.peer });
        transient.forward(turn, { type: 'topic', ...transient.nextHeader(), topic, message });
      },
    };
  }
}
