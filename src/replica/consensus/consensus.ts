import { RumeurError } from '../../model/base/errors.js';
import type { BucketName } from '../../model/base/ids.js';
import type { Link } from '../../protocol/link.js';
import type { StoredState } from '../state/batch.js';
import type { Core } from '../core/core.js';
import type { Handlers, Inputs, Listeners, Part } from '../core/part.js';
import type { Turn } from '../core/turn.js';
import { Assembly } from './raft-group.js';
import { Company } from './group-peers.js';
import type { Hall, LeaderOptions } from './group-context.js';
import { Ledger } from './raft-log.js';
import { findLargest } from '../../model/base/table-registry.js';
import { MOST_LOCKS, MOST_OPEN, MOST_OPEN_BYTES } from './limits.js';

/** The buckets that have a leader: hands to each what is meant for it. A peer without any does not have this part. */
export class Leaders implements Part {
  readonly name = 'leader';
  readonly assemblies = new Map<BucketName, Assembly>();

  readonly handlers: Handlers = {
    voterHello: (turn, link, said) => this.#shared(link, said)?.founder.hear(turn, link, said),
    requestVote: (turn, link, ballot) => this.#founded(link, ballot)?.ballot(turn, link, ballot),
    vote: (turn, link, vote) => this.#founded(link, vote)?.vote(turn, link, vote),
    append: (turn, link, proposal) => this.#founded(link, proposal)?.propose(turn, link, proposal),
    appendAck: (turn, link, accepted) => this.#founded(link, accepted)?.accepted(turn, link, accepted),
    forward: (turn, link, forward) => this.#founded(link, forward)?.forwarded(turn, link, forward),
    forwardResult: (turn, link, ruled) => this.#founded(link, ruled)?.desk.ruled(turn, link, ruled),
  };

  readonly inputs: Inputs = {
    deeds: (turn, { deeds }) => {
      for (const asked of deeds)
        this.#asked(turn, asked)?.desk.ask(turn, asked.request, asked.deed, asked.withinMs);
    },
    catchUp: (turn, asked) => this.#asked(turn, asked)?.readers.wait(turn, asked.request, asked.withinMs),
    recoverQuorum: (turn, asked) => this.#asked(turn, asked)?.recoverQuorum(turn, asked.request),
    flushed: (turn, { mark }) => this.#each(({ hall }) => hall.ledger.flushed(turn, mark)),
    leave: (turn) =>
      this.#each((assembly) => {
        assembly.resign(turn);
        assembly.desk.abandon(turn);
      }),
  };

  readonly on: Listeners = {
    shed: (turn, { bucket, there }) => this.#stirred(bucket.name)?.hall.ledger.shed(turn, there),
    linked: (turn, { link }) => this.#each(({ founder }) => founder.introduce(turn, link)),
    unlinked: (turn, { link }) => this.#each((assembly) => assembly.unlinked(turn, link)),
  };

  constructor(
    core: Core,
    stored: StoredState,
    optionsOf: (bucket: BucketName) => LeaderOptions,
    isSuspect: Hall['isSuspect'],
  ) {
    for (const [name, bucket] of core.buckets) {
      if (!bucket.policy.usesConsensus) continue;
      const ledger = new Ledger(core, bucket, stored.buckets.get(name)?.ledger);
      this.assemblies.set(
        name,
        new Assembly({
          core,
          ledger,
          options: optionsOf(name),
          company: new Company(core, ledger),
          isSuspect,
        }),
      );
    }
    if (this.assemblies.size > 0) this.#registerTables(core);
  }

  #registerTables({ tables }: Core): void {
    const largest = (readSize: (assembly: Assembly) => number) => (): number =>
      findLargest(this.assemblies.values(), readSize);
    tables.register(
      'leader_requests',
      MOST_OPEN,
      largest(({ desk }) => desk.usage.count),
    );
    tables.register(
      'leader_request_bytes',
      MOST_OPEN_BYTES,
      largest(({ desk }) => desk.usage.bytes),
    );
    tables.register(
      'leader_reads',
      MOST_OPEN,
      largest(({ readers }) => readers.waitingCount),
    );
    tables.register(
      'locks',
      MOST_LOCKS,
      largest(({ lockCount }) => lockCount),
    );
  }

  #stirred(bucket: BucketName): Assembly | undefined {
    const assembly = this.assemblies.get(bucket);
    if (assembly) assembly.isStirred = true;
    return assembly;
  }

  #each(act: (assembly: Assembly) => void): void {
    for (const bucket of this.assemblies.keys()) act(this.#stirred(bucket) as Assembly);
  }

  #shared(link: Link, { bucket }: { readonly bucket: BucketName }): Assembly | undefined {
    return link.refused.has(bucket) ? undefined : this.#stirred(bucket);
  }

  /** Where the other side has told a founding, it is ours. */
  #founded(link: Link, about: { readonly bucket: BucketName }): Assembly | undefined {
    const assembly = this.#shared(link, about);
    return assembly?.hall.company.saidOn(link)?.founding ? assembly : undefined;
  }

  #asked(
    turn: Turn,
    { bucket, request }: { readonly bucket: BucketName; readonly request: number },
  ): Assembly | undefined {
    const assembly = this.#stirred(bucket);
    if (!assembly)
      turn.reply(request, new RumeurError('UNSUPPORTED_BY_POLICY', `the bucket '${bucket}' has no leader`));
    return assembly;
  }

  end(turn: Turn): void {
    for (const assembly of this.assemblies.values()) assembly.settle(turn);
  }

  nextWakeAt(): number {
    let next = Infinity;
    for (const { dueAt } of this.assemblies.values()) next = Math.min(next, dueAt);
    return next;
  }
}
