import { setTimeout as wait } from 'node:timers/promises';
import type { NodeSummary, DemoTopology, DemoLink } from '../../../src/contract/schemas/diagnostics.ts';
import type { Fault } from '../../../src/contract/demo-fault.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import type { TracedWrite } from '../../../src/protocol/messages.ts';
import type { DemoCluster } from '../demo-cluster.ts';
import { type ControllerCalls, START_TIMEOUT_MS } from './ipc-channel.ts';
import { isSameLink, type LinkEnds, type PlaygroundPlan, LEADER_BUCKET } from './topology.ts';
import { ManagedPeer } from './managed-peer.ts';
import type { LinkDelays } from './link-faults.ts';

/**
 * If a peer receives a request to stop itself, it gets this much time to send the response before it is
 * stopped.
 */
const REPLY_GRACE_MS = 100;
const HEALTHY = { cut: false, delayMs: 0 };

/**
 * Runs the playground peers. Any peer can receive a fault request. The controller applies the requests one at
 * a time.
 */
export class PlaygroundController {
  readonly peers: readonly ManagedPeer[];
  #links: readonly DemoLink[];
  #faultQueue: Promise<unknown> = Promise.resolve();
  readonly #cluster: DemoCluster;

  /**
   * @param onAllExited called when all peers have exited. At that point, no peer is left to receive a `start`
   *   request.
   */
  constructor(cluster: DemoCluster, { plans, pairs }: PlaygroundPlan, onAllExited: () => void) {
    this.#cluster = cluster;
    this.#links = pairs.map((ends) => ({ ends, ...HEALTHY }));
    this.peers = plans.map((plan) => {
      const calls: ControllerCalls = {
        injectFault: (fault) => this.#injectFault(fault, plan.name),
        gather: (traced) => this.#gather(traced),
      };
      return new ManagedPeer(cluster, plan, calls, () => {
        if (this.peers.every(({ state }) => state === 'stopped' || state === 'killed')) onAllExited();
      });
    });
  }

  /**
   * Starts all peers. Resolves when they are connected and have elected a leader.
   * @throws RumeurError `TIMEOUT`, or the error of a peer that fails to open
   */
  open(): Promise<void> {
    // Make fault requests wait until start-up has finished, because a browser tab left open from the previous
    // demo may already be sending them.
    const opened = this.#open();
    this.#faultQueue = opened;
    return opened;
  }

  async #open(): Promise<void> {
    await Promise.all(this.peers.map((peer) => this.#start(peer)));
    if (await this.#cluster.waitUntil(() => this.#isReady(), START_TIMEOUT_MS)) return;
    throw new RumeurError('TIMEOUT', 'the peers did not connect and elect a leader in time', {
      hint: 'try fewer peers, or an empty --data folder',
    });
  }

  async #isReady(): Promise<boolean> {
    const { reports } = await this.#gather([]);
    const statuses = reports.map((text) => (JSON.parse(text) as NodeSummary).status);
    let linkEnds = 0;
    for (const { links } of statuses) {
      const neighbours = new Set(links.map(({ peer }) => peer));
      linkEnds += neighbours.size;
    }
    // Both ends must report each link.
    if (linkEnds !== 2 * this.#links.length) return false;
    const views = statuses.flatMap(({ buckets }) => buckets[LEADER_BUCKET]?.leadership ?? []);
    const hasLeader = views.some((view) => view.role === 'leader');
    const haveAllCommitted = views.every((view) => view.commitIndex > 0);
    return hasLeader && haveAllCommitted;
  }

  get #topology(): DemoTopology {
    return { peers: this.peers.map((peer) => peer.describe()), links: this.#links };
  }

  get #running(): ManagedPeer[] {
    return this.peers.filter(({ state }) => state === 'running');
  }

  async #gather(traced: readonly TracedWrite[]): ReturnType<ControllerCalls['gather']> {
    const demo = this.#topology;
    const reports = await Promise.all(this.#running.map((peer) => peer.report(traced)));
    return { demo, reports: reports.filter((report) => report !== undefined) };
  }

  #injectFault(fault: Fault, receiver: string): Promise<DemoTopology> {
    return new Promise((resolve, reject) => {
      const respond = (): void => resolve(this.#topology);
      this.#faultQueue = this.#faultQueue
        .then(() => this.#apply(fault, receiver, respond))
        .then(respond, reject);
    });
  }

  async #apply(fault: Fault, receiver: string, respondEarly: () => void): Promise<void> {
    if (this.#cluster.signal.aborted) throw new RumeurError('PEER_UNREACHABLE', 'the demo is ending');
    if (fault.do === 'slow') return this.#updateLinks(fault.links, { delayMs: fault.delayMs });
    if (!('peer' in fault)) {
      const change = fault.do === 'cut' ? { cut: true } : HEALTHY;
      return this.#updateLinks(fault.links, change);
    }
    const peer = this.#findPeer(fault.peer);
    const isRunning = peer.state === 'running';
    if (fault.do === 'start') {
      if (!isRunning) await this.#start(peer);
      return;
    }
    if (!isRunning) return;
    if (this.#running.length === 1) {
      throw new RumeurError(
        'ARGUMENT_INVALID',
        `cannot stop ${peer.name}: it is the last running peer, and the demo needs a running peer to start the others`,
        {
          hint: 'start another peer first, or end the demo with Ctrl-C',
        },
      );
    }
    if (fault.do === 'kill-in-commit') return peer.killInCommit();
    const state = fault.do === 'kill' ? 'killed' : 'stopped';
    if (peer.name === receiver) {
      // The response passes through this peer, so send it first, with the peer's next state.
      peer.state = state;
      respondEarly();
      await wait(REPLY_GRACE_MS);
    }
    await peer.stop(state);
  }

  #start(peer: ManagedPeer): Promise<void> {
    const urls = this.peers.map(({ url }) => url);
    return peer.start(urls, this.#getDelays(peer));
  }

  async #updateLinks(pairs: readonly LinkEnds[] | undefined, change: Partial<DemoLink>): Promise<void> {
    const selected = pairs?.map((pair) => this.#findLink(pair)) ?? this.#links;
    this.#links = this.#links.map((link) => (selected.includes(link) ? { ...link, ...change } : link));
    await Promise.all(this.#running.map((peer) => peer.setDelays(this.#getDelays(peer))));
  }

  #getDelays({ name }: ManagedPeer): LinkDelays {
    const uncut = this.#links.filter(({ ends, cut }) => !cut && ends.includes(name));
    const delays: Record<string, number> = {};
    for (const { ends, delayMs } of uncut) {
      const neighbour = this.#findPeer(getOtherEnd(ends, name));
      delays[neighbour.url] = delayMs;
    }
    return delays;
  }

  #findPeer(name: string): ManagedPeer {
    const peer = this.peers.find((candidate) => candidate.name === name);
    if (peer) return peer;
    throw new RumeurError('NOT_FOUND', `this demo has no peer ${JSON.stringify(name)}`, {
      hint: `its peers are ${this.peers.map((candidate) => candidate.name).join(', ')}`,
    });
  }

  #findLink(pair: LinkEnds): DemoLink {
    const from = this.#findPeer(pair[0]).name;
    const to = this.#findPeer(pair[1]).name;
    const ownLinks = this.#links.filter(({ ends }) => ends.includes(from));
    const link = ownLinks.find(({ ends }) => isSameLink(ends, pair));
    if (link) return link;
    const neighbours = ownLinks.map(({ ends }) => getOtherEnd(ends, from));
    throw new RumeurError('NOT_FOUND', `there is no link between ${from} and ${to}`, {
      hint: `${from} has links to ${neighbours.join(', ') || 'no peer'}`,
    });
  }
}

const getOtherEnd = ([a, b]: LinkEnds, name: string): string => (a === name ? b : a);
