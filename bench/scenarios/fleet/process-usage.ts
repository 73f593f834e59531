/** Reads the resource usage of processes from Linux's /proc. All figures are means per process. */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { sum } from '../../harness/stats.ts';

const NANOS_PER_MS = 1e6;
const KIB_PER_MIB = 1024;
const IDLE_WINDOW_MS = 10_000;

export interface Usage {
  readonly cpuMs: number;
  /** How often a thread went to sleep, and therefore had to be woken. */
  readonly wakeUps: number;
  readonly elapsedMs: number;
}

/** Returns the CPU time since the start. `readCpuMicros` counts ticks of 10 ms, too coarse for an idle peer. */
export const readCpuMs = (pids: readonly number[]): number =>
  sumThreads(pids, 'schedstat', (text) => parseInt(text, 10) / NANOS_PER_MS) / pids.length;

const readWakeUps = (pids: readonly number[]): number =>
  sumThreads(pids, 'status', (text) => parseField(text, 'voluntary_ctxt_switches')) / pids.length;

export function readResidentMiB(pids: readonly number[]): number {
  const sizes = pids.map((pid) => parseField(readFileSync(`/proc/${pid}/status`, 'utf8'), 'VmRSS'));
  return sum(sizes) / KIB_PER_MIB / pids.length;
}

export async function measureUsage(pids: readonly number[], work: () => Promise<unknown>): Promise<Usage> {
  const wakeUps = readWakeUps(pids);
  const cpuMs = readCpuMs(pids);
  const begin = performance.now();
  await work();
  const elapsedMs = performance.now() - begin;
  return { cpuMs: readCpuMs(pids) - cpuMs, wakeUps: readWakeUps(pids) - wakeUps, elapsedMs };
}

/** Returns the quietest of several windows of 10 s, because a process still works for a while after its start. */
export async function measureIdle(
  pids: readonly number[],
  windowCount: number,
  progress: (text: string) => void,
): Promise<Usage> {
  const windows: Usage[] = [];
  while (windows.length < windowCount) {
    progress(`idle window ${windows.length + 1} of ${windowCount}`);
    windows.push(await measureUsage(pids, () => sleep(IDLE_WINDOW_MS)));
  }
  return windows.reduce((quietest, usage) => (usage.cpuMs < quietest.cpuMs ? usage : quietest));
}

function sumThreads(pids: readonly number[], file: string, parse: (text: string) => number): number {
  const paths = pids.flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/${file}`),
  );
  return sum(paths.map((path) => parse(readFileSync(path, 'utf8'))));
}

const parseField = (status: string, name: string): number =>
  Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1]);
