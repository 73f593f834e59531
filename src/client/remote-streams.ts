/**
 * Passes the events of one connection to its watches and subscriptions. A disconnect fails them all, because the
 * peer discards them at that point. `ResumingStream` buffers the items, and starts a failed stream again.
 */
import type { StreamItem } from '../contract/invoker.ts';
import type { ReplyOf, StreamName } from '../contract/operations/operation-map.ts';
import type { RumeurError } from '../model/base/errors.ts';
import type { Connection } from './connection.ts';
import { createLostError } from './connection-errors.ts';

/** A `change` or `message` event, a `changes` event with `items`, or a `failed` event with an `error` field. */
type StreamEvent = StreamItem & { readonly id: string; readonly items?: readonly StreamItem[] };

/** Receives one stream from one connection. */
export interface StreamReceiver {
  /** Aborting it stops the stream at the peer. No method is called afterwards. */
  readonly signal: AbortSignal;
  /** @param cursor the position at which a watch starts */
  onStart(url: string, cursor: string | undefined): void;
  onItem(item: StreamItem): void;
  /** The stream has ended at this connection. */
  onError(error: RumeurError): void;
}

type Listener = Pick<StreamReceiver, 'onItem' | 'onError'>;

export class RemoteStreams {
  readonly #connection: Connection;
  readonly #listeners = new Map<string, Listener>();
  /** The events of streams whose id is not known yet. An event can arrive before the reply that has the id. */
  #early: StreamEvent[] = [];
  #starting = 0;

  constructor(connection: Connection) {
    this.#connection = connection;
    for (const name of ['change', 'changes', 'message', 'failed']) {
      connection.onEvent(name, (event: StreamEvent) => this.#receive(event));
    }
    connection.onEvent('gap', ({ id }: StreamEvent) => this.#receive({ id, status: 'gap' }));
    connection.onClose(() => {
      for (const id of this.#listeners.keys()) this.#fail(id, createLostError(connection.url));
    });
  }

  get size(): number {
    return this.#listeners.size;
  }

  #receive(event: StreamEvent): void {
    const { id, items, ...item } = event;
    if (!this.#listeners.has(id)) {
      if (this.#starting > 0) this.#early.push(event);
      return;
    }
    if ('error' in item) {
      this.#fail(id, this.#connection.parseError(item['error']));
      return;
    }
    // Any item may stop the stream, which removes its listener.
    for (const each of items ?? [item]) this.#listeners.get(id)?.onItem(each);
  }

  #fail(id: string, error: RumeurError): void {
    const listener = this.#listeners.get(id);
    this.#listeners.delete(id);
    listener?.onError(error);
  }

  /**
   * Resolves when the stream has started, or has been stopped.
   * @param reply the reply to the call that starts the stream
   */
  async open(name: StreamName, reply: Promise<ReplyOf<StreamName>>, receiver: StreamReceiver): Promise<void> {
    this.#starting++;
    try {
      const { value } = await reply;
      await this.#listen(name, value.id, receiver);
    } finally {
      this.#starting--;
      if (this.#starting === 0) this.#early = [];
    }
  }

  #listen(name: StreamName, id: string, receiver: StreamReceiver): Promise<void> {
    const connection = this.#connection;
    return new Promise((resolve, reject) => {
      if (!connection.isOpen) throw createLostError(connection.url);
      const onMarker = ({ cursor }: StreamItem): void => {
        this.#listeners.set(id, receiver);
        receiver.onStart(connection.url, cursor as string | undefined);
        resolve();
      };
      const stop = (): void => {
        const wasRunning = this.#listeners.delete(id);
        // If `unwatch` or `unsubscribe` fails, the stream ends with the connection at the latest.
        if (wasRunning) connection.call(`un${name}`, id).catch(() => undefined);
        resolve();
      };
      this.#listeners.set(id, { onItem: onMarker, onError: reject });
      if (receiver.signal.aborted) stop();
      else receiver.signal.addEventListener('abort', stop);
      for (const event of this.#early) {
        // Any event may stop the stream, which removes its listener.
        if (event.id === id && this.#listeners.has(id)) this.#receive(event);
      }
    });
  }
}
