import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { ConfigInput, Database, Peer } from '../../../../src/index.ts';
import { Fixture } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';

/** Opens permanent peers of one cluster. The name of a peer selects its data directory. */
export class PlacementFixture extends Fixture {
  readonly #cluster = { name: randomUUID() };

  configure(name: string, config: Partial<ConfigInput> = {}): Partial<ConfigInput> {
    const gossip = { discovery: true, ...config.gossip };
    return { name, dataDir: join(this.folder, name), cluster: this.#cluster, ...config, gossip };
  }

  start(name: string, seed?: Peer, config?: Partial<ConfigInput>): Promise<Peer> {
    const peers = seed ? [seed.url] : [];
    return this.openPeer(this.configure(name, { peers, ...config }));
  }
}

export const withPeers = (body: (fixture: PlacementFixture) => Promise<void>) => async (): Promise<void> => {
  const fixture = new PlacementFixture();
  await body(fixture).finally(() => fixture.close());
};

/** Waits until a peer answers reads of a bucket. */
export const waitForBucket = (db: Database, bucket: string): Promise<unknown> =>
  eventually(`'${bucket}' is readable`, async () => (await db.bucket(bucket).get('absent')) === undefined);

export interface ReceivedItem {
  readonly bucket?: string;
  readonly key?: string;
  readonly value?: unknown;
  readonly cursor?: string;
  readonly upToDate?: boolean;
}

/** Records the items of a watch or feed, and the error that ends it. */
export class Recorder {
  readonly items: ReceivedItem[] = [];
  readonly values = new Map<string, unknown>();
  cursor = '';
  error: unknown;

  constructor(stream: AsyncIterable<object>) {
    this.#record(stream).catch((error: unknown) => (this.error = error));
  }

  async #record(stream: AsyncIterable<ReceivedItem>): Promise<void> {
    for await (const item of stream) {
      this.items.push(item);
      this.cursor = item.cursor ?? this.cursor;
      if (item.key === undefined) continue;
      if (item.value === undefined) this.values.delete(item.key);
      else this.values.set(item.key, item.value);
    }
  }

  waitForKeys(...keys: string[]): Promise<boolean> {
    return eventually(`the stream has [${keys.join()}]`, () => {
      if (this.error) throw this.error as Error;
      return [...this.values.keys()].sort().join() === keys.toSorted().join();
    });
  }

  waitForError(): Promise<unknown> {
    return eventually('the stream ends', () => this.error);
  }
}

/** Waits until a peer sees exactly these holders, and all of them serve. */
export const waitForHolders = (db: Database, bucket: string, names: readonly string[]): Promise<boolean> =>
  eventually(`the holders are ${names.join()}`, async () => {
    const { placement } = await db.showBucket(bucket);
    const copies = placement.flatMap(({ holders }) => holders);
    const found = copies.map(({ name, state }) => `${name} ${state}`);
    const expected = names.map((name) => `${name} serving`);
    return found.sort().join() === expected.join();
  });
