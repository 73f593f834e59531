import type { ErrorBody } from '../../model/base/errors.js';

/** What is known about a failed attempt to connect. */
export interface FailedAttempt {
  readonly url: string;
  /** The code of the system error, if the platform reveals it. */
  readonly code: string | undefined;
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;
  readonly body: string;
  /** Replaces the hint for a peer that requires TLS. */
  readonly tlsHint: string | undefined;
}

/** The parts of a `Connection` that differ between Node.js and browsers. */
export interface ClientPlatform {
  /**
   * Returns the HTTP agent for one attempt to connect. Call `release` when that connection has ended.
   * @param customAgent the caller's agent, if any
   */
  readonly trackSockets?: (url: string, customAgent: unknown) => { agent: object; release: () => void };
  readonly explainFailure: (attempt: FailedAttempt) => ErrorBody | Promise<ErrorBody>;
}
