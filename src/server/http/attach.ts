import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import { toRumeurError } from '../../model/base/errors.js';
import type { Dispatcher } from '../../services/dispatcher.js';
import type { HttpOptions } from './app.js';
import { ConsoleFiles } from './console-files.js';

/**
 * Answers the requests that come to `server`, which itself listens nowhere. The framework is loaded with the first one: a
 * peer that nobody asks over HTTP is not held up by it.
 * @returns the way to have that done now
 */
export function attachHttp(
  server: Server,
  dispatcher: Dispatcher,
  options: HttpOptions,
): () => Promise<void> {
  let handle: RequestListener | undefined;
  let opening: Promise<void> | undefined;
  const open = async (): Promise<void> => {
    const { openApp } = await import('./app.js');
    handle = await openApp(dispatcher, options);
  };
  const prepare = (): Promise<void> =>
    (opening ??= open().catch((thrown: unknown) => options.report(toRumeurError(thrown), 'http')));
  const files = new ConsoleFiles(options.fellows ?? [], options.report);
  const answer = (request: IncomingMessage, response: ServerResponse, isAdmitted = true): void => {
    if (isAdmitted && files.serve(request, response)) return;
    if (handle) handle(request, response);
    else void prepare().then(() => (handle ? handle(request, response) : response.destroy()));
  };
  const { httpAuth } = options;
  server.on(
    'request',
    httpAuth
      ? (request, response) =>
          httpAuth.receive(request, response, (isAdmitted) => answer(request, response, isAdmitted))
      : answer,
  );
  return prepare;
}
