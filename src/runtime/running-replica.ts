import { type RumeurError, toRumeurError } from '../model/base/errors.ts';
import { getDialTimeoutMs } from '../config/config.ts';
import { MAX_MESSAGE_BYTES } from '../protocol/limits.ts';
import { splitBundle } from '../protocol/bundles.ts';
import type { Replica } from '../replica/replica.ts';
import type { StoreView } from '../replica/state/store-interface.ts';
import { keepDamagedSegments } from '../storage/keep-damaged-segments.ts';
import type { Store, StoreSizes } from '../storage/store-types.ts';
import { type LinkServer, SocketIoTransport } from '../net/socket-io-transport.ts';
import type { TransportWrapper, TransportFactory, Transport, TransportEvents } from '../net/transport.ts';
import { type StoreHandle, type Incarnation, type IncarnationOptions, createReplica } from './incarnation.ts';
import type { CompactionResult } from '../contract/schemas/compaction.ts';
import { type ClusterAccess, compact } from './compaction.ts';
import type { SalvageResult } from './disk-failure-messages.ts';
import { processHeap } from './js-heap.ts';
import { type LoopOptions, ReplicaLoop } from './replica-loop.ts';
import { MemoryMonitor } from './memory-monitor.ts';
import { replaySalvage } from './replay-salvage.ts';
import type { SecureChannelProvider } from '../net/secure-channel-provider.ts';
import type { TableRegistry } from '../model/base/table-registry.ts';
import { MAX_BACKLOG_BYTES } from '../net/peer-link.ts';

type LoopHooks = Omit<LoopOptions, 'durability' | 'pendingWrites' | 'memory'>;

/** The options that all incarnations of a peer share. */
export interface RunningReplicaOptions extends IncarnationOptions, LoopHooks {
  /** The server that accepts links from other peers. */
  readonly server: LinkServer;
  readonly secureChannels?: SecureChannelProvider | undefined;
  readonly wrapTransport?: TransportWrapper | undefined;
  /** Called when the writes that existed only in the corrupt store have been restored. */
  readonly onSalvaged: (result: SalvageResult) => void;
}

/** A healthy incarnation: a writable store with its replica, loop and transport. */
export class RunningReplica implements Incarnation {
  readonly replica: Replica;
  readonly loop: ReplicaLoop;
  readonly handle: StoreHandle;
  readonly memory: MemoryMonitor;
  readonly #storage: Store;
  readonly #wallClock: () => number;
  /** Settles when the compactions that have started are over. */
  #compacted: Promise<unknown> = Promise.resolve();
  /** The compaction that has not started yet. All calls share it until it does. */
  #nextCompaction: Promise<CompactionResult> | undefined;
  readonly #transport: Transport | undefined;

  /** Starts dialling and accepting links. */
  constructor(storage: Store, handle: StoreHandle, options: RunningReplicaOptions) {
    const { config } = options;
    this.#storage = storage;
    this.#wallClock = options.wallClock;
    this.handle = handle;
    this.replica = createReplica(options, storage.initial, storage.view);
    this.memory = new MemoryMonitor(storage, {
      heap: processHeap,
      heapPercent: config.limits.heapPercent,
      onChange: (event) => {
        options.onLog(event);
        this.loop.enqueue({ kind: 'wake' });
      },
      onError: (error) => this.loop.fail(toRumeurError(error)),
    });
    this.loop = new ReplicaLoop(this.replica, storage, {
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
    void this.#replaySalvage(options);
  }

  async #replaySalvage({ config, onSalvaged }: RunningReplicaOptions): Promise<void> {
    const { buckets, links } = this.replica.core;
    const keepOnlyCopy = async (result: SalvageResult, segments: readonly number[]): Promise<void> => {
      // If the neighbours had every readable write, they presumably have the unreadable ones too.
      const mayBeOnlyCopy = result.restored > 0 || links.size === 0;
      const mayHaveLostWrites = mayBeOnlyCopy && result.unreadable > 0;
      if (mayHaveLostWrites && config.storage === 'disk') await keepDamagedSegments(config.dataDir, segments);
    };
    try {
      const done = await replaySalvage(this.#storage, this.loop, buckets, keepOnlyCopy);
      if (done) onSalvaged(done);
    } catch (error) {
      // Mark this replica as failed. The replica that replaces it continues the recovery.
      this.loop.fail(toRumeurError(error));
    }
  }

  get flushMs(): number | undefined {
    return this.#storage.flushMs;
  }

  get view(): StoreView {
    return this.#storage.view;
  }

  get failure(): RumeurError | undefined {
    return this.loop.failure;
  }

  sizes(): StoreSizes | undefined {
    return this.#storage.sizes();
  }

  compact(cluster: ClusterAccess): Promise<CompactionResult> {
    if (this.#nextCompaction) return this.#nextCompaction;
    // A compaction that is running may have passed the data that this caller has deleted.
    const next = this.#compacted.then(() => {
      this.#nextCompaction = undefined;
      const { replica, loop } = this;
      return compact({ replica, loop, store: this.#storage, wallClock: this.#wallClock, cluster });
    });
    this.#nextCompaction = next;
    this.#compacted = Promise.allSettled([next]);
    return next;
  }

  /** Processes all queued events, then sends a goodbye message on every link. */
  leave(): Promise<void> {
    return this.loop.leave();
  }

  /** Closes the existing links, and stops accepting and dialling new links. */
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
  loop: ReplicaLoop,
  tables: TableRegistry,
  { config, server, secureChannels, wrapTransport }: RunningReplicaOptions,
): Transport {
  const options = {
    server,
    secureChannels,
    maxMessageBytes: MAX_MESSAGE_BYTES,
    // Allow twice the configured number of links, because two peers that dial each other at the same time
    // briefly have two links.
    maxLinks: 2 * config.limits.links,
    dialTimeoutMs: getDialTimeoutMs(config.gossip),
  };
  const open: TransportFactory = (wrappedEvents) => {
    const transport = new SocketIoTransport(options, wrappedEvents);
    tables.register('link_backlog_bytes', MAX_BACKLOG_BYTES, () => transport.largestBacklog);
    return transport;
  };
  const events: TransportEvents = {
    opened: (link, direction, remote, url, identity) =>
      loop.enqueue({ kind: 'linkOpened', link, direction, remote, url, identity }),
    received: (link, received) => {
      for (const bytes of splitBundle(received)) loop.received({ link, bytes });
    },
    receiving: (link) => loop.enqueue({ kind: 'receiving', link }),
    closed: (link, reason) => loop.enqueue({ kind: 'linkClosed', link, reason }),
    dialFailed: (url, failure) => loop.enqueue({ kind: 'dialFailed', url, ...failure }),
  };
  return wrapTransport ? wrapTransport(open, events) : open(events);
}
