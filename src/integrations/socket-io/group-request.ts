import { RumeurError } from '../../model/base/errors.ts';
import type { AdapterMessage } from './message.ts';

/** Handles one response, and returns whether it is the last one from that server. */
export type OnResponse = (response: AdapterMessage, from: string) => boolean;

/** Collects the responses to one request. It cannot complete before the owner has called `expect`. */
export class GroupRequest {
  readonly #timer: NodeJS.Timeout;
  readonly #onResponse: OnResponse;
  readonly #onEnd: (error: RumeurError | undefined) => void;
  /** The responses that arrived before `expect`. */
  readonly #early: { response: AdapterMessage; from: string }[] = [];
  #missing: Set<string> | undefined;
  #expected = 0;
  #failure: RumeurError | undefined;

  /** @param timer calls `timeOut` */
  constructor(
    timer: NodeJS.Timeout,
    onResponse: OnResponse,
    onEnd: (error: RumeurError | undefined) => void,
  ) {
    this.#timer = timer;
    this.#onResponse = onResponse;
    this.#onEnd = onEnd;
  }

  /** Names the servers that must respond. */
  expect(servers: ReadonlySet<string>): void {
    this.#missing = new Set(servers);
    this.#expected = servers.size;
    if (servers.size === 0) this.#onEnd(undefined);
    for (const { response, from } of this.#early.splice(0)) this.receive(response, from);
  }

  receive(response: AdapterMessage, from: string): void {
    if (!this.#missing) {
      this.#early.push({ response, from });
      return;
    }
    if (!this.#missing.has(from)) return;
    const { error } = response.data;
    if (error) {
      const problem = `Socket.IO server ${from} failed to respond: ${error.message}`;
      this.#failure ??= new RumeurError(error.code, problem, error);
    }
    const isLastFromServer = this.#onResponse(response, from);
    if (isLastFromServer) this.#missing.delete(from);
    if (this.#missing.size === 0) this.#onEnd(this.#failure);
  }

  restartTimer(): void {
    this.#timer.refresh();
  }

  /** @param outage why this server cannot use its database, if that is so */
  timeOut(outage: RumeurError | undefined): void {
    const received = this.#expected - (this.#missing?.size ?? 0);
    // Applications match this wording of Socket.IO's own adapters.
    const problem = `timeout reached: only ${received} responses received out of ${this.#expected}`;
    const hint = outage
      ? `restore this server's access to its database: ${outage.message}`
      : 'look for a listener that does not acknowledge, or for an overloaded server';
    this.#onEnd(this.#failure ?? new RumeurError('TIMEOUT', problem, { hint, cause: outage }));
  }
}
