import { join } from 'node:path';
import { logLine, PeerChild } from '../demo/peer-process.js';

/** Of a log: who leads, errors, and what is no entry at all, such as why the peer cannot start. */
const WORTH_TELLING = /"(elected|stepped-down|leader-discovered)"|"level":[56]0|^[^{]/;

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
  #child: PeerChild | undefined;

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
    const child: PeerChild = new PeerChild('cli.js', ['start'], {
      env: this.#env,
      onResult: () => this.#say(`runs on port ${this.#env['PORT']}, as process ${child.process.pid}`),
      onLog: (line) => {
        if (WORTH_TELLING.test(line)) this.#say(logLine(line));
        if (line.includes('"elected"')) this.#listener.onElected();
      },
    });
    this.#child = child;
    void child.ended.then(({ code }) => {
      this.#child = undefined;
      this.#say('has stopped');
      if (code) this.#listener.onFailure();
    });
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    await this.#child?.stop(signal);
  }

  #say(text: string): void {
    console.log(`${this.name} | ${text}`);
  }
}
