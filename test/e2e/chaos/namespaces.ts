import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { promisify } from 'node:util';
import { eventually } from '../../tools/eventually.js';
import type { Cut, Network } from './network.js';

const run = promisify(execFile);
const BRIDGE = 'chaos';
const PORT = 4000;
const FIRST_HOST = 11;
const addressOf = (host: number): string => `10.91.0.${host}`;
export const hostOf = (place: number): string => addressOf(FIRST_HOST + place);

/**
 * Each peer in a network namespace of its own, on one bridge: packets are dropped as a broken network drops them. For a
 * test that itself runs in a namespace where it is root (`scripts/chaos.mjs`), so that nothing is left behind.
 */
export class NamespaceNetwork implements Network {
  readonly kind = 'namespaces';
  readonly cuts = ['silent', 'one-way'] as const;
  /** Processes that do nothing but keep a namespace; they end with their input. */
  readonly #holders: ChildProcess[] = [];

  /** What leads to the namespace of the bridge. */
  #hub: readonly string[] = [];

  /** @param isApart puts the bridge into a namespace too, for a test that runs in none: it then reaches no peer itself */
  static async open(count: number, isApart = false): Promise<NamespaceNetwork> {
    const network = new NamespaceNetwork();
    for (let held = 0; held < count + Number(isApart); held++) await network.#hold();
    if (isApart) network.#hub = network.launcherOf(count);
    await ip(network.#hub, 'link', 'add', BRIDGE, 'type', 'bridge');
    await ip(network.#hub, 'addr', 'add', `${addressOf(1)}/24`, 'dev', BRIDGE);
    await ip(network.#hub, 'link', 'set', BRIDGE, 'up');
    for (let place = 0; place < count; place++) await network.#attach(place);
    return network;
  }

  async #hold(): Promise<void> {
    const holder = spawn('unshare', ['--net', 'cat'], { stdio: ['pipe', 'ignore', 'inherit'] });
    this.#holders.push(holder);
    await eventually('the namespace is there', () => namespaceOf(String(holder.pid)) !== namespaceOf('self'));
  }

  async #attach(place: number): Promise<void> {
    const [near, pid] = [`${BRIDGE}${place}`, String(this.#holders[place]?.pid)];
    await ip(this.#hub, 'link', 'add', near, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', pid);
    await ip(this.#hub, 'link', 'set', near, 'master', BRIDGE, 'up');
    await this.#within(place, 'addr', 'add', `${hostOf(place)}/24`, 'dev', 'eth0');
    await this.#within(place, 'link', 'set', 'eth0', 'up');
    await this.#within(place, 'link', 'set', 'lo', 'up');
  }

  async #within(place: number, ...args: string[]): Promise<void> {
    await ip(this.launcherOf(place), ...args);
  }

  configOf(place: number): { port: number; host: string; security: { mode: 'off' }; peers: string[] } {
    const lower = Array.from({ length: place }, (_, low) => `${hostOf(low)}:${PORT}`);
    return { port: PORT, host: hostOf(place), security: { mode: 'off' }, peers: lower };
  }

  launcherOf(place: number): readonly string[] {
    return ['nsenter', '--net', '--target', String(this.#holders[place]?.pid)];
  }

  /** Routes that swallow what is sent: unlike a reset, neither side is told. */
  async cut(from: number, to: number, how: Cut): Promise<void> {
    await this.heal(from, to);
    await this.#within(from, 'route', 'add', 'blackhole', hostOf(to));
    if (how !== 'one-way') await this.#within(to, 'route', 'add', 'blackhole', hostOf(from));
  }

  async heal(a: number, b: number): Promise<void> {
    await this.#within(a, 'route', 'flush', 'type', 'blackhole', 'to', 'exact', hostOf(b));
    await this.#within(b, 'route', 'flush', 'type', 'blackhole', 'to', 'exact', hostOf(a));
  }

  async close(): Promise<void> {
    await ip(this.#hub, 'link', 'del', BRIDGE);
    for (const holder of this.#holders) holder.stdin?.end();
  }
}

function ip(launcher: readonly string[], ...args: string[]): Promise<unknown> {
  const [command = '', ...rest] = [...launcher, 'ip', ...args];
  return run(command, rest);
}

const namespaceOf = (pid: string): string => readlinkSync(`/proc/${pid}/ns/net`);
