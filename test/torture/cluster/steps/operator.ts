import type { CliResult } from '../../../tools/test-peer.ts';
import { type RunContext, ViolationFound, waitForNoViolation } from '../checkpoint.ts';
import type { LiveBucket } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';

export interface TakenBackup {
  readonly file: string;
  readonly buckets: readonly LiveBucket[];
}

export interface StepContext extends RunContext {
  /** The complete backups of the earlier steps. */
  readonly backups: TakenBackup[];
}

/** An action whose peers and buckets are chosen. */
export interface PreparedAction {
  /** The peers that the action starts, stops or depends on. The fault leaves their processes alone. */
  readonly peers?: readonly OperatedPeer[];
  /** Runs while the fault is active. */
  run(): Promise<unknown>;
  /** Runs after the fault has ended. */
  finish?(): Promise<unknown>;
}

/** Returns `undefined` if the action is impossible in the current cluster. */
export type OperatorAction = (
  context: StepContext,
) => PreparedAction | undefined | Promise<PreparedAction | undefined>;

/**
 * Runs a command, and returns its output. In a healthy cluster, the first attempt must succeed. Otherwise
 * the operator repeats the command, which must succeed once the fault has ended.
 * @param doneCode the error which shows that an earlier attempt has taken effect
 */
export async function operate(
  { deployment }: RunContext,
  peer: OperatedPeer,
  args: readonly string[],
  doneCode?: string,
): Promise<CliResult> {
  let result = await peer.runCommand(args);
  const describe = (): string =>
    `${peer.name} ${args.join(' ')}: ${JSON.stringify(result.stderr + result.stdout)}`;
  if (result.code === 0) return result;
  const { recorder } = deployment;
  if (recorder.isHealthy && recorder.failWithError(`command failed in a healthy cluster: ${describe()}`)) {
    throw new ViolationFound();
  }
  const wasDoneBefore = doneCode !== undefined && result.stderr.includes(doneCode);
  await waitForNoViolation(deployment, async () => {
    result = await peer.runCommand(args);
    const isDone = doneCode !== undefined && !wasDoneBefore && result.stderr.includes(doneCode);
    return result.code === 0 || isDone ? [] : [`command keeps failing: ${describe()}`];
  });
  return result;
}
