import { addRecordsFromMember } from '../../model/security/record-intake.js';
import type { TrustStore } from '../../model/security/trust-store.js';
import { getAccess } from '../../protocol/authenticated-peer-identity.js';
import { MalformedMessage } from '../../protocol/codec/fields.js';
import { MAX_SENT_TRUST_RECORDS } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link-state.js';
import type { Component, EventListeners, MessageHandlers } from '../core/component.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';

/** A link gets one message of about this size per interval. */
const MESSAGE_LENGTH = 2 ** 17;
const INTERVAL_MS = 20;

/**
 * Exchanges trust records on the links that have a peer with the role `member` at either end. Such links do
 * not share the trust bucket, because a `member` could fill it. It could also hide an eviction, by
 * claiming the version of that record without sending it.
 */
export class TrustExchange implements Component {
  readonly name = 'trust-exchange';
  readonly #core: ReplicaCore;
  readonly #trustStore: TrustStore;
  /** The records in the order in which they are sent, and their ids. */
  readonly #outbox: string[] = [];
  readonly #queued = new Set<string>();
  /** The number of records that each link has received. */
  readonly #sent = new Map<Link, number>();
  /** The size of the trust store when the outbox was last filled. */
  #queuedAtCount = 0;
  #sendAt = Infinity;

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
    unlinked: (_turn, { link }) => this.#sent.delete(link),
    trustChanged: (turn) => this.#send(turn, this.#core.links.values()),
  };

  constructor(core: ReplicaCore, trustStore: TrustStore) {
    this.#core = core;
    this.#trustStore = trustStore;
  }

  #send(turn: Turn, links: Iterable<Link>): void {
    const { state } = this.#trustStore;
    for (const link of links) {
      const { identity, hello, closing } = link;
      if (!identity || !hello || closing) continue;
      const hasRestrictedEnd = state.isRestricted || state.getRole(identity.key) === 'member';
      // An exchange that has started continues even if a role changes.
      if (!hasRestrictedEnd && !this.#sent.has(link)) continue;
      this.#fillOutbox();
      const from = this.#sent.get(link) ?? 0;
      const records = this.#listBatch(from);
      if (records.length > 0) turn.send(link, { type: 'trust', records });
      this.#sent.set(link, from + records.length);
      if (from + records.length < this.#outbox.length) {
        this.#sendAt = Math.min(this.#sendAt, turn.now + INTERVAL_MS);
      }
    }
  }

  /** Returns the records of one message, starting at an index of the outbox. */
  #listBatch(from: number): string[] {
    const records: string[] = [];
    let length = 0;
    for (const json of this.#outbox.slice(from, from + MAX_SENT_TRUST_RECORDS)) {
      if (length >= MESSAGE_LENGTH) break;
      records.push(json);
      length += json.length;
    }
    return records;
  }

  #fillOutbox(): void {
    const { records, state } = this.#trustStore;
    if (this.#queuedAtCount === records.length) return;
    this.#queuedAtCount = records.length;
    for (const { id, json } of state.listInOrder()) {
      if (!this.#queued.has(id)) this.#outbox.push(json);
      this.#queued.add(id);
    }
  }

  wake(turn: Turn): void {
    if (turn.now < this.#sendAt) return;
    this.#sendAt = Infinity;
    this.#send(turn, [...this.#sent.keys()]);
  }

  nextWakeAt(): number {
    return this.#sendAt;
  }
}
