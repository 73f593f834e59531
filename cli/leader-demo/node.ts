import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { logLine } from '../local-cluster.js';
import { PACKAGE_ROOT } from '../target.js';

/** Of a log: who leads, errors, and what is no entry at all, such as why the peer cannot start. */
const WORTH_TELLING = /"(elected|stepped-down|leader-found)"|"level":[56]0|^[^{]/;

export interface Listener {
  readonly onElected: () => void;
  /** It has ended with an error. */
  readonly onFailure: () => void;
}

/** What a service of `deploy/compose.yaml` is, as a process: set up by its environment alone. */
export class DemoNode {
  readonly name: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #listener: Listener;
  #child: ChildProcess | undefined;

  constructor(place: number, ports: readonly string[], folder: string, listener: Listener) {
    this.name = `node${place + 1}`;
    this.#listener = listener;
    this.#env = {
      ...process.env,
      NODE_ID: this.name,
      PORT: ports[place],
      PEERS: ports
        .toSpliced(place, 1)
        .map((port) => `127.0.0.1:${port}`)
        .join(),
      RUMEUR_BUCKETS: '{"default":{"policy":"leader"}}',
      RUMEUR_DATA_DIR: join(folder, this.name),
    };
  }

  start(): void {
    if (this.#child) return this.#say('runs already');
    const child = spawn(process.execPath, [join(PACKAGE_ROOT, 'cli.js'), 'start'], {
      env: this.#env,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#child = child;
    createInterface({ input: child.stdout }).once('line', () =>
      this.#say(`runs on port ${this.#env['PORT']}, as process ${child.pid}`),
    );
    createInterface({ input: child.stderr }).on('line', (line) => {
      if (WORTH_TELLING.test(line)) this.#say(logLine(line));
      if (line.includes('"elected"')) this.#listener.onElected();
    });
    child.once('close', (code) => {
      this.#child = undefined;
      this.#say('has stopped');
      if (code) this.#listener.onFailure();
    });
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (!this.#child) return;
    this.#child.kill(signal);
    await once(this.#child, 'close');
  }

  #say(text: string): void {
    console.log(`${this.name} | ${text}`);
  }
}
