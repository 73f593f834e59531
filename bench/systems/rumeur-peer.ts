import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { connect } from '../../src/client/connect.ts';
import type { ConfigInput, Database, Peer } from '../../src/index.ts';
import type { BenchValue } from '../harness/test-data.ts';
import type { BenchPeer, BenchPeerSettings } from './bench-peer.ts';

export const THIS_CHECKOUT = fileURLToPath(new URL('../..', import.meta.url));

/** A key of `exports` in `package.json`. */
type Subpath = '.' | `./${string}`;
/** A file, or the target of each condition. */
type ExportTarget = string | { readonly [condition: string]: ExportTarget };
type PackageExports = Partial<Record<Subpath, ExportTarget>>;

const IMPORT_CONDITIONS = ['node', 'import', 'default'];

/** Returns the checkout whose build a variant of Rumeur runs. */
export const findCheckout = ({
  variant,
  beforeDir,
}: Pick<BenchPeerSettings, 'variant' | 'beforeDir'>): string =>
  variant === 'before' && beforeDir !== undefined ? beforeDir : THIS_CHECKOUT;

function readExports(checkout: string): PackageExports {
  const text = readFileSync(join(checkout, 'package.json'), 'utf8');
  const manifest = JSON.parse(text) as { exports: PackageExports };
  return manifest.exports;
}

/** Selects the first condition that matches, as Node.js does. */
function selectFile(target: ExportTarget): string {
  if (typeof target === 'string') return target;
  const match = Object.entries(target).find(([condition]) => IMPORT_CONDITIONS.includes(condition));
  if (!match) throw new Error(`Node.js cannot import ${JSON.stringify(target)}`);
  return selectFile(match[1]);
}

/** Returns the file that Node.js loads from a checkout for `import 'rumeur'`, or for one of its subpaths. */
export function findLibraryEntry(checkout: string, subpath: Subpath = '.'): string {
  const target = readExports(checkout)[subpath];
  if (target === undefined) throw new Error(`${checkout} does not export ${subpath}`);
  return join(checkout, selectFile(target));
}

/** Imports the library as an application does, so that two builds are loaded in the same way. */
export function importLibrary<Module = { Peer: typeof Peer }>(
  checkout: string,
  subpath?: Subpath,
): Promise<Module> {
  const entry = pathToFileURL(findLibraryEntry(checkout, subpath));
  return import(entry.href) as Promise<Module>;
}

/** Connects with the cluster client of a checkout. */
export async function connectClient(checkout: string, endpoints: readonly string[]): Promise<Database> {
  const client = await importLibrary<{ connect: typeof connect }>(checkout, './client');
  return client.connect({ endpoints: [...endpoints] });
}

/** A build whose config has no field `acks` replicates asynchronously without it. */
function configureAcks(settings: BenchPeerSettings): Pick<ConfigInput, 'buckets'> {
  const { asynchronousBuckets = [], config } = settings;
  const knowsAcks = existsSync(join(findCheckout(settings), 'src/services/configured-defaults.ts'));
  if (!knowsAcks || asynchronousBuckets.length === 0) return {};
  const buckets = { ...config?.buckets };
  for (const name of asynchronousBuckets) buckets[name] = { ...buckets[name], acks: 1 };
  return { buckets };
}

/** Drives Rumeur through its public library API. */
export class RumeurPeer implements BenchPeer {
  readonly #peer: Peer;

  private constructor(peer: Peer) {
    this.#peer = peer;
  }

  static async open(library: { Peer: typeof Peer }, settings: BenchPeerSettings): Promise<RumeurPeer> {
    const { variant, name, peers, dataDir, config } = settings;
    const peer = await library.Peer.open({
      name,
      port: 0,
      peers: [...peers],
      dataDir,
      storage: variant === 'memory' ? 'memory' : 'disk',
      durability: variant === 'memory' || variant === 'buffered' ? variant : 'fsync',
      log: { level: 'warn' },
      ...config,
      ...configureAcks(settings),
    });
    return new RumeurPeer(peer);
  }

  get database(): Database {
    return this.#peer;
  }

  get url(): string {
    return this.#peer.url;
  }

  set(key: string, value: BenchValue, ttlMs?: number): Promise<unknown> {
    return this.#peer.set(key, { ...value }, ttlMs === undefined ? undefined : { ttlMs });
  }

  load(rows: readonly (readonly [string, BenchValue])[]): Promise<unknown> {
    return this.#peer.setMany(rows.map(([key, value]) => [key, { ...value }]));
  }

  get(key: string): Promise<unknown> {
    return this.#peer.get(key);
  }

  async keys(): Promise<number> {
    return (await this.#peer.status()).buckets['default']?.keys ?? 0;
  }

  async links(): Promise<number> {
    return (await this.#peer.getPeers()).filter(({ state }) => state === 'connected').length;
  }

  watch(prefix: string, listener: (value: BenchValue) => void): void {
    const changes = this.#peer.watch({ prefix });
    void (async () => {
      for await (const { value } of changes) {
        if (value !== undefined) listener(value as unknown as BenchValue);
      }
    })();
  }

  close(): Promise<void> {
    return this.#peer.close();
  }
}
