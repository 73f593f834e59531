import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { printDiagnostic } from '../output.ts';
import { FORCED_EXIT_CODE, handleInterrupts } from '../shutdown.ts';
import { pollUntil } from '../../src/plumbing/async/poll-until.ts';
import { DemoProcess, type ProcessOptions } from './demo-process.ts';
import { isUndeletable } from '../../src/storage/optional-file-features.ts';

const POLL_MS = 50;

/**
 * Manages the peer processes and the data folder of one demo. A scenario adds peers and starts them inside
 * `run`. When the demo ends for any reason, this class stops the peers and deletes the data folder if it is
 * temporary.
 */
export class DemoCluster {
  readonly #peers: DemoProcess[] = [];
  readonly #abort = new AbortController();
  readonly #dataFolder: string | undefined;
  #temporaryFolder: string | undefined;
  #exitCode = 0;

  /**
   * @param dataFolder where to keep the data after the demo ends; if `undefined`, a temporary folder is used
   */
  constructor(dataFolder: string | undefined) {
    this.#dataFolder = dataFolder;
  }

  get folder(): string {
    if (this.#dataFolder !== undefined) return resolve(this.#dataFolder);
    this.#temporaryFolder ??= mkdtempSync(join(tmpdir(), 'rumeur-demo-'));
    return resolve(this.#temporaryFolder);
  }

  /** A signal that is aborted when the demo starts to shut down. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Registers a peer without starting it. */
  add(name: string, options: ProcessOptions): DemoProcess {
    const peer = new DemoProcess(name, { ...options, signal: this.signal });
    this.#peers.push(peer);
    return peer;
  }

  /**
   * Polls the condition. Resolves with true once it holds, or with false after the timeout. Rejects if the
   * demo ends first.
   */
  async waitUntil(condition: () => boolean | Promise<boolean>, timeoutMs = Infinity): Promise<boolean> {
    const isMet = await pollUntil(condition, { intervalMs: POLL_MS, timeoutMs, signal: this.signal });
    return isMet ?? false;
  }

  /** Ends the demo and prints the message on stderr. Later calls have no effect. */
  end(exitCode: number, message?: string): void {
    if (this.signal.aborted) return;
    this.#exitCode = exitCode;
    this.#abort.abort();
    if (message !== undefined) printDiagnostic(message);
  }

  /**
   * Runs a scenario until `end` is called or the scenario rejects, and then stops all peers.
   * @param onInterrupt handles the first Ctrl-C, which may arrive while the peers are still starting
   * @returns the exit code
   */
  async run(scenario: () => Promise<unknown>, onInterrupt = () => this.end(0)): Promise<number> {
    const ended = once(this.signal, 'abort');
    const onForce = (): void => {
      this.#kill('SIGKILL');
      process.exit(FORCED_EXIT_CODE);
    };
    handleInterrupts({ onStop: onInterrupt, onForce });
    // Also clean up on process exit, because the `finally` block below does not always run (for example, when
    // stdout is closed).
    process.prependOnceListener('exit', () => {
      if (this.#temporaryFolder === undefined) {
        this.#kill('SIGTERM');
        return;
      }
      this.#kill('SIGKILL');
      // The deletion blocks this thread if the disk hangs, and only a signal without a handler can then end it.
      process.removeAllListeners('SIGINT').removeAllListeners('SIGTERM');
      try {
        rmSync(this.#temporaryFolder, { recursive: true, force: true, maxRetries: 5 });
      } catch (error) {
        if (!isUndeletable(error)) throw error;
        printDiagnostic(`cannot delete the temporary folder ${this.#temporaryFolder}`);
      }
    });
    try {
      await Promise.race([ended, scenario()]);
      // A scenario that has resolved leaves its peers running until `end` is called.
      await ended;
      return this.#exitCode;
    } finally {
      this.#abort.abort();
      await Promise.all(this.#peers.map((peer) => peer.stop()));
    }
  }

  #kill(signal: NodeJS.Signals): void {
    for (const { child } of this.#peers) child?.kill(signal);
  }
}
