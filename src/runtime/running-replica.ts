import { type RumeurError, toRumeurError } from '../model/base/errors.js';
import { MAX_MESSAGE_BYTES } from '../protocol/limits.js';
import type { Replica } from '../replica/replica.js';
import type { Change, Delivery, Note } from '../replica/core/step.js';
import type { View } from '../replica/core/store-view.js';
import type { Store, StoreSizes } from '../storage/store.js';
import { type LinkServer, SocketIoTransport } from '../net/socket-io-transport.js';
import type { TransportWrapper, TransportFactory, Transport, TransportEvents } from '../net/transport.js';
import { type Handle, type Life, type ReplicaOptions, replicaOf } from './incarnation.js';
import type { PutBack } from './disk-log-events.js';
import { processHeap } from './heap.js';
import { Loop } from './loop.js';
import { MemoryMonitor } from './memory-monitor.js';
import { putBack } from './replay-salvage.js';
import type { SecureChannelProvider } from '../net/secure-channel-provider.js';
import type { TableRegistry } from '../model/base/table-registry.js';
import { MAX_BACKLOG_BYTES } from '../net/peer-link.js';

/** What all lives of a peer have in common. */
export interface SessionOptions extends ReplicaOptions {
  /** Where links of other peers come in. */
  readonly server: LinkServer;
  readonly secureChannels?: SecureChannelProvider | undefined;
  readonly around?: TransportWrapper | undefined;
  /** The wall clock, milliseconds since 1970. */
  readonly wallClock: () => number;
  readonly onChange: (change: Change, at: number) => void;
  readonly onDelivery: (delivery: Delivery) => void;
  readonly onNote: (note: Note) => void;
  /** The store or the replica failed: nothing more is handled. */
  readonly onFailure: (error: RumeurError) => void;
  /** What only a former life of the store held, which had ended by damage, is back. */
  readonly onPutBack: (putBack: PutBack) => void;
}

/** A life in which everything works: an open store, and the replica, loop and transport that go with it. */
export class Session implements Life {
  readonly replica: Replica;
  readonly loop: Loop;
  readonly handle: Handle;
  readonly memory: MemoryMonitor;
  readonly #storage: Store;
  readonly #transport: Transport | undefined;

  /** Begins to dial and to take links. */
  constructor(storage: Store, handle: Handle, options: SessionOptions) {
    const { config } = options;
    this.#storage = storage;
    this.handle = handle;
    this.replica = replicaOf(options, storage.initial, storage.view);
    this.memory = new MemoryMonitor(storage, {
      heap: processHeap,
      heapPercent: config.limits.heapPercent,
      onChange: (note) => {
        options.onNote(note);
        this.loop.enqueue({ kind: 'wake' });
      },
      onError: (error) => this.loop.fail(toRumeurError(error)),
    });
    this.loop = new Loop(this.replica, storage, {
      ...options,
      memory: this.memory,
      durability: config.durability,
      pendingWrites: config.limits.pendingWrites,
      onFailure: (error) => {
        void this.stop();
        options.onFailure(error);
      },
    });
    this.#transport = openTransport(this.loop, this.replica.core.tables, options);
    this.loop.start(this.#transport);
    this.memory.measure();
    void this.#putBack(options.onPutBack);
  }

  async #putBack(tell: SessionOptions['onPutBack']): Promise<void> {
    try {
      const done = await putBack(this.#storage, this.loop, this.replica.core.buckets);
      if (done) tell(done);
    } catch (error) {
      // When this life is over the next one goes on with it.
      this.loop.fail(toRumeurError(error));
    }
  }

  get view(): View {
    return this.#storage.view;
  }

  get failure(): RumeurError | undefined {
    return this.loop.failure;
  }

  sizes(): StoreSizes | undefined {
    return this.#storage.sizes();
  }

  /** Says goodbye on every link; what is queued is handled before. */
  leave(): Promise<void> {
    return this.loop.leave();
  }

  /** Closes the links, and takes and dials no further ones. */
  async stop(): Promise<void> {
    this.memory.close();
    await this.#transport?.stop();
  }

  /** Flushes and releases the store. @throws RumeurError `DISK_FULL`, `DISK_FAILED` */
  close(): Promise<void> {
    return this.#storage.close();
  }
}

function openTransport(
  loop: Loop,
  tables: TableRegistry,
  { config, server, secureChannels, around }: SessionOptions,
): Transport {
  const options = {
    server,
    secureChannels,
    maxMessageBytes: MAX_MESSAGE_BYTES,
    // Twice: while two peers dial each other there are two links for a moment.
    maxLinks: 2 * config.limits.links,
    dialTimeoutMs: config.gossip.dialTimeoutMs,
  };
  const open: TransportFactory = (heard) => {
    const transport = new SocketIoTransport(options, heard);
    tables.register('link_backlog_bytes', MAX_BACKLOG_BYTES, () => transport.largestBacklog);
    return transport;
  };
  const events: TransportEvents = {
    opened: (link, direction, remote, url, proven) =>
      loop.enqueue({ kind: 'linkOpened', link, direction, remote, url, proven }),
    received: (link, bytes) => loop.received({ link, bytes }),
    closed: (link, reason) => loop.enqueue({ kind: 'linkClosed', link, reason }),
    dialFailed: (url, reason) => loop.enqueue({ kind: 'dialFailed', url, reason }),
  };
  return around ? around(open, events) : open(events);
}
