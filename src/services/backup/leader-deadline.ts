import type { BackupDependencies } from './backup-dependencies.ts';

/** After the deadline, a step still has this long to dial a running leader. */
const MIN_WAIT_MS = 300;

/** Returns how long the next step of a backup waits for a missing leader, or `undefined` for the default. */
export function getRemainingWaitMs({
  leaderDeadline,
}: Pick<BackupDependencies, 'leaderDeadline'>): number | undefined {
  if (leaderDeadline === undefined) return undefined;
  return Math.max(MIN_WAIT_MS, Math.ceil(leaderDeadline - performance.now()));
}
