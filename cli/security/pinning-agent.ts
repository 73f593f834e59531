import { once } from 'node:events';
import { Agent, type RequestOptions } from 'node:https';
import type { Duplex } from 'node:stream';
import { connect, type TLSSocket } from 'node:tls';

/** How a peer is known for the one that is meant. */
export interface ServerVerifier {
  /** In PEM. Default: those that Node.js trusts. */
  readonly ca?: string | string[];
  /** @throws RumeurError where it is not */
  judge(socket: TLSSocket): void;
}

/**
 * Hands a connection to its request only when the check has passed, so that not a byte is written before. WebSocket, polling and
 * every reconnection come through here.
 */
export class PinningAgent extends Agent {
  readonly #verifier: ServerVerifier;

  constructor(check: ServerVerifier) {
    super();
    this.#verifier = check;
  }

  override createConnection(
    { host, port, servername }: RequestOptions,
    done: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const { ca } = this.#verifier;
    // Node's verdict is one that the check may ask for: a pinned key has neither a CA, nor names, nor dates.
    const socket = connect({
      host: host ?? undefined,
      port: Number(port),
      servername,
      ca,
      rejectUnauthorized: false,
    });
    once(socket.setNoDelay(), 'secureConnect')
      .then(() => this.#verifier.judge(socket))
      .then(
        () => done(null, socket),
        (error: unknown) => done(error as Error, socket.destroy()),
      );
  }
}
