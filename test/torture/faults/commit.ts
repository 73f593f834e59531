import { setTimeout as sleep } from 'node:timers/promises';
import type { Problem } from '../run/suite.ts';
import { listDataPaths } from '../tools/segments.ts';
import { Strace } from '../tools/strace.ts';
import type { BurstResult } from '../victim/protocol.ts';
import { Victim } from '../victim/victim.ts';
import { type SyscallFault, formatInjection } from './plan.ts';
import { missingAfterRestart } from './restart.ts';
import { checkTrace } from './trace.ts';

/** The paths of one case. */
export interface CasePaths {
  /** A temporary folder for this case. */
  readonly folder: string;
  readonly directory: string;
  readonly acks: string;
  readonly trace: string;
}

/** Sizes of the three write bursts during the fault. Each burst makes one or two commits. */
const BURSTS = [6, 6, 12];
/** Writes must succeed again within this many milliseconds after the fault ends. */
const RESUME_MS = 10_000;
/** The interval between the writes that probe whether the peer accepts writes again. */
const RESUME_POLL_MS = 100;
const BEFORE = 6;
const DISK_CODES = new Set(['DISK_FULL', 'DISK_FAILED']);

/** The acknowledgements, rejections and problems observed in one case. */
class Observations {
  readonly acked = new Set<number>();
  readonly problems: Problem[] = [];
  refusals = 0;

  add(burst: BurstResult | undefined, what: string): void {
    if (!burst) {
      this.problem('hang', `${what}: no response`);
      return;
    }
    for (const n of burst.acked) this.acked.add(n);
    if (burst.hung.length > 0) this.problem('hang', `${what}: writes ${burst.hung.join(', ')} never settled`);
    this.refusals += burst.refused.length;
    const unexpected = burst.refused.find(([, code]) => !DISK_CODES.has(code));
    if (!unexpected) return;
    const [n, code] = unexpected;
    this.problem('code', `${what}: write ${n} was rejected with ${code}`);
  }

  problem(kind: string, text: string): void {
    this.problems.push({ kind, text });
  }
}

/**
 * Injects a fault while an open store commits writes and then closes.
 * @param fault `undefined` for a dry run
 */
export async function runCommitFault(
  casePaths: CasePaths,
  fault: SyscallFault | undefined,
): Promise<{ outcome: string; problems: Problem[] }> {
  const { directory, acks, trace } = casePaths;
  // Use one I/O thread, so that the order of system calls is deterministic.
  const victim = new Victim({ dataDir: directory, acks }, [], { UV_THREADPOOL_SIZE: '1' });
  const observed = new Observations();
  try {
    const opened = await victim.opened();
    if (opened?.at !== 'open') throw new Error(`the victim did not open: ${victim.log}`);
    observed.add(await victim.write(0, BEFORE), 'before');
    const strace = await Strace.attach(victim.pid, {
      output: trace,
      paths: tracedPaths(casePaths, fault),
      ...(fault === undefined ? {} : { inject: formatInjection(fault) }),
    });
    const shown = await writeDuringFault({ victim, observed, strace }, fault);
    await strace.end();
    await expectKept(casePaths, observed, shown);
  } finally {
    await victim.kill();
  }
  const { isHit, problems } = checkTrace(trace, new Set(listDataPaths(directory)), acks);
  let outcome = 'acknowledged';
  if (fault && !isHit) outcome = 'not reached';
  else if (observed.refusals > 0) outcome = 'rejected';
  const all = [...observed.problems, ...problems];
  const died = all.some(({ kind }) => kind.startsWith('died'));
  return { outcome: died ? 'died' : outcome, problems: all };
}

/** Writes during and after the fault, then ends the process. Returns the values read after an error. */
async function writeDuringFault(
  { victim, observed, strace }: { victim: Victim; observed: Observations; strace: Strace },
  fault: SyscallFault | undefined,
): Promise<ReadonlyMap<string, number>> {
  let shown: ReadonlyMap<string, number> = new Map();
  let n = BEFORE;
  for (const count of BURSTS) {
    const burst = await victim.write(n, count);
    if (victim.end !== undefined) break;
    observed.add(burst, `burst from ${n}`);
    n += count;
  }
  if (victim.end === undefined) shown = await afterFault(victim, observed, fault);
  // Detach strace, because it counts calls per thread and would inject the fault again in the new threads of
  // a reopened store.
  if (fault?.isLasting === true || observed.refusals > 0) await strace.detach();
  if (observed.refusals > 0 && victim.end === undefined) await expectResume(victim, observed, n);
  if (victim.end !== undefined) observed.problems.push(describeDeath(victim));
  // Acknowledged writes must survive whether the peer is killed or closed. The fault may also be injected
  // while the peer closes.
  else if (isKilledAfter(fault)) await victim.kill();
  else await expectClose(victim, observed, fault);
  return shown;
}

/** Number of log characters to report when the process dies. */
const LOG_TAIL_LENGTH = 600;

const describeDeath = ({ end, log }: Victim): Problem => ({
  kind: 'died',
  text: `the process ended with ${String(end)}: ${log.trim().slice(-LOG_TAIL_LENGTH)}`,
});

/**
 * Lists the paths to trace. The acknowledgement file is left out when the fault targets `write`, because
 * writes to that file would fail too.
 */
function tracedPaths({ directory, acks }: CasePaths, fault: SyscallFault | undefined): string[] {
  const others = fault === undefined || fault.file === '' ? [directory] : [];
  const paths = [...others, ...listDataPaths(directory)];
  return fault?.call === 'write' ? paths : [...paths, acks];
}

const isKilledAfter = (fault: SyscallFault | undefined): boolean =>
  fault !== undefined && fault.nth % 2 === 0;

/** Checks the status after a rejected write, and returns the values that the peer serves. */
async function afterFault(
  victim: Victim,
  observed: Observations,
  fault: SyscallFault | undefined,
): Promise<ReadonlyMap<string, number>> {
  const status = await victim.status();
  const isStillRejecting = fault?.isLasting && observed.refusals > 0;
  if (isStillRejecting && status?.readOnly === false) {
    observed.problem('unreported', 'writes are rejected, but the status is not read-only');
  }
  const reading = await victim.read();
  if (!reading) observed.problem('hang', 'a read got no response');
  if (observed.refusals === 0) return new Map();
  return new Map(reading?.values);
}

/** Checks that the peer accepts writes again on its own after the fault. */
async function expectResume(victim: Victim, observed: Observations, from: number): Promise<void> {
  const until = performance.now() + RESUME_MS;
  for (let n = from; performance.now() < until; n++) {
    const burst = await victim.write(n, 1);
    if (victim.end !== undefined) return;
    if (!burst || burst.hung.length > 0) {
      observed.add(burst, 'after the fault');
      return;
    }
    for (const acked of burst.acked) observed.acked.add(acked);
    if (burst.acked.length > 0) return;
    await sleep(RESUME_POLL_MS);
  }
  observed.problem('no-resume', `no write was accepted within ${RESUME_MS} ms after the fault ended`);
}

async function expectClose(
  victim: Victim,
  observed: Observations,
  fault: SyscallFault | undefined,
): Promise<void> {
  const result = await victim.close();
  // `close` waits for the disk, so it may hang when the disk does.
  if (result?.closed === false && fault?.error !== 'hang') {
    observed.problem('hang', 'close did not settle');
  } else if (result?.code !== undefined && !DISK_CODES.has(result.code)) {
    observed.problem('code', `close failed with ${result.code}`);
  }
  const end = await victim.ended;
  const isSignal = typeof end === 'string';
  if (isSignal) observed.problems.push(describeDeath(victim));
}

/** Checks that a restart finds all acknowledged writes, and all values that were served after the error. */
async function expectKept(
  { directory }: CasePaths,
  observed: Observations,
  shown: ReadonlyMap<string, number>,
): Promise<void> {
  const missing = await missingAfterRestart(directory, [...observed.acked, ...shown.values()]);
  const lost = missing.filter((n) => observed.acked.has(n));
  const gone = missing.filter((n) => !observed.acked.has(n));
  if (lost.length > 0) observed.problem('lost', `acknowledged writes ${lost.join(', ')}`);
  if (gone.length > 0) {
    observed.problem('read-then-lost', `writes ${gone.join(', ')}: served after the error`);
  }
}
