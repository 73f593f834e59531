import { addRecordsFromMember } from '../../model/security/record-intake.js';
import { limitBatch, type SignedRecord } from '../../model/security/signed-record.js';
import { listProposals } from '../../model/security/sweep-trust-store.js';
import type { TrustStore } from '../../model/security/trust-store.js';
import { getAccess } from '../../protocol/authenticated-peer-identity.js';
import { MalformedMessage } from '../../protocol/codec/fields.js';
import { MAX_SENT_TRUST_RECORDS } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link-state.js';
import type { Component, EventListeners, MessageHandlers } from '../core/component.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import { EvictionWatcher } from './eviction-watcher.js';

/** A link gets one message per interval. */
const INTERVAL_MS = 20;
/**
 * How often the outboxes forget the discarded records. A peer relays a redundant record before it discards it.
 * If it forgot the record at once, it would relay it again at each return, and the record would loop.
 */
const FORGET_INTERVAL_MS = 60_000;

interface Outbox {
  /** The version of the trust store when the outbox was filled. */
  readonly version: number;
  /** The ids of the records that the link has received. */
  readonly sent: Set<string>;
  readonly unsent: SignedRecord[];
}

/**
 * Exchanges trust records on the links that have a peer with the role `member` at either end. Such links do
 * not share the trust bucket, because a `member` could fill it. It could also hide an eviction, by
 * claiming the version of that record without sending it.
 */
export class TrustExchange implements Component {
  readonly name = 'trust-exchange';
  readonly #core: ReplicaCore;
  readonly #trustStore: TrustStore;
  readonly #outboxes = new Map<Link, Outbox>();
  readonly #evictions = new EvictionWatcher();
  #sendAt = Infinity;
  #forgetAt = 0;

  readonly handlers: MessageHandlers = {
    trust: (_turn, { identity }, { records }) => {
      const store = this.#trustStore;
      const role = identity && getAccess(store.state, identity)?.role;
      if (!role) return;
      if (role === 'admin') {
        for (const json of records) store.add(json);
        return;
      }
      const areValid = addRecordsFromMember(store, records);
      if (!areValid) throw new MalformedMessage('a trust record has an invalid signature');
    },
  };

  readonly on: EventListeners = {
    linked: (turn, { link }) => this.#send(turn, [link]),
    unlinked: (_turn, { link }) => this.#outboxes.delete(link),
    trustChanged: (turn) => this.#send(turn, this.#core.links.values()),
  };

  constructor(core: ReplicaCore, trustStore: TrustStore) {
    this.#core = core;
    this.#trustStore = trustStore;
  }

  #send(turn: Turn, links: Iterable<Link>): void {
    const { state } = this.#trustStore;
    const hasNewEviction = this.#evictions.hasNew(state);
    if (hasNewEviction) this.#markCatalogUnsent();
    if (hasNewEviction || turn.now >= this.#forgetAt) this.#forgetDiscarded(turn);
    for (const link of links) {
      const { identity, hello, closing } = link;
      if (!identity || !hello || closing) continue;
      const hasRestrictedEnd = state.isRestricted || state.getRole(identity.key) === 'member';
      // A peer that has handed in its writer id no longer writes to the trust bucket.
      const needsExchange = hasRestrictedEnd || (this.#core.hasReleasedWriterId && this.#core.isRetiring);
      // An exchange that has started continues even if a role changes.
      const hasStarted = this.#outboxes.has(link);
      if (!needsExchange && !hasStarted && !this.#needsOldRecords(identity.key)) {
        this.#sendUnwritten(turn, link);
        continue;
      }
      const outbox = this.#fillOutbox(link);
      const records = takeBatch(outbox);
      if (records.length > 0) turn.send(link, { type: 'trust', records });
      if (outbox.unsent.length > 0) this.#sendAt = Math.min(this.#sendAt, turn.now + INTERVAL_MS);
    }
  }

  /** A peer that waits for a writer id cannot write to the trust bucket, and may stop before the wait ends. */
  #sendUnwritten(turn: Turn, link: Link): void {
    const { awaitsWriterId, options } = this.#core;
    // The records that a temporary peer signs stay local.
    if (!awaitsWriterId || options.temporary) return;
    const { records, self } = this.#trustStore;
    const newestFirst = records.filter(({ by }) => by === self).reverse();
    const batch = limitBatch(newestFirst, MAX_SENT_TRUST_RECORDS);
    if (batch.length > 0) turn.send(link, { type: 'trust', records: batch.map(({ json }) => json) });
  }

  #forgetDiscarded({ now }: Turn): void {
    this.#forgetAt = now + FORGET_INTERVAL_MS;
    for (const { sent } of this.#outboxes.values()) {
      for (const id of sent) {
        if (!this.#trustStore.has(id)) sent.delete(id);
      }
    }
  }

  #markCatalogUnsent(): void {
    for (const { sent } of this.#outboxes.values()) {
      for (const { id } of this.#trustStore.state.catalogRecords) sent.delete(id);
    }
  }

  /**
   * Whether a new peer needs records that the bucket may lack. The peers that have adopted a newer checkpoint
   * delete them there, but this peer has not offered that checkpoint, so the new peer must check it.
   */
  #needsOldRecords(key: string): boolean {
    const { state } = this.#trustStore;
    if (this.#core.options.temporary || listProposals(state).length === 0) return false;
    return state.isMember(key) && state.presences.get(key)?.statement.at === undefined;
  }

  #fillOutbox(link: Link): Outbox {
    const store = this.#trustStore;
    const previous = this.#outboxes.get(link);
    if (previous?.version === store.version) return previous;
    const sent = previous?.sent ?? new Set<string>();
    const unsent = store.state.listInOrder().filter(({ id }) => !sent.has(id));
    // The receiver needs the evictions first, to know which catalog records it may discard.
    unsent.sort((a, b) => Number(isCatalogRecord(a)) - Number(isCatalogRecord(b)));
    const outbox = { version: store.version, sent, unsent };
    this.#outboxes.set(link, outbox);
    return outbox;
  }

  wake(turn: Turn): void {
    if (turn.now < this.#sendAt) return;
    this.#sendAt = Infinity;
    this.#send(turn, [...this.#outboxes.keys()]);
  }

  nextWakeAt(): number {
    return this.#sendAt;
  }
}

const isCatalogRecord = ({ statement }: SignedRecord): boolean => statement.kind === 'catalog';

/** Removes the records of one message from the outbox. */
function takeBatch({ sent, unsent }: Outbox): string[] {
  const batch = limitBatch(unsent, MAX_SENT_TRUST_RECORDS);
  unsent.splice(0, batch.length);
  for (const { id } of batch) sent.add(id);
  return batch.map(({ json }) => json);
}
