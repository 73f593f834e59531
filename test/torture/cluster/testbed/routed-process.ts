import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import type { HistoryRecorder } from '../recorder.js';
import { type ProxyRoutes, ROUTES_VARIABLE } from './routes.js';

const ROUTES_MODULE = new URL('./routes.js', import.meta.url).href;

const children = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

export interface RoutedProcessOptions {
  readonly name: string;
  readonly logFile: string;
  readonly routes: ProxyRoutes;
  readonly recorder: HistoryRecorder;
}

/** A Node.js process on a host of the routed network. An exit without `stop` is a violation. */
export class RoutedProcess {
  readonly child: ChildProcess;
  /** Resolves at the first output. Rejects if the process exits before. */
  readonly started: Promise<void>;
  #isStopped = false;

  constructor(args: readonly string[], options: RoutedProcessOptions) {
    const env = { [ROUTES_VARIABLE]: JSON.stringify(options.routes) };
    const log = openSync(options.logFile, 'a');
    const nodeArgs = ['--import', ROUTES_MODULE, ...args];
    this.child = spawn(process.execPath, nodeArgs, { env, stdio: ['ignore', 'pipe', log] });
    closeSync(log);
    children.add(this.child);
    this.started = this.#watch(options);
  }

  async #watch({ name, recorder }: RoutedProcessOptions): Promise<void> {
    const { child } = this;
    await new Promise((resolve, reject) => {
      child.stdout?.on('data', resolve);
      child.once('exit', (code) => {
        children.delete(child);
        reject(new Error(`${name} did not start: exit code ${String(code)}`));
      });
    });
    child.once('exit', (code) => {
      if (!this.#isStopped) recorder.fail(`crash: ${name} exited with ${String(code)}`);
    });
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.#isStopped = true;
    this.child.kill(signal);
    if (children.has(this.child)) await once(this.child, 'exit');
  }
}
