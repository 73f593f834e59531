import { readFileSync } from 'node:fs';

/** Linux reports CPU time in ticks of 10 ms. */
export const MICROS_PER_TICK = 10_000;
/** The position of `utime` among the fields that follow the process name. See proc(5). */
const UTIME_INDEX = 11;

/** Returns the user and kernel ticks of a process, and those of its exited children. Needs Linux. */
export function readProcessTicks(pid: number): { own: number; children: number } {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The process name is in parentheses, and may contain spaces.
  const afterName = stat.slice(stat.lastIndexOf(')') + 1);
  const fields = afterName.trim().split(' ').map(Number);
  const [user = 0, kernel = 0, childUser = 0, childKernel = 0] = fields.slice(UTIME_INDEX);
  return { own: user + kernel, children: childUser + childKernel };
}

/** Returns the CPU time of all threads of these processes, or NaN on a system other than Linux. */
export function readCpuMicros(pids: readonly number[]): number {
  if (process.platform !== 'linux') return NaN;
  let ticks = 0;
  for (const pid of pids) ticks += readProcessTicks(pid).own;
  return ticks * MICROS_PER_TICK;
}

/** Returns the user and kernel time of this process. */
export function readOwnCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
