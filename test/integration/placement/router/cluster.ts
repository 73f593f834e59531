import { randomUUID } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConfigInput, Peer } from '../../../../src/index.js';
import { eventually } from '../../../tools/eventually.js';

/** In-process peers with data directories, under a cluster name that no other test uses. */
export class TestCluster {
  readonly #name = `router-${randomUUID().slice(0, 8)}`;
  readonly #folder = mkdtemp(join(tmpdir(), 'rumeur-router-'));
  readonly #peers: Peer[] = [];

  async open(name: string, seeds: readonly Peer[] = [], more: Partial<ConfigInput> = {}): Promise<Peer> {
    const peer = await Peer.open({
      name,
      port: 0,
      cluster: { name: this.#name },
      dataDir: join(await this.#folder, name),
      peers: seeds.map(({ url }) => url),
      log: { level: 'silent' },
      ...more,
      gossip: { dialBackoffMs: [10, 50], durableWatermarkIntervalMs: 50, ...more.gossip },
    });
    this.#peers.push(peer);
    return peer;
  }

  async close(): Promise<void> {
    await Promise.all(this.#peers.map((peer) => peer.close()));
    await rm(await this.#folder, { recursive: true, force: true });
  }
}

/** Waits until `peer` sees exactly the expected holders, by name or by count, serve each shard. */
export const waitForHolders = (
  peer: Peer,
  bucket: string,
  expected: readonly string[] | number,
): Promise<unknown> =>
  eventually(`${peer.name} knows the holders of ${bucket}`, async () => {
    const details = await peer.showBucket(bucket).catch(() => undefined);
    if (!details) return false;
    return details.placement.every(({ holders }) => {
      if (holders.some(({ state }) => state !== 'serving')) return false;
      if (typeof expected !== 'number') return holders.map(({ name }) => name).join() === expected.join();
      // The creator of a bucket serves it until the handover, even if it is not assigned a copy.
      return holders.length === expected && holders.every(({ assigned }) => assigned);
    });
  });
