import type { Socket } from 'socket.io-client';
import type { ConfigInput, Status } from '../../../src/index.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { connect } from '../../tools/socket-client.ts';
import { findFreePorts } from '../../tools/ports.ts';

/** One bucket per policy. */
const BUCKETS = {
  default: { policy: 'lww' },
  first: { policy: 'fww' },
  carts: { policy: 'siblings' },
  sums: { policy: 'counter' },
  tags: { policy: 'set' },
} as const;
export type TestbedBucket = keyof typeof BUCKETS;
export const BUCKET_NAMES = Object.keys(BUCKETS) as TestbedBucket[];

/** Gossip settings with short intervals, so that even a short run includes many gossip rounds. */
const GOSSIP: ConfigInput['gossip'] = {
  discovery: false,
  antiEntropyMs: [100, 2000],
  pingMs: 400,
  pingTimeoutMs: 2000,
  dialBackoffMs: [50, 1000],
  durableWatermarkIntervalMs: 300,
};
const STATUS_MS = 5000;

/** One peer of the testbed, with the state that the test tracks for it. */
export interface PeerSlot {
  readonly number: number;
  readonly peer: TestPeer;
  /**
   * The number of times that the peer's store was wiped. After a wipe, the peer may lack writes that it
   * acknowledged earlier.
   */
  generation: number;
  /** Whether clients may connect. */
  isOpen: boolean;
  /** The number of client calls in flight. */
  calls: number;
}

/** Peer processes with disk storage, in a full mesh. */
export class KillTestbed {
  readonly slots: readonly PeerSlot[];
  readonly cluster: Cluster;
  readonly #watchers = new Map<PeerSlot, Socket>();

  private constructor(ports: readonly number[], config: Partial<ConfigInput>, parent?: string) {
    this.cluster = new Cluster(parent);
    this.slots = ports.map((port, number) => {
      const peer = this.cluster.configure(`p${number}`, {
        port,
        peers: ports.slice(0, number),
        log: { level: 'info', format: 'json' },
        ...config,
        buckets: { ...BUCKETS, ...config.buckets },
        gossip: { ...GOSSIP, ...config.gossip },
      });
      return { number, peer, generation: 0, isOpen: false, calls: 0 };
    });
  }

  /**
   * @param config adds to or overrides the config of every peer
   * @param parent the directory for the data folder; defaults to the temporary directory
   */
  static async open(count: number, config: Partial<ConfigInput> = {}, parent?: string): Promise<KillTestbed> {
    return new KillTestbed(await findFreePorts(count), config, parent);
  }

  get running(): PeerSlot[] {
    return this.slots.filter(({ peer }) => peer.running);
  }

  async start(slot: PeerSlot): Promise<void> {
    await slot.peer.start();
    slot.isOpen = true;
  }

  /**
   * Reads a peer's status. It uses a separate connection, so that other calls never wait
   * behind a status request.
   */
  async status(slot: PeerSlot): Promise<Status> {
    let socket = this.#watchers.get(slot);
    if (!socket?.connected) {
      socket?.disconnect();
      socket = await connect(slot.peer.url, { transports: ['websocket'], timeout: STATUS_MS });
      this.#watchers.set(slot, socket);
    }
    const ack = (await socket.timeout(STATUS_MS).emitWithAck('status')) as { value: Status };
    return ack.value;
  }

  async close(): Promise<void> {
    for (const socket of this.#watchers.values()) socket.disconnect();
    await this.cluster.stop();
  }
}
