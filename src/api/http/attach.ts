import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { toRumeurError } from '../../data/base/errors.js';
import type { PeerService } from '../service.js';
import type { HttpOptions } from './app.js';
import { ConsoleFiles } from './console.js';

/** Requests of one connection that may wait behind the one that is being answered. */
const MOST_WAITING = 100;

/**
 * Answers the requests that come to `server`, which itself listens nowhere. The framework is loaded with the first one: a
 * peer that nobody asks over HTTP is not held up by it.
 * @returns the way to have that done now
 */
export function attachHttp(server: Server, service: PeerService, options: HttpOptions): () => Promise<void> {
  let handle: RequestListener | undefined;
  let opening: Promise<void> | undefined;
  const open = async (): Promise<void> => {
    const { openApp } = await import('./app.js');
    handle = await openApp(service, options);
  };
  const prepare = (): Promise<void> =>
    (opening ??= open().catch((thrown: unknown) => options.report(toRumeurError(thrown), 'http')));
  const files = new ConsoleFiles(options.fellows ?? [], options.report);
  const answer = (request: IncomingMessage, response: ServerResponse, isAdmitted = true): void => {
    if (isAdmitted && files.serve(request, response)) return;
    if (handle) handle(request, response);
    else void prepare().then(() => (handle ? handle(request, response) : response.destroy()));
  };
  const { reception } = options;
  const turns = new Turns(
    reception
      ? (request, response) =>
          reception.receive(request, response, (isAdmitted) => answer(request, response, isAdmitted))
      : answer,
  );
  server.on('request', (request, response) => turns.take(request, response));
  return prepare;
}

type Exchange = readonly [IncomingMessage, ServerResponse];

/** What one connection sends without waiting is done one after the other: each request sees what those before it have done. */
class Turns {
  readonly #handle: RequestListener;
  /** The first of each is being answered. */
  readonly #waiting = new WeakMap<Socket, Exchange[]>();

  constructor(handle: RequestListener) {
    this.#handle = handle;
  }

  take(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    let waiting = this.#waiting.get(socket);
    if (!waiting) this.#waiting.set(socket, (waiting = []));
    const count = waiting.push([request, response]);
    if (count === 1) this.#begin(waiting);
    else if (count > 1 + MOST_WAITING) {
      waiting.length = 1;
      socket.destroy();
    }
  }

  #begin(waiting: Exchange[]): void {
    if (!waiting[0]) return;
    const [request, response] = waiting[0];
    const { socket } = request;
    response.on('close', () => {
      waiting.shift();
      if (!socket.destroyed) this.#begin(waiting);
    });
    this.#handle(request, response);
  }
}
