import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import { toRumeurError } from '../../model/base/errors.ts';
import type { Dispatcher } from '../../services/dispatcher.ts';
import type { HttpOptions } from './app.ts';
import { ConsoleFiles } from './console-files.ts';

/**
 * Handles the requests that `server` receives. `server` does not listen on a port itself. Fastify is loaded
 * on the first request, so a peer that serves no HTTP requests starts faster.
 * @returns a function that loads Fastify immediately
 */
export function attachHttp(
  server: Server,
  dispatcher: Dispatcher,
  options: HttpOptions,
): () => Promise<void> {
  let handle: RequestListener | undefined;
  let opening: Promise<void> | undefined;
  const open = async (): Promise<void> => {
    const { openApp } = await import('./app.ts');
    handle = await openApp(dispatcher, options);
  };
  const prepare = (): Promise<void> => {
    opening ??= open().catch((thrown: unknown) => options.report(toRumeurError(thrown), 'http'));
    return opening;
  };
  const handleWhenOpen = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    await prepare();
    if (handle) handle(request, response);
    else response.destroy();
  };
  const files = new ConsoleFiles(
    options.demoPeerUrls ?? [],
    options.report,
    options.loginCommand,
    options.program,
  );
  const route = (request: IncomingMessage, response: ServerResponse, isAdmitted = true): void => {
    const isServed = isAdmitted && files.serve(request, response);
    if (isServed) return;
    if (handle) handle(request, response);
    else void handleWhenOpen(request, response);
  };
  const { httpAuth } = options;
  if (httpAuth) {
    server.on('request', (request, response) => {
      httpAuth.receive(request, response, (isAdmitted) => route(request, response, isAdmitted));
    });
  } else {
    server.on('request', route);
  }
  return prepare;
}
