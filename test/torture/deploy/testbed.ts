/** The hosts, processes and proxies of one run. Call `close` at the end. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { APP_BUCKETS } from '../../../bench/scenarios/app/open-stores.ts';
import type { ConfigInput } from '../../../src/index.ts';
import { CertificateAuthority } from '../../tools/certificate-authority.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { locateProgram, NODE } from '../tools/paths.ts';
import type { AppSettings, DatabaseSettings } from './app-protocol.ts';
import { Nginx } from './nginx.ts';
import type { Recorder } from './recorder.ts';
import { Service } from './service.ts';

/**
 * The times are the mean interval between two requests of a user, and the duration of the shared job. The
 * shoppers must get `minRate` responses per second.
 */
const NORMAL_PACE = { shoppers: 24, shopperMs: 200, minRate: 100, publisherMs: 600, jobMs: 500 };
/** Every peer handles every write, and two cores must carry all peers. */
const SLOW_PACE = { shoppers: 4, shopperMs: 6000, minRate: 0, publisherMs: 2000, jobMs: 2000 };
export type Pace = typeof NORMAL_PACE;

export const SETUPS = {
  'embedded-3': { kind: 'embedded', hosts: 3, pace: NORMAL_PACE, appsPerHost: 1 },
  'embedded-20': { kind: 'embedded', hosts: 20, pace: SLOW_PACE, appsPerHost: 1 },
  shared: { kind: 'shared', hosts: 3, pace: NORMAL_PACE, appsPerHost: 2 },
  clients: { kind: 'clients', hosts: 3, pace: NORMAL_PACE, appsPerHost: 2 },
} as const;
export type SetupName = keyof typeof SETUPS;

/** Each shopper keeps its pace and its share of writes, so the minimum rate follows their number. */
export function scalePace(pace: Pace, shoppers = pace.shoppers): Pace {
  return { ...pace, shoppers, minRate: Math.floor((pace.minRate * shoppers) / pace.shoppers) };
}

/** The first hosts are the seeds and the voters. */
export const SEED_COUNT = 3;
/**
 * The first hosts are voters, or replace one. The others have a lower priority: with a twentieth of two cores, a
 * new leader needs seconds for the TLS handshakes of all lock holders.
 */
const PRIORITY_HOSTS = 5;
const COMMAND_TIMEOUT_MS = 90_000;

/** One peer, and the processes of the application that come and go with it. */
export interface Host {
  readonly name: string;
  readonly port: number;
  readonly configFile: string;
  /** Absent if the peer runs inside the application. */
  readonly standalonePeer: Service | undefined;
  readonly apps: Service[];
}

export interface TestbedOptions {
  readonly setup: SetupName;
  /** A built checkout. It supplies the library and the command line. */
  readonly checkout: string;
  readonly folder: string;
  readonly recorder: Recorder;
}

export class Testbed {
  /** The hosts in service. */
  hosts: Host[] = [];
  /** The certificate that verifies both proxies. */
  readonly ca: string;
  /** Balances the users across the application. */
  readonly appProxy: Nginx;
  /** Balances half of the clients across the standalone peers. */
  readonly peerProxy: Nginx;
  readonly #options: TestbedOptions;
  readonly #services: Service[] = [];
  #hostCount = 0;
  #credentials = { token: '', fingerprint: '' };

  constructor(options: TestbedOptions) {
    const { folder } = options;
    this.#options = options;
    const authority = new CertificateAuthority(folder, 'ca');
    const { cert, key } = authority.issue();
    const pemFile = join(folder, 'proxy.pem');
    writeFileSync(pemFile, cert + key);
    writeFileSync(join(folder, 'secret'), randomBytes(32).toString('base64'), { mode: 0o600 });
    this.ca = authority.cert;
    this.appProxy = new Nginx(join(folder, 'app-proxy'), pemFile);
    this.peerProxy = new Nginx(join(folder, 'peer-proxy'), pemFile);
    process.on('exit', this.#onExit);
  }

  get apps(): Service[] {
    return this.hosts.flatMap(({ apps }) => apps);
  }

  async start(onProgress: (hostCount: number) => void): Promise<void> {
    const setup = SETUPS[this.#options.setup];
    const seeds = await findFreePorts(SEED_COUNT);
    this.hosts = seeds.map((port) => this.#configureHost(port, seeds));
    if (setup.kind === 'clients') {
      await Promise.all(this.hosts.map((host) => this.startPeer(host)));
      await this.#createCredentials();
      await this.peerProxy.route(this.hosts);
    }
    await Promise.all(this.hosts.map((host) => this.#startApps(host)));
    await this.appProxy.route(this.apps);
    while (this.hosts.length < setup.hosts) {
      onProgress(this.hosts.length);
      await this.addHost();
    }
  }

  /** nginx learns of each process only when that process is ready. */
  async addHost(): Promise<Host> {
    const [port = 0] = await findFreePorts(1);
    const seeds = this.hosts.slice(0, SEED_COUNT).map((seed) => seed.port);
    const host = this.#configureHost(port, seeds);
    this.hosts.push(host);
    if (host.standalonePeer) {
      await this.startPeer(host);
      await this.peerProxy.route(this.hosts);
    }
    await this.#startApps(host);
    await this.appProxy.route(this.apps);
    return host;
  }

  async startPeer(host: Host): Promise<void> {
    await host.standalonePeer?.start();
    await this.#runCommand(host, 'wait', '--synced');
  }

  /** nginx keeps the processes in its upstream. */
  async kill(services: readonly Service[]): Promise<void> {
    this.#options.recorder.addKill();
    await Promise.all(services.map((service) => service.kill()));
  }

  async removeApp(host: Host, app: Service): Promise<void> {
    host.apps.splice(host.apps.indexOf(app), 1);
    await this.appProxy.route(this.apps);
    await app.stop();
  }

  /** Call it after `removeApp` for each process of the host. */
  async decommission(host: Host): Promise<void> {
    this.hosts = this.hosts.filter((other) => other !== host);
    if (!host.standalonePeer) {
      await this.#runCommand(this.hosts[0] as Host, 'decommission', host.name);
      return;
    }
    await this.peerProxy.route(this.hosts);
    await this.#runCommand(host, 'decommission');
    await host.standalonePeer.stop();
  }

  async close(): Promise<void> {
    process.off('exit', this.#onExit);
    const killed = this.#services.map((service) => service.kill());
    await Promise.all([...killed, this.appProxy.close(), this.peerProxy.close()]);
  }

  readonly #onExit = (): void => {
    void this.close();
  };

  #configureHost(port: number, seeds: number[]): Host {
    const { setup, folder, checkout } = this.#options;
    const isStandalone = SETUPS[setup].kind === 'clients';
    this.#hostCount++;
    const name = `host${String(this.#hostCount).padStart(2, '0')}`;
    const config: ConfigInput = {
      name,
      port,
      peers: seeds,
      // The secret turns on secure mode.
      cluster: { secretFile: 'secret' },
      buckets: { ...APP_BUCKETS, locks: { policy: 'leader', voters: SEED_COUNT } },
      ...(isStandalone && { trustedProxies: ['127.0.0.1'] }),
    };
    const configFile = join(folder, `${name}.json`);
    writeFileSync(configFile, JSON.stringify(config));
    const args = [join(checkout, 'cli.js'), configFile, 'start'];
    const standalonePeer = isStandalone ? this.#createService(`${name}-peer`, port, args) : undefined;
    return { name, port, configFile, standalonePeer, apps: [] };
  }

  async #createCredentials(): Promise<void> {
    const host = this.hosts[0] as Host;
    const tokenFile = join(this.#options.folder, 'app.token');
    const grants = ['--grant', 'read,write *:*', '--grant', 'read,write @topics:socket.io'];
    await this.#runCommand(host, 'token', 'create', 'app', ...grants, '--out', tokenFile);
    const fingerprint = await this.#runCommand(host, 'fingerprint', '--cluster');
    this.#credentials = { token: readFileSync(tokenFile, 'utf8').trim(), fingerprint };
  }

  async #startApps(host: Host): Promise<void> {
    const { setup, checkout } = this.#options;
    const { jobMs } = SETUPS[setup].pace;
    const ports = await findFreePorts(SETUPS[setup].appsPerHost);
    for (const [i, port] of ports.entries()) {
      const name = `${host.name}-app${i + 1}`;
      const settings: AppSettings = { name, port, checkout, jobMs, database: this.#chooseDatabase(host, i) };
      const app = this.#createService(name, port, [
        locateProgram('deploy/app-main.ts'),
        JSON.stringify(settings),
      ]);
      await app.start();
      host.apps.push(app);
    }
  }

  #chooseDatabase({ configFile }: Host, appIndex: number): DatabaseSettings {
    const { kind } = SETUPS[this.#options.setup];
    if (kind !== 'clients') return { kind, configFile };
    const { token, fingerprint } = this.#credentials;
    if (appIndex === 0) return { kind: 'proxied', url: this.peerProxy.url, token, ca: this.ca };
    const endpoints = this.hosts.map((host) => `https://127.0.0.1:${host.port}`);
    return { kind: 'direct', endpoints, token, fingerprint };
  }

  #createService(name: string, port: number, args: readonly string[]): Service {
    const { folder, recorder } = this.#options;
    const hasLowPriority = this.#hostCount > PRIORITY_HOSTS;
    const service = new Service({ name, port, args, hasLowPriority, folder, recorder });
    this.#services.push(service);
    return service;
  }

  async #runCommand({ configFile }: Host, ...words: string[]): Promise<string> {
    const args = [join(this.#options.checkout, 'cli.js'), configFile, ...words];
    const { stdout } = await promisify(execFile)(NODE, args, { timeout: COMMAND_TIMEOUT_MS });
    return stdout.trim();
  }
}
