import type { ConfigInput, Database } from '../../src/index.ts';
import type { BenchValue } from '../harness/test-data.ts';

/**
 * A database server that the benchmark compares with Rumeur. `redis-auto` is Redis with the automatic
 * pipelining of ioredis. `redis-everysec` also has the default flush interval.
 * `redis-tuned` serves the web application with a client-side cache, and renews no session.
 */
export type Rival = 'redis' | 'redis-auto' | 'redis-everysec' | 'redis-tuned' | 'nats' | 'etcd';
/**
 * The system under test. `fsync` is Rumeur with its defaults, and `buffered` and `memory` are its other
 * storage modes. `before` is another build of Rumeur with its defaults. `plain` is the baseline peer.
 * `none` is the web application without a database, and `bare` is the shop on a bare Socket.IO mesh.
 */
export type Variant = 'none' | 'bare' | 'plain' | 'fsync' | 'buffered' | 'memory' | 'before' | Rival;

export interface ServerAddress {
  readonly port: number;
  /** The process of a server of Redis or etcd. */
  readonly pid?: number | undefined;
  /** The HTTP monitoring port of a NATS server. */
  readonly monitorPort?: number;
}

/**
 * Receives a changed value.
 * @param notifiedAt the time of the notification, if the client had to fetch the value afterwards
 */
export type BenchChangeListener = (value: BenchValue, notifiedAt?: number) => void;

export interface BenchPeerSettings {
  readonly variant: Variant;
  readonly name: string;
  /** The peers to connect to. */
  readonly peers: readonly string[];
  /** Rumeur's data directory. The baseline ignores it. */
  readonly dataDir: string;
  /** The built checkout of Rumeur that the `before` variant loads. */
  readonly beforeDir?: string | undefined;
  /** The server that the client of a rival connects to. */
  readonly server?: ServerAddress | undefined;
  /** The buckets whose writes have `acks: 1`, because a scenario compares asynchronous replication. */
  readonly asynchronousBuckets?: readonly string[] | undefined;
  /** Additional Rumeur config. */
  readonly config?: Partial<ConfigInput> | undefined;
}

/**
 * The operations that the benchmark calls on every system, inside the peer's own process. For a rival, this
 * is a client of one server.
 */
export interface BenchPeer {
  readonly url: string;
  /** The library's own interface, if the system is Rumeur. */
  readonly database?: Database;
  /**
   * Returns a promise that resolves when the write is acknowledged, or `undefined` if it was acknowledged
   * synchronously. Only Rumeur implements `ttlMs`.
   */
  set(key: string, value: BenchValue, ttlMs?: number): Promise<unknown> | undefined;
  /** Writes many keys in the fastest way available. */
  load(rows: readonly (readonly [key: string, value: BenchValue])[]): Promise<unknown> | undefined;
  get(key: string): Promise<unknown>;
  /** Returns the number of stored keys. */
  keys(): number | Promise<number>;
  /** Returns the number of connected peers. */
  links(): number | Promise<number>;
  /** Calls `listener` when a key that starts with `prefix` becomes readable on this peer. */
  watch(prefix: string, listener: BenchChangeListener): void | Promise<void>;
  /** Returns the resident memory of the server, if the data is not in this process. */
  residentBytes?(): Promise<number>;
  close(): Promise<void>;
}

/**
 * A peer without persistence. It simulates an outage by disconnecting, because a restart would lose its data.
 */
export interface ReconnectingPeer extends BenchPeer {
  disconnect(): void;
  reconnect(): void;
}

export const canReconnect = (peer: BenchPeer): peer is ReconnectingPeer => 'reconnect' in peer;
