import { afterEach, beforeEach } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConfigInput, type OpenOptions, Peer } from '../../src/index.js';

/**
 * Peers in the test's own process, with their data in a temporary folder. The constructor registers hooks
 * that give each test a new folder, and close its peers afterwards.
 */
export class EmbeddedPeers {
  folder = '';
  /** The peers to close after the current test. */
  readonly peers: Peer[] = [];

  constructor() {
    beforeEach(() => {
      this.folder = mkdtempSync(join(tmpdir(), 'rumeur-embedded-'));
    });
    afterEach(async () => {
      await Promise.all(this.peers.splice(0).map((peer) => peer.close()));
      rmSync(this.folder, { recursive: true, force: true });
    });
  }

  /** Opens a peer. Within a test, the same name gets the same data directory. */
  readonly start = async (
    name: string,
    config: Partial<ConfigInput> = {},
    options: OpenOptions = {},
  ): Promise<Peer> => {
    const defaults = { port: 0, name, dataDir: join(this.folder, name), log: { level: 'fatal' } } as const;
    const peer = await Peer.open({ ...defaults, ...config }, options);
    this.peers.push(peer);
    return peer;
  };
}
