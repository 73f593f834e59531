import { RumeurError } from '../../model/base/errors.js';
import type { BucketName } from '../../model/base/ids.js';
import type { Link } from '../../protocol/link.js';
import type { StoredState } from '../state/batch.js';
import type { Core } from '../core/core.js';
import type { Handlers, Inputs, Listeners, Part } from '../core/part.js';
import type { Turn } from '../core/turn.js';
import { Assembly } from './raft-group.js';
import { GroupPeers } from './group-peers.js';
import type { GroupContext, ConsensusOptions } from './group-context.js';
import { RaftLog } from './raft-log.js';
import { findLargest } from '../../model/base/table-registry.js';
import { MAX_LOCKS, MAX_PENDING_REQUESTS, MAX_PENDING_BYTES } from './limits.js';

/** The buckets that have a leader: hands to each what is meant for it. A peer without any does not have this part. */
export class Consensus implements Part {
  readonly name = 'leader';
  readonly groups = new Map<BucketName, Assembly>();

  readonly handlers: Handlers = {
    voterHello: (turn, link, hello) =>
      this.#findSharedGroup(link, hello)?.bootstrapper.onHello(turn, link, hello),
    requestVote: (turn, link, ballot) =>
      this.#findBootstrappedGroup(link, ballot)?.ballot(turn, link, ballot),
    vote: (turn, link, vote) => this.#findBootstrappedGroup(link, vote)?.vote(turn, link, vote),
    append: (turn, link, proposal) =>
      this.#findBootstrappedGroup(link, proposal)?.propose(turn, link, proposal),
    appendAck: (turn, link, accepted) =>
      this.#findBootstrappedGroup(link, accepted)?.accepted(turn, link, accepted),
    forward: (turn, link, forward) =>
      this.#findBootstrappedGroup(link, forward)?.onForward(turn, link, forward),
    forwardResult: (turn, link, ruled) =>
      this.#findBootstrappedGroup(link, ruled)?.queue.onForwardResult(turn, link, ruled),
  };

  readonly inputs: Inputs = {
    deeds: (turn, { commands }) => {
      for (const asked of commands)
        this.#findRequestedGroup(turn, asked)?.queue.submit(
          turn,
          asked.request,
          asked.command,
          asked.withinMs,
        );
    },
    catchUp: (turn, asked) =>
      this.#findRequestedGroup(turn, asked)?.readers.wait(turn, asked.request, asked.withinMs),
    recoverQuorum: (turn, asked) => this.#findRequestedGroup(turn, asked)?.recoverQuorum(turn, asked.request),
    flushed: (turn, { mark }) => this.#forEachGroup(({ hall }) => hall.ledger.flushed(turn, mark)),
    leave: (turn) =>
      this.#forEachGroup((group) => {
        group.stepDown(turn);
        group.queue.failInFlight(turn);
      }),
  };

  readonly on: Listeners = {
    shed: (turn, { bucket, there }) => this.#markDirty(bucket.name)?.hall.ledger.onPurged(turn, there),
    linked: (turn, { link }) => this.#forEachGroup(({ bootstrapper }) => bootstrapper.sendHello(turn, link)),
    unlinked: (turn, { link }) => this.#forEachGroup((group) => group.onLinkDown(turn, link)),
  };

  constructor(
    core: Core,
    stored: StoredState,
    getOptions: (bucket: BucketName) => ConsensusOptions,
    isSuspect: GroupContext['isSuspect'],
  ) {
    for (const [name, bucket] of core.buckets) {
      if (!bucket.policy.usesConsensus) continue;
      const log = new RaftLog(core, bucket, stored.buckets.get(name)?.raftLog);
      this.groups.set(
        name,
        new Assembly({
          core,
          ledger: log,
          options: getOptions(name),
          peers: new GroupPeers(core, log),
          isSuspect,
        }),
      );
    }
    if (this.groups.size > 0) this.#registerTables(core);
  }

  #registerTables({ tables }: Core): void {
    const largest = (readSize: (group: Assembly) => number) => (): number =>
      findLargest(this.groups.values(), readSize);
    tables.register(
      'leader_requests',
      MAX_PENDING_REQUESTS,
      largest(({ queue }) => queue.usage.count),
    );
    tables.register(
      'leader_request_bytes',
      MAX_PENDING_BYTES,
      largest(({ queue }) => queue.usage.bytes),
    );
    tables.register(
      'leader_reads',
      MAX_PENDING_REQUESTS,
      largest(({ readers }) => readers.waitingCount),
    );
    tables.register(
      'locks',
      MAX_LOCKS,
      largest(({ lockCount }) => lockCount),
    );
  }

  #markDirty(bucket: BucketName): Assembly | undefined {
    const group = this.groups.get(bucket);
    if (group) group.isDirty = true;
    return group;
  }

  #forEachGroup(act: (group: Assembly) => void): void {
    for (const bucket of this.groups.keys()) act(this.#markDirty(bucket) as Assembly);
  }

  #findSharedGroup(link: Link, { bucket }: { readonly bucket: BucketName }): Assembly | undefined {
    return link.refused.has(bucket) ? undefined : this.#markDirty(bucket);
  }

  /** Where the other side has told a founding, it is ours. */
  #findBootstrappedGroup(link: Link, about: { readonly bucket: BucketName }): Assembly | undefined {
    const group = this.#findSharedGroup(link, about);
    return group?.hall.peers.getHello(link)?.founding ? group : undefined;
  }

  #findRequestedGroup(
    turn: Turn,
    { bucket, request }: { readonly bucket: BucketName; readonly request: number },
  ): Assembly | undefined {
    const group = this.#markDirty(bucket);
    if (!group)
      turn.reply(request, new RumeurError('UNSUPPORTED_BY_POLICY', `the bucket '${bucket}' has no leader`));
    return group;
  }

  end(turn: Turn): void {
    for (const group of this.groups.values()) group.advance(turn);
  }

  nextWakeAt(): number {
    let next = Infinity;
    for (const { dueAt } of this.groups.values()) next = Math.min(next, dueAt);
    return next;
  }
}
