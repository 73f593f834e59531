import type { NetworkOptions } from '../../../simulator/sim-network.ts';
import type { SimPeerOptions } from '../../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET, buildPeerUrl, World } from '../../../simulator/world.ts';
import type { LeaderCommand, CommandResult } from '../../../src/model/consensus/leader-command-types.ts';
import type { RumeurError } from '../../../src/model/base/errors.ts';
import type { RaftGroup } from '../../../src/replica/consensus/raft-group.ts';
import type { ReplicaInput, ReplicaReply } from '../../../src/replica/core/inputs-and-effects.ts';

export const ELECTION_MS = 200;
export const WITHIN_MS = 1_000;

export const getRaftGroup = (peer: SimPeer): RaftGroup => peer.replica.raftGroups.get(BUCKET) as RaftGroup;

/** A simulated cluster with one leader bucket. It sends commands and routes the replies to callbacks. */
export class LeaderCluster {
  readonly world: World;
  readonly #callbacks = new Map<number, (outcome: ReplicaReply['outcome']) => void>();
  /** The last request id. It starts high to avoid collisions with the ids that `SimPeer` uses. */
  #lastRequest = 1_000_000;

  constructor(seed: number, network: Partial<NetworkOptions> = {}) {
    this.world = new World(seed, {
      policies: { [BUCKET]: 'leader' },
      network: { delayMs: [1, 8], ...network },
    });
    this.world.observer.handled = (_peer, _input, { replies }) => this.dispatchReplies(replies);
  }

  /** @param voters indexes of the voters in the new peer's config, or their number */
  add(
    voters: readonly number[] | number | undefined,
    { forward = true, ...options }: Partial<SimPeerOptions> & { forward?: boolean } = {},
  ): SimPeer {
    const configured = typeof voters === 'object' ? voters.map(buildPeerUrl) : voters;
    const buckets = { [BUCKET]: { policy: 'leader', forward, voters: configured } } as const;
    const leader = { heartbeatMs: ELECTION_MS / 3, electionTimeoutMs: ELECTION_MS };
    return this.world.addPeer({
      flushMs: [1, 5],
      ...options,
      settings: {
        buckets,
        leader,
        dialBackoffMs: [40, 300],
        pingTimeoutMs: 1_500,
        pingMs: 1_000,
        ...options.settings,
      },
    });
  }

  /** The peers that believe they are the leader, highest term first. */
  get leaders(): SimPeer[] {
    const getTerm = (peer: SimPeer): number => getRaftGroup(peer).context.log.hardState.term;
    return this.world.running
      .filter((peer) => getRaftGroup(peer).role === 'leader')
      .sort((a, b) => getTerm(b) - getTerm(a));
  }

  dispatchReplies(replies: readonly ReplicaReply[]): void {
    for (const { request, outcome } of replies) {
      const then = this.#callbacks.get(request);
      this.#callbacks.delete(request);
      if (then) this.world.after(0, () => then(outcome));
    }
  }

  request(
    peer: SimPeer,
    buildInput: (request: number) => ReplicaInput,
    then: (outcome: ReplicaReply['outcome']) => void,
  ): void {
    this.#lastRequest++;
    this.#callbacks.set(this.#lastRequest, then);
    peer.take(buildInput(this.#lastRequest));
  }

  send(
    peer: SimPeer,
    command: LeaderCommand,
    then: (outcome: CommandResult | RumeurError) => void = () => undefined,
  ): void {
    this.request(
      peer,
      (request) => ({
        kind: 'commands',
        commands: [{ request, bucket: BUCKET, command, withinMs: WITHIN_MS }],
      }),
      (outcome) => {
        if (outcome instanceof Error) then(outcome);
        else if (outcome.kind === 'commandResult') then(outcome.result);
        else then({});
      },
    );
  }

  /** Sends a command and advances time until its result arrives. */
  execute(peer: SimPeer, command: LeaderCommand): CommandResult | RumeurError | undefined {
    let result: CommandResult | RumeurError | undefined;
    this.send(peer, command, (outcome) => (result = outcome));
    this.world.run(this.world.now + 2 * WITHIN_MS, () => result !== undefined);
    return result;
  }

  recoverQuorum(peer: SimPeer): ReplicaReply['outcome'] | undefined {
    let result: ReplicaReply['outcome'] | undefined;
    this.request(
      peer,
      (request) => ({ kind: 'recoverQuorum', request, bucket: BUCKET }),
      (outcome) => (result = outcome),
    );
    this.world.run(this.world.now + WITHIN_MS, () => result !== undefined);
    return result;
  }

  /**
   * Advances time by up to `ms`, and stops as soon as the `holds` callback returns true. Returns whether
   * `holds` returned true.
   */
  within(ms: number, holds: () => boolean = () => false): boolean {
    const end = this.world.now + ms;
    while (this.world.now < end) {
      if (holds()) return true;
      this.world.run(this.world.now + 20);
    }
    return holds();
  }
}
