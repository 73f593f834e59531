import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type BackupOptions, type ConfigInput, Peer } from '../../../../src/index.js';
import { saveBackup } from '../../restore/fixture.js';

/** In-process peers that can be backed up and rebuilt, under a cluster name that no other test uses. */
export class BackupCluster {
  readonly #name = `store-${randomUUID().slice(0, 8)}`;
  readonly folder = mkdtempSync(join(tmpdir(), 'rumeur-store-'));
  readonly #peers: Peer[] = [];

  async open(name: string, config: Partial<ConfigInput> = {}, restoreFrom?: string): Promise<Peer> {
    const peer = await Peer.open(
      {
        name,
        port: 0,
        cluster: { name: this.#name },
        dataDir: join(this.folder, name),
        log: { level: 'silent' },
        gossip: { dialBackoffMs: [10, 50], durableWatermarkIntervalMs: 50 },
        ...config,
      },
      { restoreFrom },
    );
    this.#peers.push(peer);
    return peer;
  }

  /** Returns the path of a new backup. */
  backUp(peer: Peer, options?: BackupOptions): Promise<string> {
    return saveBackup(peer, this.folder, options);
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.#peers.splice(0).map((peer) => peer.close()));
  }

  async close(): Promise<void> {
    await this.stopAll();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
