import type { ServerResponse } from 'node:http';
import { Transform } from 'node:stream';
import { RumeurError } from '../../model/base/errors.js';
import { FairShare } from '../../model/base/fair-share.js';
import type { TableRegistry } from '../../model/base/table-registry.js';

/** Bytes of bodies and answers that all requests together may have under way. */
const MAX_BYTES = 128 * 2 ** 20;
/** Smaller ones do not count: connections are bounded too. */
const MAX_UNCOUNTED_BYTES = 2 ** 16;
/** An answer of which nobody reads anything for so long is cut off, milliseconds. */
const READ_TIMEOUT_MS = 30_000;

/** Bounds what requests take in memory while they come in, and answers until they are read. */
export class InflightBytesLimiter {
  /** What each request has taken. */
  readonly #reserved = new Map<ServerResponse, number>();
  readonly #shares = new FairShare(MAX_BYTES);
  readonly #findCaller: (response: ServerResponse) => string | undefined;

  /** @param findCaller returns the caller whose share a response uses; `undefined` if it has no share */
  constructor(tables: TableRegistry, findCaller: (response: ServerResponse) => string | undefined) {
    this.#findCaller = findCaller;
    tables.register('http_body_bytes', MAX_BYTES, () => this.#shares.total);
  }

  /** Takes room until the answer has left, or its connection has closed. @throws `OVERLOADED` when there is not enough */
  reserve(response: ServerResponse, bytes: number): void {
    if (bytes <= MAX_UNCOUNTED_BYTES) return;
    if (this.#shares.hasRoom(this.#findCaller(response), bytes)) return this.#charge(response, bytes);
    throw new RumeurError('OVERLOADED', `requests and answers of ${this.#shares.total} bytes are under way`, {
      hint: 'send fewer large ones at a time',
    });
  }

  /**
   * Takes room for an answer that is about to leave. @param isCommitted what it tells of cannot be taken back: it is answered
   * whatever room there is. @throws as `reserve`
   */
  reserveResponse(response: ServerResponse, bytes: number, isCommitted: boolean): void {
    if (bytes <= MAX_UNCOUNTED_BYTES) return;
    if (isCommitted) this.#charge(response, bytes);
    else this.reserve(response, bytes);
    response.setTimeout(READ_TIMEOUT_MS, () => response.req.socket.destroy());
  }

  #charge(response: ServerResponse, bytes: number): void {
    const { socket } = response.req;
    // An answer that was never begun hears nothing of the end of its connection.
    if (socket.destroyed) return;
    const before = this.#reserved.get(response);
    this.#reserved.set(response, (before ?? 0) + bytes);
    const caller = this.#findCaller(response);
    this.#shares.charge(caller, bytes);
    if (before !== undefined) return;
    // Either may come first, and both may come.
    const free = (): void => {
      response.off('close', free);
      socket.off('close', free);
      this.#shares.charge(caller, -(this.#reserved.get(response) ?? 0));
      this.#reserved.delete(response);
    };
    response.once('close', free);
    socket.once('close', free);
  }

  /** Takes room for a body of unknown length, as it comes. */
  reserveStreamed(response: ServerResponse): Transform {
    let [received, reserved] = [0, MAX_UNCOUNTED_BYTES];
    return new Transform({
      transform: (chunk: Buffer, _encoding, done) => {
        received += chunk.length;
        try {
          for (; received > reserved; reserved += 2 * MAX_UNCOUNTED_BYTES)
            this.reserve(response, 2 * MAX_UNCOUNTED_BYTES);
          done(null, chunk);
        } catch (error) {
          done(error as RumeurError);
        }
      },
    });
  }
}

declare module 'fastify' {
  interface FastifyInstance {
    readonly inflightBytes: InflightBytesLimiter;
  }
}
