/** The operator actions that take and use backups. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { checkpoint, type RunContext, waitUntilConverged } from '../checkpoint.ts';
import { ACCOUNT_PREFIX, adoptBalances, listBankBuckets } from '../work/bank.ts';
import { operate, type OperatorAction, type TakenBackup } from './operator.ts';

/** A backup that splits a transaction is a race, so one step takes several. */
const BACKUPS_PER_STEP = 3;

/** A backup that lacks a bucket fails, so the operator repeats it until the fault has ended. */
async function takeBackup(context: RunContext): Promise<TakenBackup> {
  const { deployment, choose } = context;
  const file = join(deployment.folder, `${randomUUID()}.backup`);
  await operate(context, choose.one(deployment.peers), ['backup', 'create', file]);
  return { file, buckets: [...deployment.buckets] };
}

/** Takes backups during the work. Then restores the accounts from each, to check its totals. */
export const backUp: OperatorAction = (context) => {
  const { deployment, choose } = context;
  const taken: TakenBackup[] = [];
  return {
    async run() {
      context.application.isBackingUp = true;
      for (let count = 0; count < BACKUPS_PER_STEP; count++) {
        taken.push(await takeBackup(context));
      }
      context.application.isBackingUp = false;
      context.backups.push(...taken);
    },
    async finish() {
      if (listBankBuckets(deployment).length === 0) return;
      for (const { file } of taken) {
        await checkpoint(context);
        const args = ['restore', file, '--mode', 'replace', '--prefix', ACCOUNT_PREFIX];
        await operate(context, choose.one(deployment.peers), args);
        await adoptBalances(deployment, choose);
      }
    },
  };
};

/** Clears the buckets by mistake, and restores them at several peers at once. No value may change. */
export const restore: OperatorAction = async (context) => {
  const { deployment, choose } = context;
  await checkpoint(context);
  const backup = await takeBackup(context);
  for (const { name } of deployment.buckets.filter(({ policy }) => policy !== 'fww')) {
    const { admin } = choose.one(deployment.peers);
    // The two ranges leave out the ephemeral keys, which no backup holds.
    await admin.send('DELETE', '/keys', { bucket: name, to: 'e' });
    await admin.send('DELETE', '/keys', { bucket: name, from: 'f' });
  }
  await waitUntilConverged(deployment);
  const peers = choose.subset(deployment.peers);
  return {
    run: () => Promise.all(peers.map((peer) => operate(context, peer, ['restore', backup.file]))),
  };
};

/** Restores the absent keys from the backup of an earlier step. */
export const restoreOld: OperatorAction = async (context) => {
  const { deployment, choose } = context;
  const usable = context.backups.filter(({ buckets }) => buckets.every((bucket) => !bucket.isDeleted));
  const backup = choose.oneIfAny(usable) ?? (await takeBackup(context));
  await checkpoint(context);
  for (const { model } of backup.buckets) {
    for (const register of model.registers.values()) register.restore();
    for (const counter of model.counters.values()) counter.restore();
  }
  return { run: () => operate(context, choose.one(deployment.peers), ['restore', backup.file]) };
};

/** Destroys every peer, and starts them all from a backup. The application restarts too. */
export const rebuild: OperatorAction = async (context) => {
  const { deployment, application } = context;
  const { peers, permanentPeers } = deployment;
  // The leader buckets of the configs wait for their number of voters.
  if (permanentPeers.length < deployment.plan.voters) return undefined;
  await checkpoint(context);
  const backup = await takeBackup(context);
  deployment.recorder.isHealthy = false;
  await application.stop();
  await deployment.clients.disconnectAll();
  for (const peer of peers) {
    await peer.stop('SIGKILL');
    peer.wipe();
    peer.configure({ peers: permanentPeers.map(({ url }) => url) });
  }
  return { peers, run: () => Promise.all(peers.map((peer) => peer.start(backup.file))) };
};
