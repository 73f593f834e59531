/** The running systems of the operations benchmark. Each has three copies, and a calling process for each access. */
import { copyFile, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import type { ConfigInput, PeerInfo } from '../../../src/index.ts';
import { eventually } from '../../../test/tools/eventually.ts';
import { findFreePorts } from '../../../test/tools/ports.ts';
import { MICROS_PER_TICK, readProcessTicks } from '../../harness/cpu-time.ts';
import { DriverProcess } from '../../harness/driver-process.ts';
import type { ServerAddress, Variant } from '../../systems/bench-peer.ts';
import { locateServer, RIVALS } from '../../systems/servers/rivals.ts';
import { findCheckout } from '../../systems/rumeur-peer.ts';
import { type BenchContext, CLUSTER_SIZE } from '../core/scenario.ts';
import { readCpuMs } from '../fleet/process-usage.ts';
import type { CallerDriver } from './callers/caller-driver.ts';
import { HttpClient } from './callers/http-client.ts';
import type { AccessSettings, RivalAccess, RumeurAccess } from './callers/open-access.ts';

const CALLER_MAIN = fileURLToPath(new URL('callers/caller-main.ts', import.meta.url));

type Access = RumeurAccess | RivalAccess;
export type Caller = DriverProcess<CallerDriver>;

export interface RunningSystem {
  /** The processes that store the data. */
  readonly pids: readonly number[];
  readonly callers: ReadonlyMap<Access, Caller>;
  /** The process that stores the fixtures. */
  readonly filler: Caller;
}

export class Testbed {
  readonly #context: BenchContext;
  readonly #cleanup = new AsyncDisposableStack();

  constructor(context: BenchContext) {
    this.#context = context;
  }

  /** @param accesses the accesses that need a calling process, if the system is Rumeur */
  start(variant: Variant, accesses: readonly RumeurAccess[]): Promise<RunningSystem> {
    if (variant === 'redis' || variant === 'etcd') return this.#startRival(variant);
    return this.#startRumeur(findCheckout({ variant, beforeDir: this.#context.beforeDir }), accesses);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cleanup.disposeAsync();
  }

  /** The first peer is embedded in a caller, and also serves HTTP and the command line. The second is shared. */
  async #startRumeur(checkout: string, accesses: readonly RumeurAccess[]): Promise<RunningSystem> {
    const folder = await this.#context.freshDir();
    const ports = await findFreePorts(CLUSTER_SIZE);
    const urls = ports.map((port) => `http://127.0.0.1:${port}`);
    const configs = ports.map((port, position): ConfigInput => {
      const name = `peer${position + 1}`;
      const peers = urls.toSpliced(position, 1);
      return { name, port, peers, dataDir: join(folder, name), log: { level: 'error' } };
    });
    const [, sharedConfig] = configs;
    const startPeer = (config: ConfigInput): Promise<Caller> =>
      this.#startCaller({ access: config === sharedConfig ? 'owner' : 'embedded', config, urls, checkout });
    const peers = await Promise.all(configs.map(startPeer));
    for (const url of urls) await waitForLinks(url);
    const embedded = peers[0] as Caller;
    const callers = new Map<Access, Caller>([['embedded', embedded]]);
    for (const access of accesses) {
      if (callers.has(access)) continue;
      const build = access === 'cli' ? await installLauncher(checkout, folder) : checkout;
      callers.set(access, await this.#startCaller({ access, config: sharedConfig, urls, checkout: build }));
    }
    return { pids: peers.map(({ pid }) => pid), callers, filler: embedded };
  }

  async #startRival(access: RivalAccess): Promise<RunningSystem> {
    const group = await RIVALS[access].start(locateServer(access), await this.#context.freshDir());
    this.#cleanup.defer(() => group.close());
    const servers: ServerAddress[] = [];
    while (servers.length < CLUSTER_SIZE) servers.push(await group.start(servers.length));
    const ports = servers.map(({ port }) => port);
    if (access === 'redis') await replicateRedis(ports);
    const scheme = access === 'redis' ? 'redis' : 'http';
    const caller = await this.#startCaller({
      access,
      urls: [`${scheme}://127.0.0.1:${ports[0]}`],
      checkout: '',
    });
    const pids = servers.flatMap(({ pid }) => pid ?? []);
    return { pids, callers: new Map([[access, caller]]), filler: caller };
  }

  async #startCaller(settings: AccessSettings): Promise<Caller> {
    const { profileDir } = this.#context;
    const caller = new DriverProcess<CallerDriver>(CALLER_MAIN, profileDir);
    // A killed process would write no profile.
    this.#cleanup.defer(() => (profileDir === undefined ? caller.kill() : caller.close()));
    await caller.call('open', settings);
    return caller;
  }
}

/** Returns the CPU time of a system, its caller and the commands that this has run, or NaN on a system other than Linux. */
export function readCpuMicros(system: RunningSystem, caller: Caller): number {
  if (process.platform !== 'linux') return NaN;
  const pids = [...new Set([caller.pid, ...system.pids])];
  const runningMs = pids.length * readCpuMs(pids);
  return 1000 * runningMs + MICROS_PER_TICK * readProcessTicks(caller.pid).children;
}

/** In a clone, the launcher first checks the sources for changes. Returns a folder in which it runs as for users. */
async function installLauncher(checkout: string, folder: string): Promise<string> {
  for (const file of ['cli.js', 'package.json']) await copyFile(join(checkout, file), join(folder, file));
  await symlink(join(checkout, 'dist'), join(folder, 'dist'), 'junction');
  return folder;
}

async function waitForLinks(url: string): Promise<void> {
  const http = new HttpClient(url);
  await eventually(`${url} is linked to all peers`, async () => {
    const peers = (await http.get('/peers')) as unknown as PeerInfo[];
    return peers.filter(({ state }) => state === 'connected').length === CLUSTER_SIZE - 1;
  });
  http.close();
}

/** Makes the first server the primary. No server rewrites its log, because that would slow a row at random. */
async function replicateRedis(ports: readonly number[]): Promise<void> {
  const clients = ports.map((port) => new Redis(port, '127.0.0.1'));
  const [primary, ...replicas] = clients as [Redis, ...Redis[]];
  try {
    for (const client of clients) await client.config('SET', 'auto-aof-rewrite-percentage', '0');
    for (const replica of replicas) await replica.replicaof('127.0.0.1', ports[0] ?? 0);
    await eventually('Redis has its replicas', async () => {
      const info = await primary.info('replication');
      return info.match(/state=online/g)?.length === replicas.length;
    });
  } finally {
    for (const client of clients) client.disconnect();
  }
}
