import type { ChildProcess } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { PeerProcess } from '../../../../cli/demo/peer-process.ts';
import { COMPILE_CACHE_ENV } from '../../../tools/compile-cache.ts';
import { includeInLag } from '../machine-lag.ts';
import type { HistoryRecorder } from '../recorder.ts';
import { DISK_FAULT_VARIABLE } from './faulty-disk.ts';
import { type ProxyRoutes, ROUTES_VARIABLE } from './routes.ts';

const ROUTES_MODULE = new URL('./routes.ts', import.meta.url).href;
const DISK_MODULE = new URL('./faulty-disk.ts', import.meta.url).href;
const BLOCK_MODULE = new URL('./blocked-loop.ts', import.meta.url).href;

const children = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

export interface RoutedProcessOptions {
  readonly name: string;
  readonly logFile: string;
  readonly diskFaultFile: string;
  readonly routes: ProxyRoutes;
  readonly recorder: HistoryRecorder;
}

/** A Node.js process on a host of the routed network. An exit without `stop` is a violation. */
export class RoutedProcess extends PeerProcess {
  /** Resolves at the first output. Rejects if the process exits before. */
  readonly started: Promise<void>;

  constructor(args: readonly string[], options: RoutedProcessOptions) {
    const env = {
      ...COMPILE_CACHE_ENV,
      [ROUTES_VARIABLE]: JSON.stringify(options.routes),
      [DISK_FAULT_VARIABLE]: options.diskFaultFile,
    };
    const log = openSync(options.logFile, 'a');
    const nodeArgs = ['--import', ROUTES_MODULE, '--import', DISK_MODULE, '--import', BLOCK_MODULE, ...args];
    super(nodeArgs, { env, stderr: log });
    closeSync(log);
    children.add(this.child);
    includeInLag(this.child);
    void this.exited.then(() => children.delete(this.child));
    this.started = this.#watch(options);
  }

  async #watch({ name, recorder }: RoutedProcessOptions): Promise<void> {
    const line = await this.firstLine;
    if (line === undefined) {
      throw new Error(`${name} did not start: exit code ${String(this.child.exitCode)}`);
    }
    void this.exited.then(({ description }) => {
      if (!this.isStopRequested) recorder.fail(`crash: ${name} ${description}`);
    });
  }
}
