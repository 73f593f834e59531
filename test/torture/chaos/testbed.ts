import { readFileSync } from 'node:fs';
import type { Socket } from 'socket.io-client';
import type { ConfigInput, Status } from '../../../src/index.js';
import { Cluster, type TestPeer } from '../../tools/test-peer.js';
import { connect } from '../../tools/socket-client.js';
import { NamespaceNetwork } from './namespace-network.js';
import { type Network, listPairs } from './network.js';
import { ProxyNetwork } from './proxy-network.js';

/** One bucket per policy. */
const BUCKETS = {
  default: { policy: 'lww' },
  first: { policy: 'fww' },
  carts: { policy: 'siblings' },
  sums: { policy: 'counter' },
  tags: { policy: 'set' },
} as const;
export type ChaosBucket = keyof typeof BUCKETS;
export const BUCKET_NAMES = Object.keys(BUCKETS) as ChaosBucket[];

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
  /** Whether the fault injector has reserved this peer as the target of a fault. */
  isBusy: boolean;
  isPaused: boolean;
  /** The number of client calls in flight. */
  calls: number;
}

/** Peer processes with disk storage, in a full mesh in which any link can be broken. */
export class ChaosTestbed {
  readonly network: Network;
  readonly slots: readonly PeerSlot[];
  readonly cluster: Cluster;
  readonly #watchers = new Map<PeerSlot, Socket>();

  private constructor(network: Network, count: number, config: Partial<ConfigInput>, parent?: string) {
    this.network = network;
    this.cluster = new Cluster(parent);
    this.slots = Array.from({ length: count }, (_, number) => {
      const peer = this.cluster.configure(`p${number}`, {
        ...network.getConfig(number),
        log: { level: 'info', format: 'json' },
        ...config,
        buckets: { ...BUCKETS, ...config.buckets },
        gossip: { ...GOSSIP, ...config.gossip },
      });
      peer.launcher = network.getLauncher(number);
      return { number, peer, generation: 0, isOpen: false, isBusy: false, isPaused: false, calls: 0 };
    });
  }

  /**
   * @param config adds to or overrides the config of every peer
   * @param parent the directory for the data folder; defaults to the temporary directory
   */
  static async open(
    count: number,
    config: Partial<ConfigInput> = {},
    parent?: string,
  ): Promise<ChaosTestbed> {
    const inNamespaces = process.env['RUMEUR_CHAOS_NET'] === 'namespaces';
    const network = await (inNamespaces ? NamespaceNetwork : ProxyNetwork).open(count);
    return new ChaosTestbed(network, count, config, parent);
  }

  get running(): PeerSlot[] {
    return this.slots.filter(({ peer }) => peer.running);
  }

  /** The peers that are running and not paused. */
  get awake(): PeerSlot[] {
    return this.running.filter(({ isPaused }) => !isPaused);
  }

  async start(slot: PeerSlot): Promise<void> {
    await slot.peer.start();
    slot.isOpen = true;
  }

  async healAll(): Promise<void> {
    for (const [low, high] of listPairs(this.slots.length)) await this.network.heal(low, high);
  }

  /**
   * Reads a peer's status. It uses a separate connection, so that the fault injector's own calls never wait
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

  /**
   * Returns a peer's anonymous resident memory in bytes, which excludes memory-mapped files. Returns 0 if the
   * figure is unavailable.
   */
  readMemory({ peer }: PeerSlot): number {
    try {
      const text = readFileSync(`/proc/${peer.pid ?? 0}/status`, 'utf8');
      return Number(/^RssAnon:\s+(\d+) kB/m.exec(text)?.[1] ?? 0) * 1024;
    } catch (error) {
      // The process has just exited, or this system has no /proc.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
      throw error;
    }
  }

  async close(): Promise<void> {
    for (const socket of this.#watchers.values()) socket.disconnect();
    await this.cluster.stop();
    await this.network.close();
  }
}
