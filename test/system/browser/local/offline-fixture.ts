import { join } from 'node:path';
import type { Browser, BrowserContext } from 'playwright-core';
import type { ConfigInput } from '../../../../src/index.ts';
import { Proxy } from '../../../tools/proxy.ts';
import { launchChromium, launchChromiumProfile } from '../chromium.ts';
import { Device } from './device.ts';
import { LEADER_BUCKET, SecureCluster, type SecurePeer } from './secure-cluster.ts';
import { type Patch, Site } from './site.ts';

interface FixtureOptions {
  readonly config?: Partial<ConfigInput>;
  readonly patches?: readonly Patch[];
}

/** The peers have self-signed certificates. */
const BROWSER_ARGUMENTS = ['--ignore-certificate-errors'];

/** Owns a site, three secure peers, a browser and its devices. Tests that share it use different users. */
export class OfflineFixture {
  readonly site = new Site();
  readonly cluster = new SecureCluster();
  readonly #devices: Device[] = [];
  #browser: Browser | undefined;

  async open({ config = {}, patches = [] }: FixtureOptions = {}): Promise<void> {
    await this.site.open(patches);
    await this.cluster.open(this.site, config);
    this.#browser = await launchChromium(BROWSER_ARGUMENTS);
  }

  /** Starts another browser, whose profile is on disk. The same name opens the same profile. */
  launchProfile(name: string): Promise<BrowserContext> {
    return launchChromiumProfile(join(this.cluster.folder, name), BROWSER_ARGUMENTS);
  }

  /** @param profile by default, a new one in the memory of the shared browser */
  async addDevice(user: string, profile?: BrowserContext): Promise<Device> {
    if (!this.#browser) throw new Error('the fixture is not open');
    const context = profile ?? (await this.#browser.newContext());
    const proxies = new Map<SecurePeer, Proxy>();
    for (const peer of this.cluster.peers) proxies.set(peer, await Proxy.to(peer.port, { noDelay: true }));
    const endpoints = [...proxies.values()].map(({ port }) => `https://127.0.0.1:${port}`);
    const login = { subject: user, ttlMs: 600_000, isReachable: true };
    const device = new Device({
      profile: context,
      origin: this.site.origin,
      config: { user, bucket: LEADER_BUCKET, endpoints, tokenUrl: this.site.addLogin(login) },
      login,
      proxies,
    });
    this.#devices.push(device);
    return device;
  }

  /** Returns the uncaught errors of their tabs. */
  async closeDevices(): Promise<string[]> {
    const devices = this.#devices.splice(0);
    for (const device of devices) await device.close();
    return devices.flatMap(({ errors }) => errors);
  }

  async close(): Promise<void> {
    await this.closeDevices();
    await this.#browser?.close();
    await this.cluster.close();
    this.site.close();
  }
}
