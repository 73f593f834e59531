import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requireProgram } from '../../tools/programs.ts';

/** A dnsmasq process that serves the domain `cluster.local` on a loopback port. */
export class DnsServer {
  /** A command prefix that gives a process the resolv.conf of a pod, with this server as its name server. */
  readonly launcher: readonly string[];
  readonly #port: number;
  #child: ChildProcess | undefined;

  constructor(folder: string, port: number) {
    const file = join(folder, 'resolv.conf');
    const search = 'default.svc.cluster.local svc.cluster.local cluster.local';
    writeFileSync(file, `nameserver 127.0.0.1:${port}\nsearch ${search}\noptions ndots:5\n`);
    const script = `${requireProgram('mount')} --bind "$0" /etc/resolv.conf && exec "$@"`;
    this.launcher = [requireProgram('unshare'), '--map-root-user', '--mount', 'sh', '-c', script, file];
    this.#port = port;
  }

  /** Replaces all records. Each record is a dnsmasq option, such as `host-record=name,address`. */
  async serve(records: readonly string[]): Promise<void> {
    await this.stop();
    const options = [
      'no-daemon',
      'conf-file=/dev/null',
      'no-resolv',
      'no-hosts',
      'local=/#/',
      'bind-interfaces',
      'listen-address=127.0.0.1',
      `port=${this.#port}`,
      ...records,
    ].map((option) => `--${option}`);
    this.#child = spawn(requireProgram('dnsmasq'), options, { stdio: 'ignore' });
    await once(this.#child, 'spawn');
  }

  async stop(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child === undefined) return;
    const wasRunning = child.kill('SIGKILL');
    if (wasRunning) await once(child, 'exit');
  }
}
