import { formatNumber, formatSize } from '../../../src/reporting/format.ts';
import type { Status } from '../../../src/contract/schemas/status.ts';
import type { Connection } from '../../../src/client/connection.ts';
import { formatTable } from '../../format/table.ts';
import type { DemoCluster } from '../demo-cluster.ts';
import type { DemoProcess } from '../demo-process.ts';
import type { ProgressDisplay } from './progress-display.ts';

const REPORT_HEAD = ['peer', 'keys', 'state hash', 'in sync after', 'pulled', 'pushed', 'role'];

export interface ConnectedPeer {
  readonly name: string;
  readonly url: string;
  readonly process: DemoProcess;
  readonly pid: number | undefined;
  readonly client: Connection;
}

/**
 * Whether the peer process behind this connection is still running. The pid is compared because a restarted
 * peer is a new process and needs a new connection.
 */
const isAlive = ({ process, pid }: ConnectedPeer): boolean => process.isRunning && process.child?.pid === pid;

interface Sample {
  readonly keys: number;
  readonly hash: string;
  /** The `performance.now()` time at which the peer first reported this hash. */
  readonly since: number;
  readonly counters: Status['counters'];
}

/** Polls the status of all peers, and records when each peer reached its current state hash. */
export class SyncMonitor {
  readonly #cluster: DemoCluster;
  readonly #timeoutMs: number;
  readonly #peers = new Map<string, ConnectedPeer>();
  readonly #samples = new Map<string, Sample>();
  #isStopped = false;

  constructor(cluster: DemoCluster, timeoutMs: number) {
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs;
  }

  /** Adds a peer, or replaces it after a restart. Resolves with its number of keys. */
  async add(peer: ConnectedPeer): Promise<number> {
    this.#samples.delete(peer.name);
    await this.#poll(peer);
    this.#peers.set(peer.name, peer);
    return this.#samples.get(peer.name)?.keys ?? 0;
  }

  /** Polls until `stop`. Rejects if a running peer does not respond. */
  async run(display: ProgressDisplay): Promise<void> {
    await this.#cluster.waitUntil(async () => {
      const peers = [...this.#peers.values()];
      await Promise.all(peers.filter(isAlive).map((peer) => this.#poll(peer)));
      if (this.#isStopped) return true;
      display.show(
        peers.map((peer) => ({
          name: peer.name,
          keys: this.#samples.get(peer.name)?.keys ?? 0,
          note: isAlive(peer) ? '' : 'killed',
        })),
      );
      return false;
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Resolves when the named peers all have the given number of keys and the same state hash. Rejects after
   * the timeout.
   */
  async waitForKeys(keys: number, names: readonly string[]): Promise<void> {
    const isInSync = (): boolean => {
      const samples = names.map((name) => this.#samples.get(name));
      return samples.every((sample) => sample?.keys === keys && sample.hash === samples[0]?.hash);
    };
    if (await this.#cluster.waitUntil(isInSync, this.#timeoutMs)) return;
    const lines = [...this.#samples].map(
      ([name, sample]) => `  ${name}: ${sample.keys} keys, hash ${sample.hash}`,
    );
    throw new Error(`the peers are not in sync after ${this.#timeoutMs / 1000} s:\n${lines.join('\n')}`);
  }

  /** Formats the final table. Each peer's convergence time is measured from its `startedAt`. */
  formatReport(peers: readonly (readonly [name: string, startedAt: number, role: string])[]): string {
    const rows = peers.map(([name, startedAt, role]) => {
      const sample = this.#samples.get(name);
      if (!sample) throw new Error(`${name} never reported its status`);
      const { bytesReceived = 0, deltaBytesReceived: pulled = 0 } = sample.counters;
      const time = `${(Math.max(0, sample.since - startedAt) / 1000).toFixed(1)} s`;
      const pushed = bytesReceived - pulled;
      return [
        name,
        formatNumber(sample.keys),
        sample.hash,
        time,
        formatSize(pulled),
        formatSize(pushed),
        role,
      ];
    });
    return `${formatTable(REPORT_HEAD, rows)}
In sync after: time since the last write, or since the peer's last start if that is later.
`;
  }

  async #poll(peer: ConnectedPeer): Promise<void> {
    const { name, client } = peer;
    try {
      const { buckets, counters } = (await client.call('status', {})).value;
      const { keys = 0, hash = '' } = buckets['default'] ?? {};
      const previous = this.#samples.get(name);
      const since = previous?.hash === hash ? previous.since : performance.now();
      this.#samples.set(name, { keys, hash, since, counters });
    } catch (error) {
      // The scenario may kill the peer during the call.
      if (isAlive(peer)) throw error;
    }
  }
}
