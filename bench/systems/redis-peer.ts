import { once } from 'node:events';
import { Redis } from 'ioredis';
import { eventually } from '../../test/tools/eventually.ts';
import { coalesceWrites } from '../scenarios/leader/system-under-test.ts';
import { now, type BenchValue } from '../harness/test-data.ts';
import type { BenchChangeListener, BenchPeer, ServerAddress } from './bench-peer.ts';

const KEYSPACE_CHANNEL = '__keyspace@0__:';

type Batching = 'corked' | 'auto' | 'none';

/**
 * Drives one Redis server through ioredis. A corked client sends the commands of each tick in one socket
 * write. That is faster than the automatic pipelining of ioredis.
 */
export class RedisPeer implements BenchPeer {
  readonly url: string;
  readonly #client: Redis;
  readonly #isCorked: boolean;
  #subscriber: Redis | undefined;

  private constructor(port: number, batching: Batching) {
    this.#isCorked = batching === 'corked';
    this.url = `redis://127.0.0.1:${port}`;
    // The ready check of ioredis would sleep for up to a second while the server loads its data.
    this.#client = new Redis(this.url, {
      enableAutoPipelining: batching === 'auto',
      enableReadyCheck: false,
    });
  }

  /** @param primary the URL of the primary, if this server is to be a replica */
  static async open(
    { port }: ServerAddress,
    primary: string | undefined,
    batching: Batching,
  ): Promise<RedisPeer> {
    const peer = new RedisPeer(port, batching);
    await once(peer.#client, 'connect');
    if (primary !== undefined) {
      const follow = (): Promise<unknown> => peer.#client.replicaof('127.0.0.1', new URL(primary).port);
      await eventually('Redis has loaded its data', follow, { everyMs: 2 });
    }
    return peer;
  }

  set(key: string, value: BenchValue): Promise<unknown> {
    if (this.#isCorked) coalesceWrites(this.#client.stream);
    return this.#client.set(key, JSON.stringify(value));
  }

  load(rows: readonly (readonly [string, BenchValue])[]): Promise<unknown> {
    return this.#client.mset(rows.flatMap(([key, value]) => [key, JSON.stringify(value)]));
  }

  async get(key: string): Promise<unknown> {
    if (this.#isCorked) coalesceWrites(this.#client.stream);
    const json = await this.#client.get(key);
    return json === null ? undefined : JSON.parse(json);
  }

  async keys(): Promise<number> {
    try {
      return await this.#client.dbsize();
    } catch (error) {
      if ((error as Error).message.startsWith('LOADING')) return 0;
      throw error;
    }
  }

  async links(): Promise<number> {
    const info = await this.#client.info('replication');
    return info.match(/state=online/g)?.length ?? 0;
  }

  /** A keyspace notification has no value, so the client fetches the value from the same server. */
  async watch(prefix: string, listener: BenchChangeListener): Promise<void> {
    // `K$` enables keyspace events for string commands.
    await this.#client.config('SET', 'notify-keyspace-events', 'K$');
    // With one call in flight, batching would only delay the GET.
    const reader = new Redis(this.url);
    this.#subscriber = new Redis(this.url).on('end', () => reader.disconnect());
    this.#subscriber.on('pmessage', (_pattern, channel) => {
      const notifiedAt = now();
      void reader
        .get(channel.slice(KEYSPACE_CHANNEL.length))
        .then((json) => listener(JSON.parse(json ?? '') as BenchValue, notifiedAt));
    });
    await this.#subscriber.psubscribe(`${KEYSPACE_CHANNEL}${prefix}*`);
  }

  async residentBytes(): Promise<number> {
    const info = await this.#client.info('memory');
    const bytes = /used_memory_rss:(\d+)/.exec(info)?.[1];
    return Number(bytes);
  }

  close(): Promise<void> {
    this.#subscriber?.disconnect();
    this.#client.disconnect();
    return Promise.resolve();
  }
}
