import { Buffer } from 'node:buffer';
import { TokenBuckets } from '../../model/base/token-bucket.ts';
import { MAX_SUMMARY_BYTES } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { MessageHandlers, InputHandlers, Component } from '../core/component.ts';
import type { Flood } from '../sync/flood.ts';

/**
 * Limits the status requests of one link that this peer answers, because it builds a summary for each, and a
 * backlog arrives at once after a pause. The rate is sufficient even if every peer of a cluster is monitored.
 */
const REQUEST_RATE = { burst: 200, perMs: 0.1 };

/** Passes status requests and responses between the flood and the services, without interpreting them. */
export class StatusMessages implements Component {
  readonly name = 'status';
  readonly #flood: Flood;
  readonly #budgets = new TokenBuckets<Link>(REQUEST_RATE);

  readonly handlers: MessageHandlers = {
    statusRequest: (turn, link, request) => {
      if (this.#budgets.get(link).trySpend(turn.now)) turn.deliver(request);
    },
    statusResponse: (turn, _link, response) => turn.deliver(response),
  };

  readonly inputs: InputHandlers = {
    statusRequest: (turn, input) =>
      this.#flood.request(turn, { ...input, type: 'statusRequest', ...this.#flood.nextHeader() }),
    statusResponse: (turn, { to, round, text }) => {
      if (Buffer.byteLength(text) <= MAX_SUMMARY_BYTES) {
        this.#flood.respond(turn, { type: 'statusResponse', to, round, text });
      } else {
        turn.log(
          'warn',
          'summary-too-large',
          'cannot answer a status request: the summary of this peer is too large',
        );
      }
    },
  };

  constructor(flood: Flood) {
    this.#flood = flood;
  }
}
