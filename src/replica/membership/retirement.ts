import { isEvicted, type MemberRecord } from '../../protocol/member-records.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { createEmptyRecord, type MemberTable } from './member-table.ts';
import type { MembershipSync } from './membership-sync.ts';

/** Lets a peer end its own membership. See "Decommissioning" in docs/internals/membership.md. */
export class Retirement {
  readonly #core: ReplicaCore;
  readonly #members: MemberTable;
  readonly #sync: MembershipSync;
  /** The `evictSelf` request that waits for a neighbour's refusal. */
  #request: number | undefined;

  constructor(core: ReplicaCore, members: MemberTable, sync: MembershipSync) {
    this.#core = core;
    this.#members = members;
    this.#sync = sync;
  }

  /** Stops counting for quorums and tombstone collection, but keeps replicating. */
  retire(turn: Turn): void {
    const members = this.#members;
    this.#core.isRetiring = true;
    if (members.own && !isEvicted(members.own)) members.evict(turn, members.own);
    // `evict` replaces the record, so `members.own` is read again.
    if (members.own) this.#sync.publish(turn, members.own);
  }

  /**
   * Bans this peer in the whole cluster.
   * @param evictsKey Whether the caller also evicts this peer's key. The links must then stay open to carry
   *   that eviction, so the ban is left to the neighbours (see `onTrustChanged`).
   */
  evictSelf(turn: Turn, request: number, evictsKey = false): void {
    const { self, options } = this.#core;
    this.#request = request;
    if (!evictsKey) this.#ban(turn, { ...options, peer: self.peer });
  }

  /** Bans each neighbour that has evicted its own key, and evicts the peers of all evicted keys. */
  onTrustChanged(turn: Turn): void {
    const trust = this.#core.options.trustStore?.state;
    if (!trust) return;
    const selfEvictions = trust.all('evict').filter(({ by, statement }) => by === statement.subject);
    const retiredKeys = new Set(selfEvictions.map(({ by }) => by));
    for (const { hello, identity } of this.#core.links.values()) {
      if (!hello || !identity) continue;
      if (retiredKeys.has(identity.key) && !this.#members.isBanned(hello.peer)) this.#ban(turn, hello);
    }
    for (const record of this.#members.listActive()) {
      if (record.peer === this.#core.self.peer) continue;
      const key = trust.findKey(record.peer);
      if (key !== undefined && trust.isEvicted(key)) this.#members.evict(turn, record);
    }
  }

  #ban(turn: Turn, target: Pick<MemberRecord, 'peer' | 'name' | 'url'>): void {
    const record = this.#members.get(target.peer) ?? createEmptyRecord(target);
    const banned = this.#members.setBanStamp(turn, record, 'bannedAt');
    this.#sync.publish(turn, banned);
  }

  /** A neighbour that refuses this peer has applied its eviction. */
  onUnlinked(turn: Turn, { goodbye }: Link): void {
    if (this.#request === undefined || goodbye !== 'EVICTED') return;
    turn.reply(this.#request, { kind: 'done' });
    this.#request = undefined;
  }
}
