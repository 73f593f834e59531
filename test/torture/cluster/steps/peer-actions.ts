/** The operator actions that add, restart and remove peers. */
import { cpSync, renameSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BucketDetails, Leadership } from '../../../../src/index.ts';
import { replaceWithCopy } from '../../../tools/replace-with-copy.ts';
import { checkpoint } from '../checkpoint.ts';
import { MAX_PEERS, type PeerChoice, RACKS } from '../plan.ts';
import type { Deployment } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import { operate, type OperatorAction, type PreparedAction, type StepContext } from './operator.ts';

const MAX_JOINING_PEERS = 3;
/** How long the application works before a restart, and with an edited config. */
const MAX_DELAY_MS = 1500;
const CONFIG_EDITS = [
  { shards: 4 },
  { on: ['rack=a'] },
  { on: ['rack=none'] },
  { policy: 'siblings' as const },
];

export const join: OperatorAction = (context) => {
  const { deployment, choose } = context;
  const room = Math.min(MAX_JOINING_PEERS, MAX_PEERS - deployment.peers.length, deployment.freeHosts);
  if (room === 0) return undefined;
  const planned = Array.from({ length: choose.integer(1, room) }, () => ({
    rack: choose.one(RACKS),
    isTemporary: choose.chance(0.15),
    isEmbedded: false,
  }));
  return prepareJoin(context, planned);
};

function prepareJoin(context: StepContext, planned: readonly PeerChoice[]): PreparedAction {
  const { deployment } = context;
  const temporaryPeers = deployment.peers.filter((peer) => peer.isTemporary);
  const peers = deployment.addPeers(planned);
  return {
    peers,
    async run() {
      // No peer dials a temporary peer. Without discovery, the operator must give it the new addresses.
      const uninformedPeers = deployment.plan.hasDiscovery ? [] : temporaryPeers;
      for (const temporary of uninformedPeers) {
        for (const { url } of peers.filter((peer) => !peer.isTemporary)) {
          await operate(context, temporary, ['addPeer', url]);
        }
      }
      await Promise.all(peers.map((peer) => peer.start()));
    },
  };
}

/** Stops a peer, calls `whileStopped`, and starts the peer again. */
function prepareRestart(
  { deployment, choose }: StepContext,
  whileStopped?: (peer: OperatedPeer) => unknown,
): PreparedAction | undefined {
  const peer = choose.oneIfAny(deployment.peers.filter(({ isProcess }) => isProcess));
  if (!peer) return undefined;
  return {
    peers: [peer],
    async run() {
      await sleep(choose.integer(0, MAX_DELAY_MS));
      deployment.recorder.isHealthy = false;
      await peer.stop('SIGTERM');
      await whileStopped?.(peer);
      await peer.start();
    },
  };
}

export const restart: OperatorAction = (context) => prepareRestart(context);

export const relabel: OperatorAction = (context) =>
  prepareRestart(context, (peer) => {
    const rack = context.choose.one(RACKS.filter((other) => other !== peer.config.labels?.['rack']));
    context.deployment.recorder.log(`# ${peer.name} moves to rack ${rack}`);
    peer.configure({ labels: context.deployment.toLabels(rack) });
  });

export const moveDirectory: OperatorAction = (context) =>
  prepareRestart(context, (peer) => {
    replaceWithCopy(String(peer.config.dataDir));
    peer.configure({ ifCopied: 'moved' });
    context.deployment.recorder.hasMovedDirectory = true;
  });

/** Copies the directory of a peer, lets the peer work on, and then puts the old copy back. */
export const restoreDirectory: OperatorAction = async (context) => {
  const { deployment, application, choose } = context;
  const peer = await chooseDispensable(context, { isDead: true });
  if (!peer) return undefined;
  const directory = String(peer.config.dataDir);
  const backup = `${directory}.backup`;
  deployment.recorder.isHealthy = false;
  await peer.stop('SIGTERM');
  cpSync(directory, backup, { recursive: true });
  await peer.start();
  // After a checkpoint, no write has its only copy at this peer.
  await checkpoint(context);
  deployment.recorder.isHealthy = false;
  await peer.stop('SIGTERM');
  peer.wipe();
  renameSync(backup, directory);
  peer.configure({ ifCopied: 'restored' });
  for (const { model } of deployment.buckets) {
    for (const register of model.registers.values()) register.rollBackPeer();
  }
  application.resume(choose);
  return { peers: [peer], run: () => peer.start() };
};

/** Tries a careless edit of a bucket at one peer, and undoes it. The peer may refuse to start with the edit. */
export const editConfig: OperatorAction = (context) =>
  prepareRestart(context, async (peer) => {
    const { deployment, choose } = context;
    const original = peer.config;
    const declared = deployment.buckets.filter(({ layout }) => layout === 'config');
    const candidates = choose.chance(0.7) ? declared : deployment.buckets;
    const bucket = choose.one(candidates);
    const { name, policy } = bucket;
    const edited = { policy, ...original.buckets?.[name], ...choose.one(CONFIG_EDITS) };
    deployment.recorder.log(`# ${peer.name} declares ${name} as ${JSON.stringify(edited)}`);
    // A peer that matches the selector places the bucket for the whole cluster, and that outlasts the edit.
    const ownRack = `rack=${String(original.labels?.['rack'])}`;
    if (edited.on?.includes(ownRack)) bucket.isRelocated = true;
    peer.configure({ buckets: { ...original.buckets, [name]: edited } });
    try {
      await peer.start();
      await sleep(MAX_DELAY_MS);
    } catch (error) {
      deployment.recorder.log(`# ${String(error)}`);
    }
    await peer.stop('SIGTERM');
    peer.configure(original);
  });

/** Whether every bucket keeps a copy without this peer, and, if the peer dies, a majority of its voters. */
async function isDispensable(peer: OperatedPeer, isDead: boolean, deployment: Deployment): Promise<boolean> {
  const others = deployment.permanentPeers.filter((other) => other !== peer).map(({ name }) => name);
  const buckets = await peer.admin.send<object>('GET', '/buckets');
  for (const bucket of Object.keys(buckets)) {
    const { placement, policy, shards, replicas, on } = await peer.admin.send<BucketDetails>(
      'GET',
      `/buckets/${bucket}`,
    );
    // The only copy of a shard may still move to the peer before it dies.
    if (isDead && shards !== null && replicas === 1) return false;
    const canMove = !isDead && shards !== null && on.length === 0;
    const hasOtherCopy = placement.every(({ holders }) =>
      holders.some(({ name }) => others.includes(name ?? '')),
    );
    if (!hasOtherCopy && !canMove) return false;
    if (policy !== 'leader' || !isDead) continue;
    const { voters } = await peer.admin.send<Leadership>('GET', '/voters', { bucket });
    const remaining = voters.filter(({ name }) => others.includes(name));
    if (remaining.length <= voters.length / 2) return false;
  }
  return others.length > 0;
}

async function chooseDispensable(
  { deployment, choose }: StepContext,
  { isDead }: { isDead: boolean },
): Promise<OperatedPeer | undefined> {
  const candidates: OperatedPeer[] = [];
  for (const peer of deployment.permanentPeers) {
    if (peer.isProcess && (await isDispensable(peer, isDead, deployment))) candidates.push(peer);
  }
  return choose.oneIfAny(candidates);
}

export const decommission: OperatorAction = async (context) => {
  const peer = await chooseDispensable(context, { isDead: false });
  return peer && prepareDecommission(context, peer);
};

function prepareDecommission(context: StepContext, peer: OperatedPeer): PreparedAction {
  const { deployment } = context;
  return {
    peers: [peer],
    async run() {
      deployment.recorder.isHealthy = false;
      peer.isDisturbed = true;
      await operate(context, peer, ['decommission']);
      await deployment.removePeer(peer);
    },
  };
}

/** Adds a peer to the rack of an old one, and then decommissions the old one. */
export const replace: OperatorAction = async (context) => {
  const { deployment, application, choose } = context;
  const old = choose.oneIfAny(deployment.permanentPeers.filter(({ isProcess }) => isProcess));
  if (!old || deployment.freeHosts === 0) return undefined;
  const rack = String(old.config.labels?.['rack']);
  await prepareJoin(context, [{ rack, isTemporary: false, isEmbedded: false }]).run();
  await checkpoint(context);
  application.resume(choose);
  return prepareDecommission(context, old);
};

/** Destroys a peer, and removes it with a command at another peer. */
async function prepareLoss(
  context: StepContext,
  command: readonly string[],
): Promise<PreparedAction | undefined> {
  const { deployment, application, choose } = context;
  const peer = await chooseDispensable(context, { isDead: true });
  if (!peer) return undefined;
  // A limit: a write is lost with its only copy. After a checkpoint, no write has only one.
  await checkpoint(context);
  deployment.recorder.isHealthy = false;
  await deployment.removePeer(peer);
  application.resume(choose);
  const survivor = choose.one(deployment.permanentPeers);
  return {
    async run() {
      const { stderr } = await operate(context, survivor, [...command, peer.name], 'NOT_FOUND');
      // An eviction that finds no quorum prints the command that replaces the voter later.
      const voterId = /decommission -- ([\w-]+)/.exec(stderr)?.[1];
      if (voterId) await operate(context, survivor, ['decommission', '--', voterId]);
    },
  };
}

export const decommissionDead: OperatorAction = (context) => prepareLoss(context, ['decommission']);

export const evict: OperatorAction = (context) => prepareLoss(context, ['removePeer', '--evict']);
