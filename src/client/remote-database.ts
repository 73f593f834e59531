/**
 * The parts that the client of one peer and the cluster client share. Both import them, so that a bundler
 * puts nearly all eager code into one chunk, which compresses better than two.
 */
import { io } from 'socket.io-client';
import { LIMITS_EVENT } from '../contract/client-handshake.js';
import type { Database } from '../contract/database.js';
import type { Invoker } from '../contract/invoker.js';
import { CallGuard, Lifetime } from './close-and-abort-guard.js';
import { Connection } from './connection.js';
import { createDatabase, type TransactionLoader } from './create-database.js';
import { EphemeralKeys } from './ephemeral-keys.js';
import { SessionInvoker } from './sessions/session-invoker.js';

export interface ClientCredentials {
  readonly token?: string | undefined;
  readonly tls?: object | undefined;
}

export const toDatabase = (invoker: Invoker, loadTransactions: TransactionLoader): Database =>
  createDatabase(
    new CallGuard(new SessionInvoker(new EphemeralKeys(invoker)), new Lifetime()),
    loadTransactions,
  );

/** Creates every connection of the library, to a single peer and to each endpoint of a cluster. */
export function createConnection(
  url: string,
  { token, tls, timeoutMs }: ClientCredentials & { readonly timeoutMs: number },
  handshake: object,
): Connection {
  return new Connection(io, url, {
    timeoutMs,
    readyEvent: LIMITS_EVENT,
    socket: { auth: { ...handshake, token }, ...tls },
  });
}
