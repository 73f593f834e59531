import { randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type AttachedServerConfig, type ConfigInput, type OpenOptions, Peer } from '../../src/index.ts';
import { getKeyFilePaths } from '../../src/security/key-files.ts';
import { TEST_CLUSTER } from './cluster-name.ts';
import { waitUntilLinked } from './wait-until-linked.ts';

type Config = Partial<ConfigInput>;

interface Closable {
  close(): unknown;
}

/** Defaults for peers that need an invitation to join, and whose clients need a token. */
export const SECURE = {
  cluster: TEST_CLUSTER,
  security: { mode: 'required' },
  gossip: { dialBackoffMs: [20, 200] },
} as const;

export const FAST_GOSSIP = { dialBackoffMs: [10, 50], durableWatermarkIntervalMs: 50 } as const;

/** Returns defaults with {@link FAST_GOSSIP}, and with a cluster name that no other fixture uses. */
export const buildFastDefaults = (): Config => ({
  cluster: `fast-${randomUUID().slice(0, 8)}`,
  gossip: FAST_GOSSIP,
});

/** Keeps a peer without a name or a directory in memory, so that tests do not share `.rumeur/peer`. */
function addStorageDefault(config: Config): Config {
  const { port = 0, name, dataDir, storage, durability } = config;
  const isAnonymous =
    port === 0 && [name, dataDir, storage, durability].every((field) => field === undefined);
  return isAnonymous ? { ...config, storage: 'memory' } : config;
}

/**
 * Owns the peers that a test opens in its own process, their temporary folder, and their clients. The test
 * must close the fixture, in a hook or with `await using`. A closed fixture is empty, and can be used again.
 *
 * @example
 * const fixture = new PeerFixture();
 * afterEach(() => fixture.close());
 *
 * test('a client reads a value', async () => {
 *   const peer = await fixture.open('one');
 *   const db = fixture.track(await connect(peer.url));
 * });
 */
export class PeerFixture {
  readonly #defaults: Config;
  readonly #peers: Peer[] = [];
  readonly #temporaryPeers = new WeakSet<Peer>();
  readonly #tracked: Closable[] = [];
  #folder: string | undefined;

  /**
   * @param defaults the config of every peer, in addition to a free port and a silent log. A section in the
   * config of one peer, such as `gossip`, replaces the whole default section. Only the cluster name remains.
   */
  constructor(defaults: Config = {}) {
    this.#defaults = { log: { level: 'silent' }, ...defaults };
  }

  /** The temporary folder, which exists from its first use until the fixture closes. */
  get folder(): string {
    this.#folder ??= mkdtempSync(join(tmpdir(), 'rumeur-test-'));
    return this.#folder;
  }

  /** Creates another empty folder inside {@link folder}. */
  createFolder(): string {
    return mkdtempSync(join(this.folder, 'data-'));
  }

  /** The peers that the fixture has opened, oldest first. */
  get peers(): readonly Peer[] {
    return this.#peers;
  }

  /** Opens a peer in `<folder>/<name>`. If it is reopened under that name, it has its keys and its data. */
  open(name: string, config: Config = {}, options?: OpenOptions): Promise<Peer> {
    return this.openWith({ name, dataDir: join(this.folder, name), ...config }, options);
  }

  /** Opens a peer without adding a name or a data directory. With an empty config, its data is in memory. */
  async openWith(config: Config | AttachedServerConfig = {}, options?: OpenOptions): Promise<Peer> {
    const settings = { ...this.#defaults, ...config };
    const merged = 'server' in settings ? settings : { port: 0, ...addStorageDefault(settings) };
    if (typeof this.#defaults.cluster === 'string' && typeof config.cluster === 'object') {
      merged.cluster = { name: this.#defaults.cluster, ...config.cluster };
    }
    const peer = await Peer.open(merged, options);
    this.#peers.push(peer);
    if (merged.temporary) this.#temporaryPeers.add(peer);
    return peer;
  }

  /** Opens a secure peer that joins with an invitation. Resolves when both peers are linked and in sync. */
  async openInvited(name: string, inviter: Peer, config?: Config): Promise<Peer> {
    const peer = await this.open(name, config);
    const { invitation } = await inviter.invite();
    await peer.join(invitation);
    await waitUntilLinked(peer, inviter);
    return peer;
  }

  /** Closes a client, a proxy or another resource with the fixture. Track a peer to close it in turn. */
  track<T extends Closable>(resource: T): T {
    this.#tracked.unshift(resource);
    return resource;
  }

  /** Reads a key file of a secure peer. */
  read({ name }: Pick<Peer, 'name'>, file: keyof ReturnType<typeof getKeyFilePaths>): string {
    const paths = getKeyFilePaths(join(this.folder, name));
    return readFileSync(paths[file], 'utf8').trim();
  }

  /** Writes a file to the folder, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.folder, name);
    writeFileSync(path, text);
    return path;
  }

  /** Closes all peers, and keeps their data. Temporary peers close first, because they hand over to the others. */
  async closePeers(): Promise<void> {
    const peers = this.#peers.splice(0);
    const temporary = peers.filter((peer) => this.#temporaryPeers.has(peer));
    const permanent = peers.filter((peer) => !this.#temporaryPeers.has(peer));
    try {
      await Promise.all(temporary.map((peer) => peer.close()));
    } finally {
      await Promise.all(permanent.map((peer) => peer.close()));
    }
  }

  /** Closes the tracked resources one by one, newest first. Then closes the peers and deletes the folder. */
  async close(): Promise<void> {
    for (const resource of this.#tracked.splice(0)) await resource.close();
    await this.closePeers();
    if (this.#folder !== undefined) rmSync(this.#folder, { recursive: true, force: true });
    this.#folder = undefined;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
