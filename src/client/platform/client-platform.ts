import type { Manager } from 'socket.io-client';
import type { ErrorBody } from '../../model/base/errors.ts';
import type { FailedAttempt } from './socket-internals.ts';

/** The parts of a `Connection` that differ between Node.js and browsers. */
export interface ClientPlatform {
  readonly isBrowser?: true;
  /**
   * Sets the HTTP agent for one attempt to connect. It destroys the sockets when that connection has ended.
   * @param customAgent the caller's agent, if any
   */
  readonly trackSockets?: (manager: Manager, url: string, customAgent: unknown) => void;
  /** Runs a callback after the I/O events of the current iteration of the event loop. */
  readonly runAfterIo?: (callback: () => void) => void;
  readonly explainFailure: (attempt: FailedAttempt) => ErrorBody | Promise<ErrorBody>;
}
