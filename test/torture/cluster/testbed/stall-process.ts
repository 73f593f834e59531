/** The ways in which a process stops running for a while, although it is neither dead nor cut off. */
import type { ChildProcess } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';

export const STALLS = ['blocked-loop', 'sigstop', 'cpu-quota'] as const;
export type StallName = (typeof STALLS)[number];

/** Visible writes skip a holder after a second. The writes after that do not wait for it at all. */
export const STALL_MS = 2500;
/** Neither Node.js nor Rumeur uses this signal. `blocked-loop.ts` handles it. */
export const BLOCK_SIGNAL = 'SIGURG';
/** With this quota, a peer under the work of the test needs more than a second for a write. */
const QUOTA = { runMs: 3, pauseMs: 400 };

async function pause(child: ChildProcess, durationMs: number): Promise<void> {
  child.kill('SIGSTOP');
  await sleep(durationMs);
  child.kill('SIGCONT');
}

/** A cgroup needs privileges, so signals imitate it. */
async function throttle(child: ChildProcess): Promise<void> {
  const endsAt = performance.now() + STALL_MS;
  while (performance.now() < endsAt) {
    await pause(child, QUOTA.pauseMs);
    await sleep(QUOTA.runMs);
  }
}

/** Each function resolves when the process runs normally again. */
export const STALL_PROCESS: Record<StallName, (child: ChildProcess) => Promise<void>> = {
  'blocked-loop'(child) {
    child.kill(BLOCK_SIGNAL);
    return sleep(STALL_MS);
  },
  sigstop: (child) => pause(child, STALL_MS),
  'cpu-quota': throttle,
};
