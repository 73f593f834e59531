import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { cpus, release, totalmem, type } from 'node:os';
import { VERSION } from '../../src/index.js';

/** Describes the machine that ran a benchmark. It omits the host name. */
export interface MachineInfo {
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
    cpu: cores[0]?.model.trim() ?? process.arch,
    cores: cores.length,
    memoryGiB: Math.round(totalmem() / 2 ** 30),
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
      return (JSON.parse(readFileSync(`${path}/${name}/package.json`, 'utf8')) as { version: string })
        .version;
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
    const { all, busy, own } = this.#startTicks;
    return Math.max(0, end.busy - busy - (end.own - own)) / Math.max(1, end.all - all);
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
  const [user = 0, nice = 0, system = 0, idle = 0, waiting = 0, ...interrupts] = total
    .split(/\s+/)
    .slice(1, 9)
    .map(Number);
  const busy = interrupts.reduce((sum, part) => sum + part, user + nice + system);
  const self = readFileSync('/proc/self/stat', 'utf8');
  // Skip the process name, which is in parentheses. Of the fields after the name, numbers 12 to 15 are utime,
  // stime, cutime and cstime.
  const fields = self.slice(self.lastIndexOf(')') + 2).split(' ');
  const own = fields.slice(11, 15).reduce((sum, part) => sum + Number(part), 0);
  return { all: busy + idle + waiting, busy, own };
}
