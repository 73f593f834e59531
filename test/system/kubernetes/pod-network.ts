/** A network of namespaces on one bridge, with dnsmasq as the cluster's DNS server. It needs root. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requireProgram } from '../../tools/programs.ts';

/** The pool is small, so that a new pod soon gets the former address of another pod. */
const POD_HOSTS = [10, 11, 12, 13, 14, 15, 16, 17];

const ip = (command: string): void => void execFileSync(requireProgram('ip'), command.split(' '));

export interface PodAddress {
  /** The name of the pod's network namespace. */
  readonly network: string;
  readonly address: string;
  readonly release: () => void;
}

export class PodNetwork {
  /** RFC 2544 reserves 198.18.0.0/15 for tests. */
  readonly #subnet = `198.18.${randomBytes(1).readUInt8()}`;
  readonly #name = `rumeur${process.pid}`;
  readonly #free = [...POD_HOSTS];
  readonly #namespaces = new Set<string>();
  readonly #hostsFile: string;
  readonly #dnsmasq: ChildProcess;
  #records = '';
  #podCount = 0;

  /** The address at which the pods reach the test process. */
  readonly testAddress = `${this.#subnet}.2`;
  /** The file that a kubelet gives to the pods of the namespace `default`. */
  readonly resolvConf = `nameserver ${this.#subnet}.1
search default.svc.cluster.local svc.cluster.local cluster.local
options ndots:5\n`;

  constructor(directory: string) {
    const name = this.#name;
    this.#addNamespace(name);
    ip(`-n ${name} link add bridge0 address 02:00:00:00:00:01 type bridge`);
    ip(`-n ${name} address add ${this.#subnet}.1/24 dev bridge0`);
    ip(`-n ${name} link set bridge0 up`);
    this.#connect('', name, 2);
    this.#hostsFile = join(directory, 'hosts');
    writeFileSync(this.#hostsFile, '');
    const flags =
      '--keep-in-foreground --conf-file= --pid-file= --user=root --no-resolv --no-hosts --local=/#/';
    const dnsmasq = [requireProgram('dnsmasq'), ...flags.split(' '), `--addn-hosts=${this.#hostsFile}`];
    this.#dnsmasq = spawn(requireProgram('ip'), ['netns', 'exec', name, ...dnsmasq], { stdio: 'inherit' });
  }

  /** Creates a namespace with the address that has been free for the longest time. */
  addPod(): PodAddress {
    const host = this.#free.shift();
    if (host === undefined) throw new Error('no pod address is free');
    const network = `${this.#name}-${++this.#podCount}`;
    this.#addNamespace(network);
    const port = this.#connect(`-n ${network} `, 'eth0', host);
    const release = (): void => {
      ip(`-n ${this.#name} link delete ${port}`);
      ip(`netns delete ${network}`);
      this.#namespaces.delete(network);
      this.#free.push(host);
    };
    return { network, address: `${this.#subnet}.${host}`, release };
  }

  /** Replaces all DNS records. Each has the form `address name`. */
  publish(records: readonly string[]): void {
    const text = records.join('\n');
    if (text === this.#records) return;
    this.#records = text;
    writeFileSync(this.#hostsFile, text);
    this.#dnsmasq.kill('SIGHUP');
  }

  close(): void {
    this.#dnsmasq.kill('SIGKILL');
    for (const name of this.#namespaces) ip(`netns delete ${name}`);
  }

  #addNamespace(name: string): void {
    ip(`netns add ${name}`);
    this.#namespaces.add(name);
    ip(`-n ${name} link set lo up`);
  }

  /** Returns the bridge port. The MAC address follows the IP address, so that ARP caches stay valid. */
  #connect(scope: string, device: string, host: number): string {
    const port = `port${host}`;
    const mac = `02:00:00:00:00:${String(host).padStart(2, '0')}`;
    ip(`${scope}link add ${device} address ${mac} type veth peer name ${port} netns ${this.#name}`);
    ip(`${scope}address add ${this.#subnet}.${host}/24 dev ${device}`);
    ip(`${scope}link set ${device} up`);
    ip(`-n ${this.#name} link set ${port} master bridge0 up`);
    return port;
  }
}
