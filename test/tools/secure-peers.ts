import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConfigInput, type OpenOptions, Peer } from '../../src/index.js';
import { getKeyFilePaths } from '../../src/security/key-files.js';
import { eventually } from './eventually.js';
import { withTestCluster } from './cluster-name.js';

/**
 * Runs in-process peers with security enabled, on real sockets and disks. A peer that is reopened under the
 * same name keeps its key pair and its data.
 */
export class SecurePeers {
  readonly folder = mkdtempSync(join(tmpdir(), 'rumeur-secure-'));
  readonly #peers: Peer[] = [];

  async open(name: string, config: Partial<ConfigInput> = {}, options?: OpenOptions): Promise<Peer> {
    const defaults = {
      port: 0,
      security: { mode: 'required' },
      log: { level: 'silent' },
      gossip: { dialBackoffMs: [20, 200] },
    } as const;
    const peer = await Peer.open(
      { ...defaults, name, dataDir: join(this.folder, name), ...withTestCluster(config) },
      options,
    );
    this.#peers.push(peer);
    return peer;
  }

  /**
   * Opens a peer that joins the cluster with an invitation from the peer `by`. Resolves when the two peers
   * are connected and in sync.
   */
  async openInvited(name: string, by: Peer, config?: Partial<ConfigInput>): Promise<Peer> {
    const peer = await this.open(name, config);
    const { invitation } = await by.invite();
    await peer.join(invitation);
    await waitUntilLinked(peer, by);
    return peer;
  }

  read({ name }: Pick<Peer, 'name'>, file: keyof ReturnType<typeof getKeyFilePaths>): string {
    const paths = getKeyFilePaths(join(this.folder, name));
    return readFileSync(paths[file], 'utf8').trim();
  }

  /** Writes a file to the temporary folder and returns its path. */
  write(name: string, text: string): string {
    writeFileSync(join(this.folder, name), text);
    return join(this.folder, name);
  }

  async close(): Promise<void> {
    await Promise.all(this.#peers.map((peer) => peer.close()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}

export const isLinked = async (peer: Peer, remote: Peer): Promise<boolean> =>
  (await peer.getPeers()).some(({ id, state }) => id === remote.id && state === 'connected');

/** Waits until the peers form a full mesh and are in sync. */
export const waitUntilLinked = (...peers: Peer[]): Promise<unknown> =>
  eventually(`${peers.map(({ name }) => name).join(', ')} are linked`, async () => {
    for (const peer of peers) {
      if (!(await peer.status()).inSync) return false;
      for (const remote of peers) {
        if (peer !== remote && !(await isLinked(peer, remote))) return false;
      }
    }
    return true;
  });
