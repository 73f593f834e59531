import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { cpus, release, totalmem, type } from 'node:os';
import { VERSION } from '../../src/model/base/package-version.ts';
import { THIS_CHECKOUT } from '../systems/rumeur-peer.ts';
import { describeCommit } from './base-commit.ts';
import { readProcessTicks } from './cpu-time.ts';

const GIB = 2 ** 30;
/** Read at the start, because the checkout can change during a long run. */
const COMMIT = describeCommit(THIS_CHECKOUT);

/** Describes the machine and the code that ran a benchmark. It omits the host name. */
export interface MachineInfo {
  /** Such as `c25458a4`, `c25458a4-dirty` or `unknown`. */
  readonly commit: string;
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGiB: number;
  readonly system: string;
  readonly node: string;
  readonly versions: Readonly<Record<string, string>>;
}

export function describeMachine(versions: MachineInfo['versions'] = {}): MachineInfo {
  const cores = cpus();
  return {
    commit: COMMIT,
    cpu: cores[0]?.model.trim() ?? process.arch,
    cores: cores.length,
    memoryGiB: Math.round(totalmem() / GIB),
    system: `${type()} ${release().split('-')[0] ?? ''}`,
    node: process.versions.node,
    versions: { rumeur: VERSION, 'socket.io': getInstalledVersion('socket.io'), ...versions },
  };
}

export function getInstalledVersion(name: string): string {
  // Avoid `require.resolve('<name>/package.json')`, because not every package exports that file.
  const paths = createRequire(import.meta.url).resolve.paths(name) ?? [];
  for (const path of paths) {
    try {
      const manifest = readFileSync(`${path}/${name}/package.json`, 'utf8');
      const { version } = JSON.parse(manifest) as { version: string };
      return version;
    } catch {
      // The package is not in this folder.
    }
  }
  return 'unknown';
}

/**
 * CPU time in ticks. `all` is the machine's total, and `busy` excludes idle time. `own` is the time of this
 * process and its exited children.
 */
interface Ticks {
  readonly all: number;
  readonly busy: number;
  readonly own: number;
}

const QUIET_SHARE = 0.05;

/** Measures the CPU use of other programs. Works only on Linux. */
export class BackgroundLoad {
  readonly #startTicks = readCpuTicks();

  /** Returns the fraction of CPU time that other programs used. All child processes must have exited. */
  share(): number | undefined {
    const end = readCpuTicks();
    if (this.#startTicks === undefined || end === undefined) return undefined;
    const start = this.#startTicks;
    const busyTicks = end.busy - start.busy;
    const ownTicks = end.own - start.own;
    const allTicks = end.all - start.all;
    return Math.max(0, busyTicks - ownTicks) / Math.max(1, allTicks);
  }

  /** Prints a warning if the load was too high for reliable results. */
  warn(): void {
    const share = this.share() ?? 0;
    if (share > QUIET_SHARE) {
      console.log(`DISTURBED: other programs used ${Math.round(100 * share)}% of the CPU.`);
    }
  }
}

function readCpuTicks(): Ticks | undefined {
  if (process.platform !== 'linux') return undefined;
  const [total = ''] = readFileSync('/proc/stat', 'utf8').split('\n');
  const columns = total.split(/\s+/).slice(1).map(Number);
  const [user = 0, nice = 0, system = 0, idle = 0, waiting = 0, irq = 0, softIrq = 0, steal = 0] = columns;
  const busy = user + nice + system + irq + softIrq + steal;
  const { own, children } = readProcessTicks(process.pid);
  return { all: busy + idle + waiting, busy, own: own + children };
}
