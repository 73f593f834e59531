/** Runs one plan against real peers. Each step is: work in a healthy cluster, a fault and an action, a checkpoint. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  checkpoint,
  type RunContext,
  ViolationFound,
  waitUntilConverged,
  waitUntilStable,
} from './checkpoint.ts';
import { Choices } from './choices.ts';
import { findLoggedBugs } from './logged-bugs.ts';
import { readClockWithoutLag } from './machine-lag.ts';
import { type OperatorActionName, type ClusterPlan, describeStep, type PlannedStep } from './plan.ts';
import { describeError, type HistoryRecorder } from './recorder.ts';
import * as backupActions from './steps/backup-actions.ts';
import * as bucketActions from './steps/bucket-actions.ts';
import { churnBuckets, churnTokens } from './steps/churn-actions.ts';
import { deploy } from './steps/deploy.ts';
import { BEGIN_FAULT } from './steps/faults.ts';
import { burstCalls, burstMessages, writeAllSizes } from './steps/load-actions.ts';
import { race, restartLeader } from './steps/long-faults.ts';
import { compact } from './steps/forgetting.ts';
import type { OperatorAction, StepContext, TakenBackup } from './steps/operator.ts';
import * as peerActions from './steps/peer-actions.ts';
import { prepareTakeover, runTakeover } from './steps/takeovers.ts';
import { Deployment } from './testbed/deployment.ts';
import { TestApplication } from './work/application.ts';

const HEALTHY_WORK_MS = 700;
/** The longest fault outlasts an election, a lock and the host of an ephemeral key. */
const FAULT_DURATIONS_MS = [500, 1500, 3000, 5500];
const MAX_STEP_MS = 180_000;
const MAX_CLOSE_MS = 30_000;
const MAX_ATTEMPTS = 3;

const PREPARE_ACTION: Record<OperatorActionName, OperatorAction> = {
  wait: () => ({ run: () => Promise.resolve() }),
  join: peerActions.join,
  restart: peerActions.restart,
  'restart-leader': restartLeader,
  race,
  relabel: peerActions.relabel,
  'edit-config': peerActions.editConfig,
  'move-directory': peerActions.moveDirectory,
  'restore-directory': peerActions.restoreDirectory,
  decommission: peerActions.decommission,
  'decommission-dead': peerActions.decommissionDead,
  evict: peerActions.evict,
  'create-bucket': bucketActions.createBucket,
  'change-bucket': bucketActions.changeBucket,
  'delete-bucket': bucketActions.deleteBucket,
  'recreate-bucket': bucketActions.recreateBucket,
  compact,
  'back-up': backupActions.backUp,
  restore: backupActions.restore,
  'restore-old': backupActions.restoreOld,
  rebuild: backupActions.rebuild,
  deploy,
  replace: peerActions.replace,
  'churn-tokens': churnTokens,
  'churn-buckets': churnBuckets,
  'burst-calls': burstCalls,
  'burst-messages': burstMessages,
  'all-sizes': writeAllSizes,
};

export interface PlanResult {
  readonly plan: ClusterPlan;
  readonly recorder: HistoryRecorder;
  /** After a failure, this folder keeps the history, and the config, log and data of each peer. */
  readonly folder: string;
  /** Whether a timeout on a slow machine has ended the plan early, without a violation. */
  readonly isInterrupted: boolean;
}

async function setUp(context: RunContext): Promise<void> {
  const { deployment } = context;
  await deployment.network.open();
  const peers = deployment.addPeers(deployment.plan.peers);
  await Promise.all(peers.map((peer) => peer.start()));
  await waitUntilStable(deployment);
  await waitUntilConverged(deployment);
  for (const bucket of deployment.plan.buckets) {
    if (bucket.layout !== 'config') await bucketActions.create(context, bucket);
    deployment.addBucket(bucket);
  }
  // The runner may be at a temporary peer, which cannot create the bucket for its state.
  if (context.application.connector) {
    await bucketActions.create(context, { name: 'connectors', policy: 'leader', layout: 'everywhere' });
  }
  await checkpoint(context);
}

async function workWhileHealthy({ application, choose }: RunContext): Promise<void> {
  application.resume(choose);
  await sleep(HEALTHY_WORK_MS);
}

async function runStep(context: StepContext, step: PlannedStep): Promise<void> {
  const { deployment, choose } = context;
  const { recorder } = deployment;
  recorder.steps++;
  deployment.availability.step = step;
  recorder.log(`# ${describeStep(step)}`);
  if (step.takeover) await prepareTakeover(context);
  await workWhileHealthy(context);

  const action = await PREPARE_ACTION[step.action](context);
  const events: string[] = action ? [step.action] : [];
  let faultEnded: Promise<unknown> | undefined;
  if (step.fault) {
    recorder.isHealthy = false;
    const idlePeers = deployment.peers.filter((peer) => peer.isProcess && !action?.peers?.includes(peer));
    const endFault = await BEGIN_FAULT[step.fault](context, idlePeers);
    if (endFault) {
      events.push(step.fault);
      faultEnded = sleep(choose.one(FAULT_DURATIONS_MS)).then(() => {
        recorder.log('# the fault ends');
        return endFault();
      });
    }
  }
  let takenOver: Promise<void> | undefined;
  // During a rebuild, no process runs the shared peer.
  if (step.takeover && deployment.sharedPeer) {
    events.push(step.takeover);
    takenOver = runTakeover(context, step.takeover);
  }
  // The fault must end even if the action fails, or it would restart a peer after the seed has ended.
  const outcomes = await Promise.allSettled([action?.run(), faultEnded, takenOver]);
  const rejection = outcomes.find((outcome) => outcome.status === 'rejected');
  if (rejection) throw rejection.reason;
  await action?.finish?.();

  await checkpoint(context);
  recorder.endStep(events);
}

async function limitTime(what: string, limitMs: number, task: Promise<void>): Promise<void> {
  const deadline = readClockWithoutLag() + limitMs;
  for (let leftMs = limitMs; leftMs > 0; leftMs = deadline - readClockWithoutLag()) {
    const timeout = sleep(leftMs, 'late', { ref: false });
    if ((await Promise.race([task, timeout])) !== 'late') return;
  }
  throw new Error(`${what} hangs`);
}

async function attemptPlan(plan: ClusterPlan): Promise<PlanResult> {
  const deployment = new Deployment(plan);
  const application = new TestApplication(deployment);
  const { recorder, folder } = deployment;
  const backups: TakenBackup[] = [];
  const context = { deployment, application, backups, choose: new Choices(plan.seed) };
  const onError = (error: unknown): void => {
    recorder.fail(`error: ${describeError(error)}`);
  };
  let isInterrupted = false;
  recorder.log(`# ${JSON.stringify(plan)}`);
  try {
    await limitTime('the set-up', MAX_STEP_MS, setUp(context));
    for (const step of plan.steps) {
      const running = runStep({ ...context, choose: new Choices(step.seed) }, step);
      await limitTime(describeStep(step), MAX_STEP_MS, running);
    }
    await workWhileHealthy(context);
    await limitTime('the last checkpoint', MAX_STEP_MS, checkpoint(context));
  } catch (error) {
    if (!(error instanceof ViolationFound)) recorder.failWithError(`error: ${describeError(error)}`);
    isInterrupted = recorder.violations.length === 0;
  }
  recorder.isHealthy = false;
  await limitTime('the application', MAX_CLOSE_MS, application.stop()).catch(onError);
  await limitTime('the shutdown', MAX_CLOSE_MS, deployment.close()).catch(onError);
  // The shutdown breaks the checks that the interrupted step has left running.
  if (isInterrupted) recorder.violations.length = 0;
  for (const bug of findLoggedBugs(folder)) recorder.fail(bug);
  if (recorder.violations.length === 0) rmSync(folder, { recursive: true, force: true });
  else writeFileSync(join(folder, 'history.txt'), `${recorder.history.join('\n')}\n`);
  return { plan, recorder, folder, isInterrupted: isInterrupted && recorder.violations.length === 0 };
}

/** Starts the plan again if a slow machine interrupts it. */
export async function runPlan(plan: ClusterPlan): Promise<PlanResult> {
  for (let attempt = 1; ; attempt++) {
    const result = await attemptPlan(plan);
    if (!result.isInterrupted) return result;
    const text = `too slow: ${String(result.recorder.excused.at(-1))}`;
    console.error(`seed ${plan.seed} was interrupted, because the machine is ${text}`);
    if (attempt < MAX_ATTEMPTS) continue;
    result.recorder.fail(text);
    return result;
  }
}
