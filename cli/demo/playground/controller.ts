import { setTimeout as wait } from 'node:timers/promises';
import type { NodeSummary, DemoTopology, DemoLink } from '../../../src/contract/schemas/diagnostics.js';
import type { Fault } from '../../../src/contract/fault.js';
import { RumeurError } from '../../../src/model/base/errors.js';
import type { TracedWrite } from '../../../src/protocol/messages.js';
import type { DemoCluster } from '../cluster.js';
import { type ControllerCalls, START_TIMEOUT_MS } from './ipc-channel.js';
import { isSameLink, type LinkEnds, type PlaygroundPlan, LEADER_BUCKET } from './topology.js';
import { ManagedPeer } from './managed-peer.js';
import type { LinkDelays } from './faulty-transport.js';

/** A peer that was asked for its own end has so long to pass the answer on, milliseconds. */
const REPLY_GRACE_MS = 100;
const HEALTHY = { cut: false, delayMs: 0 };

/** Runs the playground peers, and applies the faults that any of them receives, one at a time. */
export class PlaygroundController {
  readonly peers: readonly ManagedPeer[];
  #links: readonly DemoLink[];
  #faults: Promise<unknown> = Promise.resolve();
  readonly #cluster: DemoCluster;

  /** @param onAllExited no peer is left that could be asked to start another */
  constructor(cluster: DemoCluster, { roles, pairs }: PlaygroundPlan, onAllExited: () => void) {
    this.#cluster = cluster;
    this.#links = pairs.map((ends) => ({ ends, ...HEALTHY }));
    this.peers = roles.map((role) => {
      const calls: ControllerCalls = {
        injectFault: (fault) => this.#injectFault(fault, role.name),
        gather: (traced) => this.#gather(traced),
      };
      return new ManagedPeer(cluster, role, calls, () => {
        if (this.peers.every(({ state }) => state === 'stopped' || state === 'killed')) onAllExited();
      });
    });
  }

  /** Resolves when all are linked, and know a leader. @throws RumeurError why a peer cannot be opened, `TIMEOUT` */
  open(): Promise<void> {
    // A page that is still open from the last demo may ask for a move already.
    return (this.#faults = this.#open());
  }

  async #open(): Promise<void> {
    await Promise.all(this.peers.map((peer) => this.#start(peer)));
    if (await this.#cluster.waitUntil(() => this.#isReady(), START_TIMEOUT_MS)) return;
    throw new RumeurError('TIMEOUT', 'the peers have not linked up and elected a leader', {
      hint: 'try fewer peers, or with --data an empty folder',
    });
  }

  async #isReady(): Promise<boolean> {
    const all = (await this.#gather([])).reports.map((text) => (JSON.parse(text) as NodeSummary).status);
    const views = all.map(({ buckets }) => buckets[LEADER_BUCKET]?.leadership);
    const ends = all.flatMap(({ links }) => [...new Set(links.map(({ peer }) => peer))]);
    return (
      ends.length === 2 * this.#links.length &&
      views.some((view) => view?.role === 'leader') &&
      views.every((view) => view !== undefined && view.commitIndex > 0)
    );
  }

  get #topology(): DemoTopology {
    return { peers: this.peers.map(({ name, url, state }) => ({ name, url, state })), links: this.#links };
  }

  get #running(): ManagedPeer[] {
    return this.peers.filter(({ state }) => state === 'running');
  }

  async #gather(traced: readonly TracedWrite[]): ReturnType<ControllerCalls['gather']> {
    const demo = this.#topology;
    const reports = await Promise.all(this.#running.map((peer) => peer.report(traced)));
    return { demo, reports: reports.filter((report) => report !== undefined) };
  }

  #injectFault(fault: Fault, asked: string): Promise<DemoTopology> {
    return new Promise((resolve, reject) => {
      const answer = (): void => resolve(this.#topology);
      this.#faults = this.#faults.then(() => this.#apply(fault, asked, answer)).then(answer, reject);
    });
  }

  async #apply(fault: Fault, asked: string, answerEarly: () => void): Promise<void> {
    if (this.#cluster.signal.aborted) throw new RumeurError('PEER_UNREACHABLE', 'the demo is ending');
    if (fault.do === 'slow') return this.#setDelays(fault.links, { delayMs: fault.delayMs });
    if (!('peer' in fault)) return this.#setDelays(fault.links, fault.do === 'cut' ? { cut: true } : HEALTHY);
    const peer = this.#findPeer(fault.peer);
    const isNoOp = (fault.do === 'start') === (peer.state === 'running');
    if (isNoOp) return;
    if (fault.do === 'start') return this.#start(peer);
    if (this.#running.length === 1)
      throw new RumeurError(
        'ARGUMENT_INVALID',
        `${peer.name} is the last that runs: nobody could start it again`,
        {
          hint: 'start another one first, or end the demo with Ctrl-C',
        },
      );
    const state = fault.do === 'kill' ? 'killed' : 'stopped';
    if (peer.name === asked) {
      peer.state = state;
      answerEarly();
      await wait(REPLY_GRACE_MS);
    }
    await peer.stop(state);
  }

  #start(peer: ManagedPeer): Promise<void> {
    const urls = this.peers.map(({ url }) => url);
    return peer.start(urls, this.#getDelays(peer));
  }

  async #setDelays(pairs: readonly LinkEnds[] | undefined, change: Partial<DemoLink>): Promise<void> {
    const meant = pairs?.map((pair) => this.#findLink(pair)) ?? this.#links;
    this.#links = this.#links.map((link) => (meant.includes(link) ? { ...link, ...change } : link));
    await Promise.all(this.#running.map((peer) => peer.setDelays(this.#getDelays(peer))));
  }

  #getDelays({ name }: ManagedPeer): LinkDelays {
    const whole = this.#links.filter(({ ends, cut }) => !cut && ends.includes(name));
    return Object.fromEntries(
      whole.map(({ ends, delayMs }) => [this.#findPeer(getOtherEnd(ends, name)).url, delayMs]),
    );
  }

  #findPeer(name: string): ManagedPeer {
    const peer = this.peers.find((one) => one.name === name);
    if (peer) return peer;
    throw new RumeurError('NOT_FOUND', `this demo has no peer ${JSON.stringify(name)}`, {
      hint: `it has ${this.peers.map((one) => one.name).join(', ')}`,
    });
  }

  #findLink(pair: LinkEnds): DemoLink {
    const [one, other] = [this.#findPeer(pair[0]).name, this.#findPeer(pair[1]).name];
    const own = this.#links.filter(({ ends }) => ends.includes(one));
    const link = own.find(({ ends }) => isSameLink(ends, pair));
    if (link) return link;
    throw new RumeurError('NOT_FOUND', `there is no link between ${one} and ${other}`, {
      hint: `${one} is wired to ${own.map(({ ends }) => getOtherEnd(ends, one)).join(', ') || 'nobody'}`,
    });
  }
}

const getOtherEnd = ([one, other]: LinkEnds, name: string): string => (one === name ? other : one);
