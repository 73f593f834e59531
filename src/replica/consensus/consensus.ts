import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { StoredState } from '../state/store-interface.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { MessageHandlers, InputHandlers, EventListeners, Component } from '../core/component.ts';
import type { Turn } from '../core/turn.ts';
import type { BootstrapQuery, GroupHeartbeat, HeartbeatAcks, Heartbeats } from '../../protocol/messages.ts';
import { buildPollReply } from './bootstrap-poll.ts';
import { HeartbeatOutbox } from './heartbeat-outbox.ts';
import { RaftGroup } from './raft-group.ts';
import { GroupPeers, type GroupContext, type ConsensusOptions } from './group-context.ts';
import { RaftLog } from './raft-log.ts';
import { findLargest } from '../../model/base/table-registry.ts';
import {
  MAX_LOCKS,
  MAX_PENDING_REQUESTS,
  MAX_PENDING_BYTES,
  MAX_PENDING_TRANSACTIONS,
  MAX_PREPARED_BYTES,
} from './limits.ts';
import { createNotServingError } from '../../model/placement/not-serving-error.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { StoredRaftLog } from '../core/raft-hard-state.ts';

/** What the groups use from other components. */
type Dependencies = Pick<GroupContext, 'flood' | 'isSuspect' | 'areMembersKnown'>;

/**
 * The replica component for leader buckets. It routes peer messages and local requests to the `RaftGroup` of
 * each bucket.
 */
export class Consensus implements Component {
  readonly name = 'leader';
  readonly groups = new Map<BucketName, RaftGroup>();
  readonly #core: ReplicaCore;
  readonly #getOptions: (bucket: BucketName) => ConsensusOptions;
  readonly #dependencies: Dependencies;
  readonly #outbox = new HeartbeatOutbox();
  /** The stored Raft state of the buckets that have not been opened yet. */
  readonly #storedLogs = new Map<BucketName, StoredRaftLog>();
  #hasTables = false;

  readonly handlers: MessageHandlers = {
    voterHello: (turn, link, hello) => this.#findSharedGroup(link, hello)?.onHello(turn, link, hello),
    bootstrapQuery: (turn, _link, query) => this.#answerPoll(turn, query),
    bootstrapReply: (turn, _link, reply) =>
      this.#markDirty(reply.bucket)?.bootstrapper.poll.onReply(turn, reply),
    requestVote: (turn, link, request) =>
      this.#findBootstrappedGroup(link, request)?.onVoteRequest(turn, link, request),
    vote: (turn, link, vote) => this.#findBootstrappedGroup(link, vote)?.onVote(turn, link, vote),
    append: (turn, link, append) => this.#findBootstrappedGroup(link, append)?.onAppend(turn, link, append),
    appendAck: (turn, link, ack) => this.#findBootstrappedGroup(link, ack)?.onAppendAck(turn, link, ack),
    heartbeats: (turn, link, heartbeats) => this.#onHeartbeats(turn, link, heartbeats),
    heartbeatAcks: (turn, link, acks) => this.#onHeartbeatAcks(turn, link, acks),
    forward: (turn, link, forward) =>
      this.#findBootstrappedGroup(link, forward)?.onForward(turn, link, forward),
    forwardResult: (turn, link, result) =>
      this.#findBootstrappedGroup(link, result)?.queue.onForwardResult(turn, link, result),
  };

  readonly inputs: InputHandlers = {
    commands: (turn, { commands }) => {
      for (const input of commands) {
        const group = this.#findRequestedGroup(turn, input);
        group?.queue.submit(turn, input.request, input.command, input.withinMs);
      }
    },
    catchUp: (turn, input) =>
      this.#findRequestedGroup(turn, input)?.readBarrier.wait(turn, input.request, input.withinMs),
    recoverQuorum: (turn, input) =>
      this.#findRequestedGroup(turn, input)?.recoverQuorum(turn, input.request, input.isDryRun),
    flushed: (turn, { mark }) => this.#onFlushed(turn, mark),
    resign: () => this.#forEachGroup((group) => group.resign()),
    leave: (turn) =>
      this.#forEachGroup((group) => {
        group.stepDown(turn);
        group.queue.failInFlight(turn);
      }),
  };

  readonly on: EventListeners = {
    valuesRemoved: (turn, { bucket, remote }) =>
      this.#markDirty(bucket.name)?.context.log.onPurged(turn, remote),
    linked: (turn, { link }) => this.#forEachGroup(({ bootstrapper }) => bootstrapper.sendHello(turn, link)),
    unlinked: (turn, { link }) =>
      this.#forEachGroup((group) => {
        group.bootstrapper.poll.onLinkDown(turn, link);
        group.onLinkDown(turn, link);
      }),
    // An earlier component may emit `shared` before this one has received `bucketOpened`.
    shared: (turn, { link, bucket }) => this.#open(bucket)?.bootstrapper.sendHello(turn, link),
    unshared: (turn, { link, bucket }) => this.#markDirty(bucket.name)?.onLinkDown(turn, link),
    bucketOpened: (_turn, { bucket }) => this.#open(bucket),
    copyChanged: (turn, { bucket: { name, copy } }) => {
      const group = this.#markDirty(name);
      if (copy === 'leaving') {
        group?.queue.failReads(turn, createNotServingError(this.#core.placement.catalog, name));
      }
    },
    bucketClosed: (turn, { bucket: { name } }) => {
      this.groups.get(name)?.close(turn, createNotServingError(this.#core.placement.catalog, name));
      this.groups.delete(name);
    },
  };

  constructor(
    core: ReplicaCore,
    stored: StoredState,
    getOptions: (bucket: BucketName) => ConsensusOptions,
    dependencies: Dependencies,
  ) {
    this.#core = core;
    this.#getOptions = getOptions;
    this.#dependencies = dependencies;
    for (const [name, { raftLog }] of stored.buckets) {
      if (raftLog) this.#storedLogs.set(name, raftLog);
    }
    for (const bucket of core.buckets.values()) this.#open(bucket);
  }

  /** Returns the group of a leader bucket, and creates it if necessary. */
  #open(bucket: BucketState): RaftGroup | undefined {
    const { name, policy } = bucket;
    if (this.groups.has(name)) return this.#markDirty(name);
    if (!policy.usesConsensus) return undefined;
    const core = this.#core;
    const log = new RaftLog(core, bucket, this.#storedLogs.get(name));
    this.#storedLogs.delete(name);
    const peers = new GroupPeers(core, log);
    const options = this.#getOptions(name);
    const outbox = this.#outbox;
    this.groups.set(name, new RaftGroup({ core, log, options, peers, outbox, ...this.#dependencies }));
    if (!this.#hasTables) this.#registerTables(core);
    return this.groups.get(name);
  }

  /** Only the groups that wait for a flush advance, so a write costs nothing in the other buckets. */
  #onFlushed(turn: Turn, mark: number): void {
    for (const group of this.groups.values()) {
      const { log } = group.context;
      if (log.isDurable) continue;
      group.isDirty = true;
      log.onFlushed(turn, mark);
    }
  }

  #onHeartbeats(turn: Turn, link: Link, { groups, wantsAck }: Heartbeats): void {
    const accepted: GroupHeartbeat[] = [];
    for (const heartbeat of groups) {
      const group = this.#peekBootstrappedGroup(link, heartbeat.bucket);
      if (!group) continue;
      if (group.tryAcceptHeartbeat(turn, link, heartbeat, wantsAck)) {
        accepted.push(heartbeat);
        continue;
      }
      group.isDirty = true;
      group.onAppend(turn, link, { type: 'append', ...heartbeat, base: heartbeat.commitIndex, frames: [] });
    }
    if (wantsAck && accepted.length > 0) turn.send(link, { type: 'heartbeatAcks', groups: accepted });
  }

  #onHeartbeatAcks(turn: Turn, link: Link, { groups }: HeartbeatAcks): void {
    for (const { bucket, term } of groups) {
      this.#peekBootstrappedGroup(link, bucket)?.onHeartbeatAck(turn, link, term);
    }
  }

  /** A peer without the bucket replies too, because the candidate must learn of its neighbours. */
  #answerPoll(turn: Turn, query: BootstrapQuery): void {
    const objection = this.#markDirty(query.bucket)?.bootstrapper.poll.answer(turn, query.peer);
    this.#dependencies.flood.respond(turn, buildPollReply(this.#core, query, objection));
  }

  #registerTables({ tables }: ReplicaCore): void {
    this.#hasTables = true;
    // The limits apply to each group, so the largest group is reported.
    const largest = (readSize: (group: RaftGroup) => number): number =>
      findLargest(this.groups.values(), readSize);
    tables.register('leader_requests', MAX_PENDING_REQUESTS, () => largest(({ queue }) => queue.usage.count));
    tables.register('leader_request_bytes', MAX_PENDING_BYTES, () =>
      largest(({ queue }) => queue.usage.bytes),
    );
    tables.register('leader_reads', MAX_PENDING_REQUESTS, () =>
      largest(({ readBarrier }) => readBarrier.waitingCount),
    );
    tables.register(
      'locks',
      MAX_LOCKS,
      () => largest(({ lockUsage }) => lockUsage.size),
      () => largest(({ lockUsage }) => lockUsage.largestShare),
    );
    tables.register('transactions', MAX_PENDING_TRANSACTIONS, () =>
      largest(({ transactionUsage }) => transactionUsage.count),
    );
    tables.register('transaction_bytes', MAX_PREPARED_BYTES, () =>
      largest(({ transactionUsage }) => transactionUsage.bytes),
    );
  }

  /** Returns the group of a bucket, and makes it advance at the end of this turn. */
  #markDirty(bucket: BucketName): RaftGroup | undefined {
    const group = this.groups.get(bucket);
    if (group) group.isDirty = true;
    return group;
  }

  #forEachGroup(visit: (group: RaftGroup) => void): void {
    for (const bucket of this.groups.keys()) visit(this.#markDirty(bucket) as RaftGroup);
  }

  #findSharedGroup(link: Link, { bucket }: { readonly bucket: BucketName }): RaftGroup | undefined {
    return link.shared.has(bucket) ? this.#markDirty(bucket) : undefined;
  }

  /**
   * Returns the bucket's Raft group, but only if the neighbour has sent its bootstrap config. That config is
   * known to equal the local one, because a conflicting config would have stopped replication of the bucket
   * on this link.
   */
  #peekBootstrappedGroup(link: Link, bucket: BucketName): RaftGroup | undefined {
    if (!link.shared.has(bucket)) return undefined;
    const group = this.groups.get(bucket);
    const hello = group?.context.peers.getHello(link);
    return hello?.bootstrapConfig ? group : undefined;
  }

  /** Like `#peekBootstrappedGroup`, but makes the group advance at the end of this turn. */
  #findBootstrappedGroup(link: Link, { bucket }: { readonly bucket: BucketName }): RaftGroup | undefined {
    const group = this.#peekBootstrappedGroup(link, bucket);
    if (group) group.isDirty = true;
    return group;
  }

  #findRequestedGroup(
    turn: Turn,
    { bucket, request }: { readonly bucket: BucketName; readonly request: number },
  ): RaftGroup | undefined {
    const group = this.#markDirty(bucket);
    if (group) return group;
    const error = this.#core.buckets.has(bucket)
      ? new RumeurError('UNSUPPORTED_BY_POLICY', `bucket '${toUserName(bucket)}' is not a leader bucket`)
      : createNotServingError(this.#core.placement.catalog, bucket);
    turn.reply(request, error);
    return undefined;
  }

  end(turn: Turn): void {
    // All idle leaders send with the first one that is due. From then on, they are due at the same time.
    if (this.#isHeartbeatDue(turn)) {
      for (const group of this.groups.values()) group.requestHeartbeat(turn);
    }
    try {
      for (const group of this.groups.values()) group.advance(turn);
    } finally {
      // A bug in one group must not delay the heartbeats of the others.
      this.#outbox.send(turn);
    }
  }

  #isHeartbeatDue(turn: Turn): boolean {
    for (const group of this.groups.values()) {
      if (group.isHeartbeatDue(turn)) return true;
    }
    return false;
  }

  get isBusy(): boolean {
    return this.groups.size > 0;
  }

  nextWakeAt(): number {
    let next = Infinity;
    for (const { dueAt } of this.groups.values()) next = Math.min(next, dueAt);
    return next;
  }
}
