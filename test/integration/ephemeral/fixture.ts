import { connect, type Database, type RumeurError } from '../../../src/client/connect.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

export const EPHEMERAL = { ephemeral: true } as const;

/** Opens peers, proxies and clients in this process, and closes them in reverse order. */
export class Fixture extends PeerFixture {
  /** Peers do not discover each other, so a proxy between two of them carries their only link. */
  async openPeer(config: Partial<ConfigInput> = {}): Promise<Peer> {
    const gossip = { discovery: false, dialBackoffMs: [20, 200] as [number, number], ...config.gossip };
    const storage = config.dataDir === undefined ? ({ storage: 'memory' } as const) : {};
    const peer = await this.openWith({ cluster: TEST_CLUSTER, ...storage, ...config, gossip });
    return this.track(peer);
  }

  async openBehindProxy(to: Peer, config?: Partial<ConfigInput>): Promise<{ peer: Peer; proxy: Proxy }> {
    const proxy = this.track(await Proxy.to(to.port));
    const peer = await this.openPeer({ ...config, peers: [`127.0.0.1:${proxy.port}`] });
    return { proxy, peer };
  }

  async connect(to: Peer): Promise<{ db: Database; proxy: Proxy; warnings: RumeurError[] }> {
    const proxy = this.track(await Proxy.to(to.port));
    const warnings: RumeurError[] = [];
    const onWarning = (error: RumeurError): void => void warnings.push(error);
    const db = await connect(`127.0.0.1:${proxy.port}`, { onWarning });
    return { proxy, warnings, db: this.track(db) };
  }
}

/** Returns a test body that runs with a fixture of its own. */
export const withFixture = (body: (fixture: Fixture) => Promise<void>) => async (): Promise<void> => {
  const fixture = new Fixture();
  await body(fixture).finally(() => fixture.close());
};

export const waitForValue = (db: Database, key: string, value: unknown): Promise<boolean> =>
  eventually(`${key} is ${JSON.stringify(value)}`, async () => (await db.get(key)) === value);

/** Applies the changes of a watch or feed to a map, and remembers the last cursor. */
export class Mirror {
  readonly values = new Map<string, unknown>();
  cursor = '';

  follow(changes: AsyncIterable<object>): this {
    void this.#applyAll(changes);
    return this;
  }

  async #applyAll(changes: AsyncIterable<object>): Promise<void> {
    for await (const change of changes) {
      const { key, value, cursor } = change as { key?: string; value?: unknown; cursor?: string };
      this.cursor = cursor ?? this.cursor;
      if (key === undefined) continue;
      if (value === undefined) this.values.delete(key);
      else this.values.set(key, value);
    }
  }

  waitForKeys(...keys: string[]): Promise<boolean> {
    return eventually(`the stream has [${keys.join()}]`, () => {
      const current = [...this.values.keys()].sort();
      return current.join() === keys.join();
    });
  }
}

export async function readTableSize({ url }: { url: string }, table: string): Promise<number> {
  const response = await fetch(`${url}/metrics`);
  const metrics = await response.text();
  const metricLine = new RegExp(`^rumeur_table_size\\{table="${table}"\\} (\\d+)$`, 'm');
  return Number(metricLine.exec(metrics)?.[1]);
}
