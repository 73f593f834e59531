import { chownSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { CLI } from '../../tools/test-peer.ts';
import { Terminal } from '../../tools/terminal.ts';
import { getHost, type NamespaceNetwork } from '../../tools/namespace-network.ts';

const FIRST_USER = 61_001;

/**
 * A simulated machine with its own network namespace, host name, user, and a home folder that contains
 * `cli.js`.
 */
export class Machine {
  readonly name: string;
  readonly address: string;
  readonly home: string;
  readonly user: number;
  readonly #launcher: readonly string[];
  readonly #terminals: Terminal[] = [];

  constructor(network: NamespaceNetwork, index: number, folder: string) {
    this.name = `host${index + 1}`;
    this.address = getHost(index);
    this.home = join(folder, this.name);
    this.user = FIRST_USER + index;
    // The shell receives the host name as `$0`, and the command to run as `$@`.
    const withHostName = ['unshare', '--uts', 'sh', '-c', 'hostname "$0" && exec "$@"', this.name];
    this.#launcher = [...network.getLauncher(index), ...withHostName];
    mkdirSync(this.home);
    chownSync(this.home, this.user, this.user);
    symlinkSync(CLI, join(this.home, 'cli.js'));
  }

  type(command: string, user = this.user): Terminal {
    const asUser = ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups'];
    const terminal = new Terminal([...this.#launcher, ...asUser, 'sh', '-c', command], this.home);
    this.#terminals.push(terminal);
    return terminal;
  }

  async powerOff(): Promise<void> {
    await Promise.all(this.#terminals.map((terminal) => terminal.kill()));
  }
}
