import { cpus } from 'node:os';

const readIdleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0);

/** Returns a function that computes the idle percentage of all cores since this call. It ignores CPU quotas. */
export function measureIdleCpu(): () => number {
  const startedAt = performance.now();
  const idleMsAtStart = readIdleMs();
  return () => {
    const totalMs = cpus().length * (performance.now() - startedAt);
    return Math.floor((100 * (readIdleMs() - idleMsAtStart)) / totalMs);
  };
}
