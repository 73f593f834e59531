import type { Manager } from 'socket.io-client';
import type { ErrorBody } from '../../model/base/errors.js';

interface TransportError {
  readonly name?: string;
  readonly code?: string;
}

/**
 * The fields that socket.io-client adds to a `connect_error`. They are untyped and depend on the transport.
 */
export interface ConnectFailure extends Error {
  /** The error body from the peer's middleware. */
  readonly data?: unknown;
  readonly description?: { readonly error?: TransportError } | number;
  readonly context?: {
    readonly status?: number;
    readonly responseText?: string;
    readonly statusText?: TransportError;
  };
}

/** The parts of a `Connection` that differ between Node.js and browsers. */
export interface ClientPlatform {
  /**
   * Sets the HTTP agent for one attempt to connect. It destroys the sockets when that connection has ended.
   * @param customAgent the caller's agent, if any
   */
  readonly trackSockets?: (manager: Manager, url: string, customAgent: unknown) => void;
  readonly explainFailure: (
    url: string,
    failure: ConnectFailure,
    tlsHint?: string,
  ) => ErrorBody | Promise<ErrorBody>;
}
