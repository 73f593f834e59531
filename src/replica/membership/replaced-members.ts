import type { PeerId } from '../../model/base/ids.ts';
import type { Stamp } from '../../model/timestamp.ts';
import { isSuccessor } from '../../protocol/member-records.ts';
import type { Hello } from '../../protocol/messages.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { MemberTable } from './member-table.ts';
import type { MembershipSync } from './membership-sync.ts';

/**
 * Evicts a member when a neighbour with another id has taken over its name and address, as a peer does after
 * it has lost its data directory.
 *
 * The member is first reported as down. If it is alive anywhere in the cluster, it refutes the report with a
 * new announcement. Otherwise it is evicted after `pingTimeoutMs`. Like an eviction for inactivity, this one
 * ends when the member announces itself again.
 */
export class ReplacedMembers {
  /** The time of the next check. */
  dueAt = Infinity;
  readonly #core: ReplicaCore;
  readonly #members: MemberTable;
  readonly #sync: MembershipSync;
  /** The members that the last check reported as down, each with its announcement number at that time. */
  #reported = new Map<PeerId, Stamp>();

  constructor(core: ReplicaCore, members: MemberTable, sync: MembershipSync) {
    this.#core = core;
    this.#members = members;
    this.#sync = sync;
  }

  onLinked({ now }: Turn, hello: Hello): void {
    // A check is already scheduled. An earlier one would leave a member less time to refute its report.
    if (this.dueAt !== Infinity) return;
    const replacesMember = this.#members.listActive().some((member) => isSuccessor(member, hello));
    if (replacesMember) this.dueAt = now;
  }

  /** Returns the `hello` of each neighbour whose name and address identify it. */
  #listCredibleHellos(): Hello[] {
    const advertising = activeLinks(this.#core).filter(({ advertisedUrl }) => advertisedUrl !== null);
    return advertising.flatMap(({ hello }) => hello ?? []);
  }

  wake(turn: Turn): void {
    if (turn.now < this.dueAt) return;
    const members = this.#members;
    const hellos = this.#listCredibleHellos();
    const replaced = members
      .listActive()
      .filter((member) => hellos.some((hello) => isSuccessor(member, hello)));
    const previouslyReported = this.#reported;
    this.#reported = new Map();
    this.dueAt = replaced.length > 0 ? turn.now + this.#core.options.pingTimeoutMs : Infinity;
    for (const record of replaced) {
      if (members.isSelfOrLinked(record.peer)) continue;
      const isUnrefuted = previouslyReported.get(record.peer) === record.number;
      if (isUnrefuted) {
        members.evict(turn, record);
        const evictedRecord = members.get(record.peer) ?? record;
        this.#sync.publishVersion(turn, evictedRecord);
      } else {
        this.#reported.set(record.peer, record.number);
        members.markDown(turn, record.peer);
      }
    }
  }
}
