/**
 * Passes the events of one connection to its watches and subscriptions. A disconnect fails them all, because the
 * peer discards them at that point. `ResumingStream` buffers the items, and starts a failed stream again.
 */
import { type ItemGroup, ITEMS_EVENT } from '../contract/client-handshake.ts';
import type { StreamItem } from '../contract/invoker.ts';
import type { ReplyOf, StreamName } from '../contract/operations/operation-map.ts';
import type { RumeurError } from '../model/base/errors.ts';
import type { Connection } from './connection.ts';
import { createLostError } from './connection-errors.ts';

/** A `change` or `message` event, or a `failed` event with an `error` field. */
type StreamEvent = StreamItem & { readonly id: string };

/** What has arrived for one stream. Other streams may share the items. */
interface Arrival {
  readonly id: string;
  readonly items: readonly StreamItem[];
}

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
  #early: Arrival[] = [];
  #starting = 0;

  constructor(connection: Connection) {
    this.#connection = connection;
    connection.onEvent(ITEMS_EVENT, (groups: readonly ItemGroup[]) => {
      for (const { ids, items } of groups) {
        for (const id of ids) this.#receive({ id, items });
      }
    });
    // Apart from `failed`, only a peer of 0.1.0 sends these events.
    for (const name of ['change', 'message', 'failed']) {
      connection.onEvent(name, ({ id, ...item }: StreamEvent) => this.#receive({ id, items: [item] }));
    }
    connection.onEvent('changes', (arrival: Arrival) => this.#receive(arrival));
    connection.onEvent('gap', ({ id }: StreamEvent) => this.#receive({ id, items: [{ status: 'gap' }] }));
    connection.onClose(() => {
      for (const id of this.#listeners.keys()) this.#fail(id, createLostError(connection.url));
    });
  }

  get size(): number {
    return this.#listeners.size;
  }

  #receive(arrival: Arrival): void {
    const { id, items } = arrival;
    if (!this.#listeners.has(id)) {
      if (this.#starting > 0) this.#early.push(arrival);
      return;
    }
    for (const item of items) {
      // Any item may stop the stream, which removes its listener.
      if ('error' in item) this.#fail(id, this.#connection.parseError(item['error']));
      else this.#listeners.get(id)?.onItem(item);
    }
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
      for (const arrival of this.#early) {
        // Any item may stop the stream, which removes its listener.
        if (arrival.id === id && this.#listeners.has(id)) this.#receive(arrival);
      }
    });
  }
}
