import type { Proxy } from '../../../tools/proxy.ts';
import type { RunContext } from '../checkpoint.ts';
import type { FaultName } from '../plan.ts';
import { checkStalledReads } from '../promises/stalls.ts';
import type { Deployment } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import { APPLICATION_HOST } from '../testbed/routed-network.ts';
import { STALLS, type StallName } from '../testbed/stall-process.ts';
import { CONNECTOR_NAME } from '../work/connector.ts';
import { beginLateHolder } from './late-holder.ts';
import { freezeLeader, isolateAll, isolateLeader, killLeader } from './long-faults.ts';
import { operate } from './operator.ts';
import { beginDiskFault, beginOutage, beginThinLinks, type EndFault } from './slow-faults.ts';

/**
 * Begins a fault, and returns the function that ends it. Returns `undefined` if the fault is impossible.
 * @param idlePeers the peers whose processes the action of the step leaves alone
 */
type BeginFault = (
  context: RunContext,
  idlePeers: OperatedPeer[],
) => EndFault | undefined | Promise<EndFault | undefined>;

/** Applies a fault to the links between two groups of hosts. */
function splitNetwork(
  { deployment, choose }: RunContext,
  apply: (proxy: Proxy) => void,
): EndFault | undefined {
  const hosts = deployment.peers.map(({ host }) => host).filter((host) => host !== APPLICATION_HOST);
  if (hosts.length === 0) return undefined;
  const side = choose.chance(0.6) ? [choose.one(hosts)] : choose.subset(hosts);
  // Clients that reach both sides can write on both.
  const sparesClients = choose.chance(0.6) && side.length < hosts.length;
  const { network } = deployment;
  const proxies = sparesClients ? network.listPeerCrossings(side) : network.listCrossings(side);
  deployment.markDisturbed(proxies);
  deployment.recorder.log(
    `# the fault separates the hosts ${side.join()}; it spares the application: ${sparesClients}`,
  );
  for (const proxy of proxies) apply(proxy);
  return () => {
    for (const proxy of proxies) {
      proxy.delayMs = 0;
      proxy.heal();
    }
  };
}

/** An action may stop the writer or replace a bucket, so the reads are checked in a stall that precedes it. */
async function stallBeforeAction(deployment: Deployment, idlePeer: OperatedPeer): Promise<void> {
  const { plan, availability, sharedPeer } = deployment;
  // A random choice would change the later choices of each known seed.
  const turn = plan.seed + (availability.step?.number ?? 0);
  const stallName = STALLS[turn % STALLS.length] as StallName;
  const peer = sharedPeer?.shared?.owningWorker ? sharedPeer : idlePeer;
  await checkStalledReads(deployment, peer, stallName, peer.stall(stallName));
}

export const BEGIN_FAULT: Record<FaultName, BeginFault> = {
  async kill({ choose }, idlePeers) {
    if (idlePeers.length === 0) return undefined;
    const peers = choose.chance(0.7) ? [choose.one(idlePeers)] : choose.subset(idlePeers);
    await Promise.all(peers.map((peer) => peer.stop('SIGKILL')));
    return () => Promise.all(peers.map((peer) => peer.start()));
  },

  async freeze({ deployment, choose }, idlePeers) {
    const peer = choose.oneIfAny(idlePeers);
    if (!peer) return undefined;
    await stallBeforeAction(deployment, peer);
    peer.signal('SIGSTOP');
    return () => peer.signal('SIGCONT');
  },

  partition: (context) => splitNetwork(context, (proxy) => proxy.partition()),

  /** Separates the application from one peer. Both still reach all other peers. */
  'client-partition'({ deployment, choose }) {
    const peer = choose.oneIfAny(deployment.peers.filter(({ isProcess }) => isProcess));
    if (!peer) return undefined;
    deployment.recorder.log(`# the fault separates the application from ${peer.name}`);
    const proxies = deployment.network.listBetween(APPLICATION_HOST, peer.host);
    deployment.markDisturbed(proxies);
    for (const proxy of proxies) proxy.partition();
    return () => {
      for (const proxy of proxies) proxy.heal();
    };
  },

  stall: (context) => splitNetwork(context, (proxy) => proxy.hold('both')),

  'slow-links': (context) =>
    splitNetwork(context, (proxy) => {
      proxy.delayMs = context.choose.integer(30, 300);
    }),

  'thin-links': beginThinLinks,
  'slow-disk': (context, idlePeers) => beginDiskFault(context, idlePeers, 'slow'),
  'hung-disk': (context, idlePeers) => beginDiskFault(context, idlePeers, 'hung'),
  'full-disk': (context, idlePeers) => beginDiskFault(context, idlePeers, 'full'),
  outage: beginOutage,

  'isolate-all': isolateAll,
  'isolate-leader': isolateLeader,
  'kill-leader': killLeader,
  'freeze-leader': freezeLeader,
  'late-holder': beginLateHolder,

  async 'pause-connector'(context, idlePeers) {
    const peer = context.choose.oneIfAny(idlePeers);
    if (!peer) return undefined;
    await operate(context, peer, ['connector', 'pause', CONNECTOR_NAME]);
    return () => operate(context, peer, ['connector', 'resume', CONNECTOR_NAME]);
  },

  async 'stop-connector'({ application }) {
    await application.connector?.stop();
    // The next checkpoint starts a new runner.
    return () => undefined;
  },
};
