import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { promisify } from 'node:util';
import { eventually } from './eventually.ts';

const run = promisify(execFile);
const BRIDGE = 'hub';
const FIRST_HOST = 11;
const toAddress = (host: number): string => `10.91.0.${host}`;
export const getHost = (slot: number): string => toAddress(FIRST_HOST + slot);

/**
 * Runs each peer in its own network namespace, connected by one bridge, so that a partition drops real
 * packets. It needs root. The bridge has a namespace too, so the test cannot reach the peers directly.
 */
export class NamespaceNetwork {
  /** Idle processes that keep the namespaces alive. Each exits when its stdin closes. */
  readonly #holders: ChildProcess[] = [];

  /** The command prefix that enters the namespace of the bridge. */
  #hub: readonly string[] = [];

  static async open(count: number): Promise<NamespaceNetwork> {
    const network = new NamespaceNetwork();
    for (let held = 0; held <= count; held++) await network.#createNamespace();
    network.#hub = network.getLauncher(count);
    await ip(network.#hub, 'link', 'add', BRIDGE, 'type', 'bridge');
    await ip(network.#hub, 'addr', 'add', `${toAddress(1)}/24`, 'dev', BRIDGE);
    await ip(network.#hub, 'link', 'set', BRIDGE, 'up');
    for (let slot = 0; slot < count; slot++) await network.#attach(slot);
    return network;
  }

  async #createNamespace(): Promise<void> {
    const holder = spawn('unshare', ['--net', 'cat'], { stdio: ['pipe', 'ignore', 'inherit'] });
    this.#holders.push(holder);
    await eventually(
      'the namespace exists',
      () => readNamespace(String(holder.pid)) !== readNamespace('self'),
    );
  }

  async #attach(slot: number): Promise<void> {
    const near = `${BRIDGE}${slot}`;
    const pid = String(this.#holders[slot]?.pid);
    await ip(this.#hub, 'link', 'add', near, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', pid);
    await ip(this.#hub, 'link', 'set', near, 'master', BRIDGE, 'up');
    await this.#within(slot, 'addr', 'add', `${getHost(slot)}/24`, 'dev', 'eth0');
    await this.#within(slot, 'link', 'set', 'eth0', 'up');
    await this.#within(slot, 'link', 'set', 'lo', 'up');
  }

  async #within(slot: number, ...args: string[]): Promise<void> {
    await ip(this.getLauncher(slot), ...args);
  }

  getLauncher(slot: number): readonly string[] {
    return ['nsenter', '--net', '--target', String(this.#holders[slot]?.pid)];
  }

  /** Drops the packets of one direction with a blackhole route. Neither peer is notified. */
  async dropPackets(from: number, to: number): Promise<void> {
    await this.#within(from, 'route', 'add', 'blackhole', getHost(to));
  }

  async heal(a: number, b: number): Promise<void> {
    await this.#within(a, 'route', 'flush', 'type', 'blackhole', 'to', 'exact', getHost(b));
    await this.#within(b, 'route', 'flush', 'type', 'blackhole', 'to', 'exact', getHost(a));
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

const readNamespace = (pid: string): string => readlinkSync(`/proc/${pid}/ns/net`);
