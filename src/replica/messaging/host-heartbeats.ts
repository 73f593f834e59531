import type { ReplicaCore } from '../core/replica-core.js';
import type { MessageHandlers, InputHandlers, Component } from '../core/component.js';
import type { TransientBroadcast } from './transient-broadcast.js';

/**
 * Carries the heartbeats of the hosts of ephemeral keys to all peers. The caller decides which hosts are
 * live, and passes the result back, because the preconditions of a write depend on it.
 */
export class HostHeartbeats implements Component {
  readonly name = 'hosts';
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;

  constructor(core: ReplicaCore, transient: TransientBroadcast) {
    this.handlers = {
      hostAlive: (turn, link, message) => {
        if (!transient.accept(turn, link, message)) return;
        turn.deliver({ host: message.host, link: link.id });
        transient.forward(turn, message, link);
      },
    };
    this.inputs = {
      hostAlive: (turn, { host }) =>
        transient.forward(turn, { type: 'hostAlive', ...transient.nextHeader(), host }),
      liveHosts: (_turn, { hosts }) => {
        core.liveHosts = hosts;
      },
    };
  }
}
