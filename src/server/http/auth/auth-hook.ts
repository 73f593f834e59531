import type { IncomingMessage, ServerResponse } from 'node:http';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Pass } from '../../../services/dispatcher.js';
import type { Services } from '../../../services/services.js';

/** What stands before the HTTP API of a secure peer. */
export interface Reception {
  /** Sees each request first. @param next is called in its turn; one that is not admitted is for the app to refuse */
  receive(request: IncomingMessage, response: ServerResponse, next: (isAdmitted: boolean) => void): void;
  /** Puts itself before all routes that are added from now on. */
  guard(app: FastifyInstance, service: Services): void;
  passOf(request: Pick<FastifyRequest, 'raw'>): Pass;
}

declare module 'fastify' {
  interface FastifyInstance {
    readonly passOf: (request: FastifyRequest) => Pass;
  }
}
