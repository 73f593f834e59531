import { Kvm, type KV } from '@nats-io/kv';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import type { BenchValue } from '../harness/test-data.ts';
import type { BenchChangeListener, BenchPeer, ServerAddress } from './bench-peer.ts';

export const NATS_BUCKET = 'bench';

/** Drives a JetStream key-value bucket through the official client, connected to one server. */
export class NatsPeer implements BenchPeer {
  readonly url: string;
  readonly #monitorUrl: string;
  readonly #connection: NatsConnection;
  readonly #bucket: KV;

  private constructor({ port, monitorPort = 0 }: ServerAddress, connection: NatsConnection, bucket: KV) {
    this.url = `nats://127.0.0.1:${port}`;
    this.#monitorUrl = `http://127.0.0.1:${monitorPort}/jsz`;
    this.#connection = connection;
    this.#bucket = bucket;
  }

  static async open(server: ServerAddress): Promise<NatsPeer> {
    const connection = await connect({ servers: `127.0.0.1:${server.port}` });
    // Direct gets are the fastest reads. Any replica may answer them.
    const bucket = await new Kvm(connection).open(NATS_BUCKET, { allow_direct: true });
    return new NatsPeer(server, connection, bucket);
  }

  set(key: string, value: BenchValue): Promise<unknown> {
    return this.#bucket.put(key, JSON.stringify(value));
  }

  load(rows: readonly (readonly [string, BenchValue])[]): Promise<unknown> {
    return Promise.all(rows.map(([key, value]) => this.set(key, value)));
  }

  async get(key: string): Promise<unknown> {
    return (await this.#bucket.get(key))?.json();
  }

  /** Counts the messages on this server. The bucket keeps one message per key. */
  async keys(): Promise<number> {
    const response = await fetch(this.#monitorUrl);
    const { messages } = (await response.json()) as { messages: number };
    return messages;
  }

  async links(): Promise<number> {
    const { cluster } = (await this.#bucket.status()).streamInfo;
    return cluster?.replicas?.filter(({ current }) => current).length ?? 0;
  }

  /** NATS subjects have no prefix filter within a token, so the client filters the keys. */
  async watch(prefix: string, listener: BenchChangeListener): Promise<void> {
    const changes = await this.#bucket.watch({ include: 'updates' });
    void (async () => {
      for await (const entry of changes) {
        if (entry.key.startsWith(prefix)) listener(entry.json());
      }
    })();
  }

  close(): Promise<void> {
    return this.#connection.close();
  }
}
