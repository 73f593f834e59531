import type { Problem } from '../run/suite.ts';
import { listDataPaths } from '../tools/segments.ts';
import { buildStraceCommand } from '../tools/strace.ts';
import { Victim } from '../victim/victim.ts';
import type { CasePaths } from './commit.ts';
import { type SyscallFault, formatInjection } from './plan.ts';
import { missingAfterRestart } from './restart.ts';
import { checkTrace } from './trace.ts';

/** Number of writes to make if the store opens despite the fault. */
const BURST = 4;

/**
 * Injects a fault while a store is being opened.
 * @param kept the numbers of the writes that the store already contains
 */
export async function runOpenFault(
  casePaths: CasePaths,
  fault: SyscallFault | undefined,
  kept: readonly number[],
): Promise<{ outcome: string; problems: Problem[] }> {
  const { directory, trace } = casePaths;
  const problems: Problem[] = [];
  const launcher = buildStraceCommand({
    output: trace,
    paths: [directory, ...listDataPaths(directory)],
    ...(fault === undefined ? {} : { inject: formatInjection(fault) }),
  });
  const victim = new Victim({ dataDir: directory }, launcher, { UV_THREADPOOL_SIZE: '1' });
  const acked = new Set(kept);
  let outcome = 'opened';
  try {
    const result = await victim.opened();
    if (result?.at === 'refused') {
      outcome = 'refused';
      if (!result.code.startsWith('DISK_')) {
        problems.push({ kind: 'code', text: `opening failed with ${result.code}: ${result.message}` });
      }
    } else if (!result) {
      outcome = 'died';
      if (victim.end === undefined) problems.push({ kind: 'hang', text: 'the process did not respond' });
    } else if (fault) {
      const burst = await victim.write(1000, BURST);
      for (const n of burst?.acked ?? []) acked.add(n);
    }
    if (result?.at === 'refused') await victim.ended;
  } finally {
    const end = await victim.kill();
    if (typeof end === 'string' && end !== 'SIGKILL') {
      problems.push({ kind: 'died', text: `the process ended with ${end}` });
    }
  }
  // The next start must find all acknowledged writes, whatever happened to this process.
  const lost = await missingAfterRestart(directory, acked);
  if (lost.length > 0) problems.push({ kind: 'lost', text: `writes ${lost.join(', ')}` });
  const { isHit } = checkTrace(trace, new Set(listDataPaths(directory)), '');
  return { outcome: !isHit && fault ? 'not reached' : outcome, problems };
}
