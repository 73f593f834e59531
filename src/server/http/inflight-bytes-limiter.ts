import type { ServerResponse } from 'node:http';
import { Transform } from 'node:stream';
import { RumeurError } from '../../model/base/errors.js';
import { FairShare } from '../../model/base/fair-share.js';
import type { TableRegistry } from '../../model/base/table-registry.js';

/** Bytes of bodies and answers that all requests together may have under way. */
const MOST_BYTES = 128 * 2 ** 20;
/** Smaller ones do not count: connections are bounded too. */
const SMALL = 2 ** 16;
/** An answer of which nobody reads anything for so long is cut off, milliseconds. */
const UNREAD_MS = 30_000;

/** Bounds what requests take in memory while they come in, and answers until they are read. */
export class Room {
  /** What each request has taken. */
  readonly #taken = new Map<ServerResponse, number>();
  readonly #shares = new FairShare(MOST_BYTES);
  readonly #findCaller: (response: ServerResponse) => string | undefined;

  /** @param findCaller returns the caller whose share a response uses; `undefined` if it has no share */
  constructor(tables: TableRegistry, findCaller: (response: ServerResponse) => string | undefined) {
    this.#findCaller = findCaller;
    tables.register('http_body_bytes', MOST_BYTES, () => this.#shares.total);
  }

  /** Takes room until the answer has left, or its connection has closed. @throws `OVERLOADED` when there is not enough */
  take(response: ServerResponse, bytes: number): void {
    if (bytes <= SMALL) return;
    if (this.#shares.hasRoom(this.#findCaller(response), bytes)) return this.#keep(response, bytes);
    throw new RumeurError('OVERLOADED', `requests and answers of ${this.#shares.total} bytes are under way`, {
      hint: 'send fewer large ones at a time',
    });
  }

  /**
   * Takes room for an answer that is about to leave. @param isDone what it tells of cannot be taken back: it is answered
   * whatever room there is. @throws as `take`
   */
  answer(response: ServerResponse, bytes: number, isDone: boolean): void {
    if (bytes <= SMALL) return;
    if (isDone) this.#keep(response, bytes);
    else this.take(response, bytes);
    response.setTimeout(UNREAD_MS, () => response.req.socket.destroy());
  }

  #keep(response: ServerResponse, bytes: number): void {
    const { socket } = response.req;
    // An answer that was never begun hears nothing of the end of its connection.
    if (socket.destroyed) return;
    const before = this.#taken.get(response);
    this.#taken.set(response, (before ?? 0) + bytes);
    const caller = this.#findCaller(response);
    this.#shares.charge(caller, bytes);
    if (before !== undefined) return;
    // Either may come first, and both may come.
    const free = (): void => {
      response.off('close', free);
      socket.off('close', free);
      this.#shares.charge(caller, -(this.#taken.get(response) ?? 0));
      this.#taken.delete(response);
    };
    response.once('close', free);
    socket.once('close', free);
  }

  /** Takes room for a body of unknown length, as it comes. */
  measured(response: ServerResponse): Transform {
    let [came, taken] = [0, SMALL];
    return new Transform({
      transform: (chunk: Buffer, _encoding, done) => {
        came += chunk.length;
        try {
          for (; came > taken; taken += 2 * SMALL) this.take(response, 2 * SMALL);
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
    readonly room: Room;
  }
}
