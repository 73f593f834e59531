/**
 * Measures how long Linux keeps the processes of the test waiting for a core. A process that hangs, sleeps, is stopped
 * or computes adds no lag, so only a busy machine does. Until `measureLag` is called, the lag is zero.
 */
import type { ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';

const SAMPLE_MS = 200;
/** The shortest timers of a peer, for elections and visible writes, take this long. */
const WINDOW_MS = 1000;
/** The machine is slow if a process has waited for this part of a window. */
const SLOW_SHARE = 0.75;
const NS_PER_MS = 1e6;

/** The wait of each process at the last sample, by process id. */
const waits = new Map([[process.pid, 0]]);
let totalLagMs = 0;
let lastSlowAt = -Infinity;

export function includeInLag(child: ChildProcess): void {
  const { pid } = child;
  if (pid === undefined) return;
  waits.set(pid, 0);
  child.once('exit', () => waits.delete(pid));
}

/** The second field is the time that the main thread has spent in a run queue. */
function readWaitMs(pid: number): number {
  const [, waitNs] = readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ');
  return Number(waitNs) / NS_PER_MS;
}

/** Returns the longest wait of any process since the last call. */
function takeLongestWait(): number {
  let longestMs = 0;
  for (const [pid, beforeMs] of waits) {
    const waitMs = readWaitMs(pid);
    waits.set(pid, waitMs);
    longestMs = Math.max(longestMs, waitMs - beforeMs);
  }
  return longestMs;
}

export function measureLag(): void {
  takeLongestWait();
  let sampledAt = performance.now();
  let window = { startedAt: sampledAt, lagMs: 0 };
  const timer = setInterval(() => {
    const now = performance.now();
    const lagMs = Math.min(takeLongestWait(), now - sampledAt);
    sampledAt = now;
    totalLagMs += lagMs;
    window.lagMs += lagMs;
    const lengthMs = now - window.startedAt;
    if (lengthMs < WINDOW_MS) return;
    if (window.lagMs >= SLOW_SHARE * lengthMs) lastSlowAt = now;
    window = { startedAt: now, lagMs: 0 };
  }, SAMPLE_MS);
  timer.unref();
}

export const getTotalLagMs = (): number => totalLagMs;

/** A clock for deadlines, in milliseconds. It stands still while a process waits for a core. */
export const readClockWithoutLag = (): number => performance.now() - totalLagMs;

export const wasSlowWithin = (ms: number): boolean => performance.now() - lastSlowAt <= ms;
