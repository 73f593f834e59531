/** Reporting for the torture tests that run on a `VoterCluster`. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { VoterCluster } from './voters.ts';

/** One line of the result. */
export interface ReportLine {
  readonly text: string;
  readonly isWrong?: boolean;
}

/** Checks that no term of a bucket has two leaders, and that no peer has logged an error. */
export function checkLogs({ elections, all }: VoterCluster): ReportLine[] {
  const terms = new Set(elections.map(({ bucket, term }) => `${bucket} ${term}`)).size;
  // Level 50 is `error`, and level 60 is `fatal`.
  const errors = all.flatMap(({ peer }) => peer.log.match(/^\{"level":[56]0.*/gm) ?? []);
  return [
    { text: `leaders ${elections.length}, in ${terms} terms`, isWrong: terms !== elections.length },
    { text: `errors in the logs ${errors.length} ${errors[0] ?? ''}`.trim(), isWrong: errors.length > 0 },
  ];
}

/** Saves the history and the logs of a failed run beside its data. Deletes the data of a run that passed. */
export function keepEvidence(
  { cluster: { folder, peers } }: VoterCluster,
  findings: readonly ReportLine[],
  history: readonly string[],
): ReportLine[] {
  if (!findings.some(({ isWrong }) => isWrong)) {
    rmSync(folder, { recursive: true });
    return [];
  }
  writeFileSync(join(folder, 'history.ndjson'), history.join('\n'));
  for (const { name, log } of peers) writeFileSync(join(folder, `${name}.log`), log);
  return [{ text: `history, logs and data are in ${folder}` }];
}

/** Runs a test as a command: prints its findings and sets the exit code. */
export async function printRun(
  title: string,
  run: (signal: AbortSignal) => Promise<ReportLine[]>,
): Promise<void> {
  // Shut down cleanly on a signal. Without a clean shutdown, a peer that is paused when the signal arrives
  // would never exit.
  const interrupt = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupt.abort());

  console.log(title);
  const findings = await run(interrupt.signal);
  if (interrupt.signal.aborted) findings.push({ text: 'the run was interrupted', isWrong: true });
  for (const { text, isWrong = false } of findings) console.log(`${isWrong ? 'WRONG' : '     '} ${text}`);
  process.exitCode = findings.some(({ isWrong }) => isWrong) ? 1 : 0;
}
