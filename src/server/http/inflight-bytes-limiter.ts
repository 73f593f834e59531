import type { ServerResponse } from 'node:http';
import { Transform } from 'node:stream';
import { RumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';

/** The limit for all request and response bodies in flight, in bytes. */
const MAX_BYTES = 128 * 2 ** 20;
/**
 * Bodies up to this size are not counted. Their total size is already bounded by the limit on connections.
 */
const MAX_UNCOUNTED_BYTES = 2 ** 16;
/** A body of unknown length is reserved in steps, each of which must be large enough to be counted. */
const STREAMED_STEP_BYTES = 2 * MAX_UNCOUNTED_BYTES;
/** A response is aborted if the client reads nothing for this many milliseconds. */
const READ_TIMEOUT_MS = 30_000;

/**
 * Limits the memory used by request bodies that are being received and by responses that clients have not
 * read yet.
 */
export class InflightBytesLimiter {
  /** The bytes reserved by each request. */
  readonly #reserved = new Map<ServerResponse, number>();
  readonly #shares = new FairShare(MAX_BYTES);
  readonly #findCaller: (response: ServerResponse) => string | undefined;

  /**
   * @param findCaller returns the id of the caller to charge for a response, or `undefined` if the caller has
   *   no limits
   */
  constructor(tables: TableRegistry, findCaller: (response: ServerResponse) => string | undefined) {
    this.#findCaller = findCaller;
    tables.register(
      'http_body_bytes',
      MAX_BYTES,
      () => this.#shares.total,
      () => this.#shares.largestUsage,
    );
  }

  /**
   * Reserves bytes until the response is sent or its connection closes.
   * @throws `OVERLOADED` above the limit
   */
  reserve(response: ServerResponse, bytes: number): void {
    if (bytes <= MAX_UNCOUNTED_BYTES) return;
    if (this.#shares.hasRoom(this.#findCaller(response), bytes)) {
      this.#charge(response, bytes);
      return;
    }
    throw new RumeurError(
      'OVERLOADED',
      `too much data in flight: requests and responses hold ${this.#shares.total} bytes`,
      {
        hint: 'send fewer large requests at a time',
      },
    );
  }

  /**
   * Reserves bytes for a response that is about to be sent.
   * @param isCommitted whether the response reports a completed write. Such a response is sent even if it
   *   exceeds the limit on bytes in flight.
   * @throws `OVERLOADED`
   */
  reserveResponse(response: ServerResponse, bytes: number, isCommitted: boolean): void {
    if (bytes <= MAX_UNCOUNTED_BYTES) return;
    if (isCommitted) this.#charge(response, bytes);
    else this.reserve(response, bytes);
    response.setTimeout(READ_TIMEOUT_MS, () => response.req.socket.destroy());
  }

  /** Sets the reservation of a streamed response. Returns `false`, and changes nothing, if there is no room. */
  tryResize(response: ServerResponse, bytes: number): boolean {
    const reserved = this.#reserved.get(response);
    const added = bytes - (reserved ?? 0);
    if (added === 0) return true;
    // Streams must leave half of the limit free for requests.
    if (added > 0 && !this.#shares.hasRoom(this.#findCaller(response), added + MAX_BYTES / 2)) return false;
    if (reserved === undefined) response.setTimeout(READ_TIMEOUT_MS, () => response.req.socket.destroy());
    this.#charge(response, added);
    return true;
  }

  #charge(response: ServerResponse, bytes: number): void {
    const { socket } = response.req;
    // If the socket is already closed, the response will never emit `close`, so the bytes would never be
    // released.
    if (socket.destroyed) return;
    const before = this.#reserved.get(response);
    this.#reserved.set(response, (before ?? 0) + bytes);
    const caller = this.#findCaller(response);
    this.#shares.charge(caller, bytes);
    // The first charge of a response has already added the listeners.
    if (before !== undefined) return;
    // The response and the socket may close in either order.
    const free = (): void => {
      response.off('close', free);
      socket.off('close', free);
      const reserved = this.#reserved.get(response) ?? 0;
      this.#shares.charge(caller, -reserved);
      this.#reserved.delete(response);
    };
    response.once('close', free);
    socket.once('close', free);
  }

  /** Reserves bytes for a body of unknown length as its chunks arrive. */
  reserveStreamed(response: ServerResponse): Transform {
    let received = 0;
    let reserved = MAX_UNCOUNTED_BYTES;
    return new Transform({
      transform: (chunk: Buffer, _encoding, done) => {
        received += chunk.length;
        try {
          while (received > reserved) {
            this.reserve(response, STREAMED_STEP_BYTES);
            reserved += STREAMED_STEP_BYTES;
          }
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
