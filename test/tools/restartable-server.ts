import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually } from './eventually.ts';
import { findFreePorts } from './ports.ts';
import { type PACKAGES, requireProgram } from './programs.ts';
import { stopProcess } from './stop-process.ts';

/** A server that runs as one process. It keeps its port and its data from one `start` to the next. */
export abstract class RestartableServer {
  protected readonly folder = mkdtempSync(join(tmpdir(), 'rumeur-server-'));
  protected port = 0;
  #child: ChildProcess | undefined;

  protected abstract readonly program: keyof typeof PACKAGES;
  protected abstract listArguments(): string[];
  /** Resolves to a truthy value if the server accepts requests. */
  protected abstract probe(): Promise<unknown>;

  /** Starts the server, also after `kill`, and waits until it accepts requests. */
  async start(): Promise<void> {
    if (this.port === 0) {
      const [port = 0] = await findFreePorts(1);
      this.port = port;
    }
    this.#child = spawn(requireProgram(this.program), this.listArguments(), { stdio: 'ignore' });
    await eventually(`${this.program} accepts requests`, () => this.probe(), { everyMs: 50 });
  }

  /** Ends the server with SIGKILL. */
  async kill(): Promise<void> {
    await stopProcess(this.#child, 'SIGKILL');
  }

  async restart(): Promise<void> {
    await this.kill();
    await this.start();
  }

  /** Ends the server and deletes its data. */
  async stop(): Promise<void> {
    await this.kill();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
