/**
 * Manages the watches and subscriptions of one connection. A disconnect fails every stream, because the peer
 * discards the client's streams at that point, and the client would miss events. If the reader of a change
 * feed falls behind, the client asks the peer to stop the feed. Once the reader has caught up, the client
 * restarts the feed from the last cursor.
 */
import type { StreamItem, StreamSource } from '../contract/invoker.js';
import { RumeurError, toRumeurError } from '../model/base/errors.js';
import type { Connection } from './connection.js';
import { isRecord } from './connection-errors.js';
import { StreamBuffer } from '../contract/stream-buffer.js';
import type { ArgsOf, ReplyOf, StreamName } from '../contract/operations/operation-map.js';

/** A change feed pauses when its buffer holds more than this many unread bytes. */
export const MAX_FEED_BUFFER_BYTES = 4 * 2 ** 20;

type Call = (name: StreamName, args: ArgsOf<StreamName>, options: unknown) => Promise<ReplyOf<StreamName>>;
/** A `change` or `message` event, or a `failed` event with an `error` field. */
type StreamEvent = StreamItem & { readonly id: string };

/** A stream at the peer. `stop` may be called at any time. */
interface StreamRun extends Required<Pick<StreamSource, 'started'>> {
  stop(): void;
}

export class RemoteStreams {
  readonly #connection: Connection;
  readonly #call: Call;
  readonly #buffers = new Set<StreamBuffer<StreamItem>>();
  readonly #receivers = new Map<string, (item: StreamItem) => void>();
  /**
   * Events for streams whose id is not known yet. An event can arrive before the reply that announces the id.
   */
  #early: StreamEvent[] = [];
  #starting = 0;

  constructor(connection: Connection, call: Call) {
    this.#connection = connection;
    this.#call = call;
    for (const name of ['change', 'message', 'failed']) {
      connection.socket.on(name, (event: StreamEvent) => this.#receive(event));
    }
    connection.socket.on('gap', ({ id }: StreamEvent) => this.#receive({ id, status: 'gap' }));
    connection.socket.on('disconnect', () => {
      const hint = 'start the stream again; changes() resumes from its last cursor';
      const error = new RumeurError('PEER_UNREACHABLE', `lost the connection to ${connection.url}`, { hint });
      for (const buffer of this.#buffers) buffer.fail(error);
    });
  }

  #receive(event: StreamEvent): void {
    const { id, ...item } = event;
    const receiver = this.#receivers.get(id);
    if (receiver) receiver(item);
    else if (this.#starting > 0) this.#early.push(event);
  }

  open(name: StreamName, args: ArgsOf<StreamName>, options: unknown): StreamSource {
    const isFeed = isRecord(options) && options['since'] !== undefined;
    /** While a feed is paused because its buffer is full, the cursor from which it will resume. */
    let resumeCursor: unknown;
    const onEnd = (): void => {
      this.#buffers.delete(buffer);
      run.stop();
    };
    const buffer = new StreamBuffer<StreamItem>(() => onEnd);
    const receive = (item: StreamItem): void => {
      if ('error' in item) {
        buffer.fail(this.#connection.parseError(item['error']));
        return;
      }
      buffer.push(item, measureItem(item));
      if (!isFeed || buffer.bytes <= MAX_FEED_BUFFER_BYTES) return;
      resumeCursor = item['cursor'] ?? item['partialCursor'];
      if (resumeCursor) run.stop();
    };
    const start = (startOptions: unknown): StreamRun =>
      this.#start(name, args, startOptions, buffer, receive);
    let run = start(options);
    this.#buffers.add(buffer);
    return {
      started: run.started,
      next: () => {
        const hasCaughtUp = resumeCursor !== undefined && buffer.bytes === 0;
        if (hasCaughtUp && this.#buffers.has(buffer)) {
          run = start({ ...(options as object), since: resumeCursor });
          resumeCursor = undefined;
        }
        return buffer.next();
      },
      return: () => buffer.return(),
      end: () => buffer.end(),
    };
  }

  #start(
    name: StreamName,
    args: ArgsOf<StreamName>,
    options: unknown,
    buffer: StreamBuffer<StreamItem>,
    receive: (item: StreamItem) => void,
  ): StreamRun {
    let id: string | undefined;
    let isStopped = false;
    const stop = (): void => {
      isStopped = true;
      if (id === undefined) return;
      const wasRunning = this.#receivers.delete(id);
      if (!wasRunning) return;
      // Ignore errors. The call fails only if the peer has already ended the stream, or the connection is
      // down.
      // The event is `unwatch` or `unsubscribe`.
      this.#connection.call(`un${name}`, id).catch(() => undefined);
    };
    const onStarted = ({ value }: ReplyOf<StreamName>): undefined => {
      id = value.id;
      this.#receivers.set(id, receive);
      if (isStopped) stop();
      for (const event of this.#early) {
        // Any event may stop the stream, which removes its receiver.
        if (event.id === id && this.#receivers.has(id)) this.#receive(event);
      }
    };
    const onFailed = (thrown: unknown): RumeurError => {
      const error = toRumeurError(thrown);
      buffer.fail(error);
      return error;
    };
    this.#starting++;
    const started = this.#call(name, args, options)
      .then(onStarted, onFailed)
      .finally(() => {
        this.#starting--;
        if (this.#starting === 0) this.#early = [];
      });
    return { started, stop };
  }
}

export function measureItem(item: StreamItem): number {
  let size = 0;
  for (const field of Object.values(item)) {
    if (typeof field === 'string') size += field.length;
  }
  return size;
}
