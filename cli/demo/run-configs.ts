import { setTimeout as wait } from 'node:timers/promises';
import { pc } from '../format/colors.js';
import { toRumeurError } from '../../src/model/base/errors.js';
import type { PeerInfo } from '../../src/contract/types/status.js';
import { openConnection } from '../client.js';
import { EXIT } from '../exit-codes.js';
import { FORCED, handleInterrupts } from '../signals.js';
import { errorText } from '../output.js';
import { type Ending, logLine, PeerChild } from './peer-process.js';
import { findConfig } from '../target-peer.js';

interface Member {
  /** The config as the user named it, without `.json`. */
  readonly label: string;
  readonly child: PeerChild;
  /** From its ready line. */
  place?: { readonly url: string; readonly id: string };
}

const COLOURS = [pc.cyan, pc.magenta, pc.yellow, pc.green, pc.blue, pc.red];
const POLL_MS = 200;
const UNEXPECTED = 1;

/**
 * Runs peers as processes of their own in one terminal, each line with the name of its peer, until Ctrl-C.
 * @param configs as for the command line; when one ends by itself, all end
 * @returns the exit code
 * @throws RumeurError `CONFIG_INVALID` for a config that does not exist
 */
export async function runLocalCluster(configs: readonly string[]): Promise<number> {
  const paths = configs.map((name) => findConfig(name));
  const labels = configs.map((name) => name.replace(/^.*[/\\]/, '').replace(/\.json$/i, ''));
  const width = Math.max(...labels.map((label) => label.length));
  return new Promise((resolve) => {
    const cluster = new LocalCluster(width, resolve);
    handleInterrupts({ onStop: () => cluster.stop(EXIT.done), onForce: () => cluster.kill() });
    // Whoever read our output is gone.
    process.stdout.on('error', () => cluster.stop(EXIT.done));
    for (const [index, path] of paths.entries()) cluster.start(path, labels[index] ?? path);
  });
}

class LocalCluster {
  readonly #width: number;
  readonly #resolve: (exitCode: number) => void;
  readonly #members: Member[] = [];
  #starting = true;
  #stopping = false;

  constructor(width: number, resolve: (exitCode: number) => void) {
    this.#width = width;
    this.#resolve = resolve;
  }

  start(config: string, label: string): void {
    const colour = COLOURS[this.#members.length % COLOURS.length] ?? pc.cyan;
    const prefix = colour(`${label.padEnd(this.#width)} |`);
    const child = new PeerChild('cli.js', [config, 'start'], {
      onResult: (line) => {
        console.log(`${prefix} ${line}`);
        this.#onResult(member, line);
      },
      onLog: (line) => console.log(`${prefix} ${logLine(line)}`),
    });
    const member: Member = { label, child };
    this.#members.push(member);
    void child.ended.then((ending) => this.#onEnd(label, ending));
  }

  /** Ends all, and then the run; may be called again. */
  stop(exitCode: number): void {
    if (this.#stopping) return;
    this.#stopping = true;
    void Promise.all(this.#members.map(({ child }) => child.stop('SIGTERM'))).then(() =>
      this.#resolve(exitCode),
    );
  }

  kill(): void {
    for (const { child } of this.#members) child.process.kill('SIGKILL');
    process.exit(FORCED);
  }

  #onEnd(label: string, { code, how }: Ending): void {
    if (this.#stopping) return;
    console.error(`${label} ${how}; stopping the others`);
    this.stop(code === 0 ? EXIT.done : UNEXPECTED);
  }

  #onResult(member: Member, line: string): void {
    const [, url, id] = /^ready \S+ (\S+) (\S+)$/.exec(line) ?? [];
    if (url === undefined || id === undefined) return;
    member.place = { url, id };
    if (!this.#starting || this.#members.some(({ place }) => place === undefined)) return;
    this.#starting = false;
    this.#untilConnected().then(
      () => this.#sayWhatNext(),
      (thrown: unknown) => {
        // Of a peer that ends we hear anyway.
        if (!this.#stopping) console.error(errorText(toRumeurError(thrown)));
      },
    );
  }

  async #untilConnected(): Promise<void> {
    const places = this.#members.flatMap(({ place }) => place ?? []);
    const ids = places.map(({ id }) => id);
    await Promise.all(
      places.map(async ({ url, id }) => {
        const client = await openConnection(url, 10_000);
        try {
          while (!this.#stopping && !knowsAll(await client.call('getPeers', {}), ids, id))
            await wait(POLL_MS);
        } finally {
          client.close();
        }
      }),
    );
  }

  #sayWhatNext(): void {
    if (this.#stopping) return;
    const [first, ...others] = this.#members.map(({ label }) => label);
    const last = others.at(-1) ?? first ?? '';
    const state = others.length === 0 ? `${last} is running` : `all ${others.length + 1} peers are connected`;
    console.log(`
${pc.bold(`${state}.`)} In another terminal, type for example:
  node cli.js ${first ?? ''} set Ville Lyon
  node cli.js ${last} get Ville
  node cli.js ${last} getPeers
  node cli.js --help
Ctrl-C ends ${others.length === 0 ? 'it' : 'them all'}.
`);
  }
}

function knowsAll({ value }: { readonly value: unknown }, ids: readonly string[], self: string): boolean {
  const connected = (value as readonly PeerInfo[]).filter(({ state }) => state === 'connected');
  return ids.every((id) => id === self || connected.some((peer) => peer.id === id));
}
