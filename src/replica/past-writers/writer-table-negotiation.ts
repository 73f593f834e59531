/*
 * Lets the two ends of a new link agree on a table of past writers without sending that table.
 *
 * The table is a bucket's version vector at the time of the `hello`, minus the rows of recently active
 * writers. Each peer sends the list of writers that it considers recently active, and both peers remove those
 * rows. They then compare hashes of the remaining rows. If the hashes differ, they try again with four times
 * as many writers.
 *
 * The agreed table becomes the first base for the link's vector patches (`protocol/vector-patches.ts`). If
 * the peers cannot agree, the first vector is sent in full.
 */
import { equalBytes } from '../../model/base/bytes.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import type { Hello, PastWritersMessage } from '../../protocol/messages.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { MessageHandlers, EventListeners, Component } from '../core/component.ts';
import type { Turn } from '../core/turn.ts';

/**
 * For each negotiation round, the number of recently active writers that each peer excludes from the table of
 * past writers.
 */
const EXCLUDED_PER_ROUND = [8, 32, 128, 512, 2048];

interface Negotiation {
  /** The number of rounds started. */
  rounds: number;
  expects: 'writers' | 'hash';
}

export class WriterTableNegotiation implements Component {
  readonly name = 'past-writers';
  readonly #core: ReplicaCore;
  /**
   * The negotiations in progress. Each is keyed by the writer table being negotiated, an object that the link
   * owns.
   */
  readonly #negotiations = new WeakMap<VersionVector, Negotiation>();
  readonly handlers: MessageHandlers = {
    pastWriters: (turn, link, message) => this.#receive(turn, link, message),
  };
  readonly on: EventListeners = {
    linked: (turn, { link, hello }) => this.#startNegotiations(turn, link, hello),
  };

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  #startNegotiations(turn: Turn, link: Link, { buckets, large = [] }: Hello): void {
    for (const [name, table] of link.patches.pending) {
      // The peers negotiate only if the vector is large at both ends.
      const remote = large.includes(name) ? buckets.find(({ bucket }) => bucket === name) : undefined;
      if (remote) this.#compare(turn, link, name, table, remote.vectorHash);
      else finish(turn, link, name, undefined);
    }
  }

  #receive(turn: Turn, link: Link, { bucket, hash, except }: PastWritersMessage): void {
    const table = link.patches.pending.get(bucket);
    const negotiation = table && this.#negotiations.get(table);
    const received = hash ? 'hash' : 'writers';
    if (!table || negotiation?.expects !== received) {
      throw new MalformedMessage('pastWriters message out of order');
    }
    if (hash) {
      this.#compare(turn, link, bucket, table, hash);
      return;
    }
    exclude(table, except);
    negotiation.expects = 'hash';
    turn.send(link, { type: 'pastWriters', bucket, hash: table.hash(), except: [] });
  }

  /**
   * Compares the hash of the local writer table with the remote peer's hash, and then either finishes the
   * negotiation or starts another round. Both peers compare the same two hashes, so they always make the same
   * decision.
   */
  #compare(turn: Turn, link: Link, bucket: BucketName, table: VersionVector, hash: Uint8Array): void {
    if (equalBytes(table.hash(), hash)) {
      finish(turn, link, bucket, table);
      return;
    }
    const negotiation = getOrCreate(this.#negotiations, table, (): Negotiation => ({
      rounds: 0,
      expects: 'hash',
    }));
    const count = EXCLUDED_PER_ROUND[negotiation.rounds];
    // The last round has failed, so the link starts without a common table.
    if (count === undefined) {
      finish(turn, link, bucket, undefined);
      return;
    }
    negotiation.rounds++;
    const recent = this.#core.buckets.get(bucket)?.recentWriters.newest(count) ?? [];
    const except = recent.filter((writerId) => table.get(writerId).length > 0);
    exclude(table, except);
    negotiation.expects = 'writers';
    turn.send(link, { type: 'pastWriters', bucket, hash: null, except });
  }
}

function exclude(table: VersionVector, writers: readonly WriterId[]): void {
  for (const writerId of writers) table.removeAll(writerId, table.get(writerId));
}

function finish(turn: Turn, link: Link, bucket: BucketName, table: VersionVector | undefined): void {
  const { pending, sent, received } = link.patches;
  pending.delete(bucket);
  // If the send queue filled up during the negotiation, a full version vector may have been sent already.
  // Keep that vector as the base for later patches.
  for (const bases of [sent, received]) {
    if (table && !bases.has(bucket)) bases.set(bucket, table);
  }
  turn.releaseQueue(link);
}
