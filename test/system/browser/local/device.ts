import type { BrowserContext, Page } from 'playwright-core';
import { eventually } from '../../../tools/eventually.ts';
import type { Proxy } from '../../../tools/proxy.ts';
import type { App, PageConfig, PageState } from './page-main.ts';
import { PATIENT, type SecurePeer } from './secure-cluster.ts';
import type { Login } from './site.ts';

export class Tab {
  readonly page: Page;
  readonly #config: PageConfig;

  constructor(page: Page, config: PageConfig) {
    this.page = page;
    this.#config = config;
  }

  /** Calls a function of `page-main.ts`. It rejects with an error that has the fields of the page's error. */
  async call<Name extends keyof App>(
    name: Name,
    ...args: Parameters<App[Name]>
  ): Promise<Awaited<ReturnType<App[Name]>>> {
    const script = `app.call('${name}', ${JSON.stringify(args)}).then(JSON.stringify)`;
    const reply = JSON.parse(await this.page.evaluate<string>(script)) as Awaited<ReturnType<App['call']>>;
    if (reply.failure) throw Object.assign(new Error(), reply.failure);
    return reply.result as Awaited<ReturnType<App[Name]>>;
  }

  open(overrides: Partial<PageConfig> = {}): Promise<void> {
    return this.call('open', { ...this.#config, ...overrides });
  }

  async reload(overrides?: Partial<PageConfig>): Promise<void> {
    await this.page.reload();
    await this.open(overrides);
  }

  getState(): Promise<PageState> {
    return this.call('getState');
  }

  /** Returns the first state that passes the test. A timeout reports the last state. */
  waitUntil(what: string, test: (state: PageState) => boolean): Promise<PageState> {
    const probe = async (): Promise<PageState> => {
      const state = await this.getState();
      if (test(state)) return state;
      throw new Error(JSON.stringify(state).slice(0, 1000));
    };
    return eventually(what, probe, PATIENT);
  }

  waitUntilSynced(): Promise<PageState> {
    return this.waitUntil('the tab is in sync', ({ status, pending }) => status === 'live' && pending === 0);
  }

  waitForError(code: string): Promise<PageState> {
    return this.waitUntil(`the tab reports ${code}`, ({ error }) => error?.code === code);
  }

  /** Kills the process of the tab, so that none of its code runs any more. */
  async crash(): Promise<void> {
    const session = await this.page.context().newCDPSession(this.page);
    const crashed = this.page.waitForEvent('crash', { timeout: PATIENT.withinMs });
    // The command never gets a reply.
    session.send('Page.crash').catch(() => undefined);
    await crashed;
    await this.page.close();
  }
}

interface DeviceParts {
  readonly profile: BrowserContext;
  readonly origin: string;
  readonly config: PageConfig;
  readonly login: Login;
  readonly proxies: ReadonlyMap<SecurePeer, Proxy>;
}

/** A browser profile with a network of its own: it reaches each peer through a proxy. */
export class Device {
  readonly login: Login;
  /** The messages of the uncaught errors of all tabs. */
  readonly errors: string[] = [];
  readonly #parts: DeviceParts;

  constructor(parts: DeviceParts) {
    this.login = parts.login;
    this.#parts = parts;
  }

  get proxies(): Proxy[] {
    return [...this.#parts.proxies.values()];
  }

  getEndpoint(peer: SecurePeer): string {
    return `https://127.0.0.1:${this.#parts.proxies.get(peer)?.port}`;
  }

  /** Loads the page, but does not call `openLocal`. */
  async loadTab(): Promise<Tab> {
    const { profile, origin, config } = this.#parts;
    const page = await profile.newPage();
    page.on('pageerror', ({ message }) => this.errors.push(message));
    await page.goto(origin);
    return new Tab(page, config);
  }

  async openTab(overrides?: Partial<PageConfig>): Promise<Tab> {
    const tab = await this.loadTab();
    await tab.open(overrides);
    return tab;
  }

  goOffline(): void {
    this.login.isReachable = false;
    for (const proxy of this.proxies) proxy.partition();
  }

  goOnline(): void {
    this.reachOnly([...this.#parts.proxies.keys()]);
  }

  reachOnly(peers: readonly SecurePeer[]): void {
    this.login.isReachable = true;
    for (const [peer, proxy] of this.#parts.proxies) {
      if (peers.includes(peer)) proxy.heal();
      else proxy.partition();
    }
  }

  /** The peers still receive requests. A later `goOffline` discards their replies. */
  holdReplies(): void {
    for (const proxy of this.proxies) proxy.hold('back');
  }

  async close(): Promise<void> {
    await this.#parts.profile.close();
    for (const proxy of this.proxies) await proxy.close();
  }
}
