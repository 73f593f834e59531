/** Ends the owner of the shared peer, beside the action and the fault of a step. */
import { setTimeout as sleep } from 'node:timers/promises';
import { checkpoint, type RunContext } from '../checkpoint.ts';
import type { TakeoverName } from '../plan.ts';

const SIGNALS: Record<TakeoverName, NodeJS.Signals> = { 'kill-owner': 'SIGKILL', 'stop-owner': 'SIGTERM' };
/** The owner ends at any time up to this long after the action has begun. */
const MAX_DELAY_MS = 1500;

/** The test process cannot kill itself. If it has taken over, it first returns the peer to a worker. */
export async function prepareTakeover(context: RunContext): Promise<void> {
  const { deployment, application } = context;
  const processes = deployment.sharedPeer?.shared;
  if (!processes?.isOwnedByTest) return;
  deployment.recorder.isHealthy = false;
  // The connector may run on the database that closes. The checkpoint starts a new runner.
  await application.connector?.stop();
  deployment.clients.replaceShared(await processes.handOverToWorker());
  await checkpoint(context);
}

export async function runTakeover({ deployment, choose }: RunContext, name: TakeoverName): Promise<void> {
  await sleep(choose.integer(0, MAX_DELAY_MS));
  deployment.recorder.isHealthy = false;
  const peer = deployment.sharedPeer;
  if (peer) peer.isDisturbed = true;
  await peer?.shared?.replaceOwner(SIGNALS[name]);
}
