import type { PeerId, WriterId } from '../../model/base/ids.ts';
import { MAX_BUCKETS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { IdleWriter, WriterTransfer } from '../../protocol/messages.ts';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../core/component.ts';
import { describeOwnWriter, switchWriterId } from '../core/own-writer-id.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { Borrower } from './borrower.ts';
import { Lenders } from './lenders.ts';
import { WriteGate } from './write-gate.ts';
import { WriterPool } from './writer-pool.ts';

/** An offer counts only up to this number, so that a large pool changes without messages. */
const FULL_OFFER = 32;
/** A member takes an id from a neighbour that has this many more. With 1, the id would move back and forth. */
const BALANCING_GAP = 2;

/**
 * Passes the writer ids of peers that have left to new peers. See "Reuse" in docs/internals/membership.md.
 *
 * Versions stay unique because an id is in at most one place: at its writer, in one pool, or in one message.
 * A peer gives an id up before it sends it, and never sends it again. Every failure therefore loses the id,
 * which costs one more row in the version vectors.
 */
export class WriterReuse implements Component {
  readonly name = 'writer-reuse';
  readonly pool: WriterPool;
  readonly gate: WriteGate;
  readonly #core: ReplicaCore;
  readonly #isSuspect: (peer: PeerId) => boolean;
  readonly #lenders: Lenders;
  readonly #borrower: Borrower;
  readonly #sentOffers = new WeakMap<Link, number | null>();
  /** The version of the pool when the offers were last sent and compared. `undefined` if that is due. */
  #reviewedVersion: number | undefined;
  #lastReceived: IdleWriter | undefined;
  #isStopping = false;

  readonly handlers: MessageHandlers = {
    hello: () => this.#reviewOffers(),
    writerOffer: (_turn, link, { count }) => {
      this.#lenders.onOffer(link, count);
      this.#reviewOffers();
    },
    writerRequest: (turn, link) => this.#lend(turn, link),
    writerTransfer: (turn, link, message) => this.#receive(turn, link, message),
  };

  readonly inputs: InputHandlers = {
    retire: () => this.#stopLending(),
    stopLending: () => this.#stopLending(),
    releaseWriterIds: (turn, { request, includesOwn }) => {
      this.#release(turn, includesOwn);
      turn.reply(request, { kind: 'released' });
    },
  };

  readonly on: EventListeners = {
    linked: () => this.#borrower.onLinked(),
    unlinked: (_turn, { link }) => {
      this.#lenders.endRequest(link);
      this.#reviewOffers();
    },
    writerIdNeeded: (turn) => this.#borrower.beforeWrite(turn.now),
    writerIdAbandoned: (turn, { writer }) => {
      // A member does not pool the id. It has announced it, so other peers attribute its writes to that member.
      if (!this.#core.options.durable && isTransferable(writer)) this.pool.add(turn, writer);
    },
  };

  constructor(core: ReplicaCore, isSuspect: (peer: PeerId) => boolean) {
    this.#core = core;
    this.#isSuspect = isSuspect;
    this.pool = new WriterPool(core);
    this.#lenders = new Lenders(core);
    this.#borrower = new Borrower(core, this.pool, this.#lenders);
    this.gate = new WriteGate(core, this.#borrower);
  }

  get #isLender(): boolean {
    return !this.#isStopping && !this.#core.options.temporary;
  }

  #reviewOffers(): void {
    this.#reviewedVersion = undefined;
  }

  #stopLending(): void {
    this.#isStopping = true;
    this.#reviewOffers();
  }

  #lend(turn: Turn, link: Link): void {
    const writer = this.pool.take() ?? null;
    // The new offer goes first, so that the neighbour does not act on the old one again.
    this.#sendOffer(turn, link);
    turn.send(link, { type: 'writerTransfer', isReply: true, writer });
  }

  #receive(turn: Turn, link: Link, { isReply, writer }: WriterTransfer): void {
    const wasRequested = isReply && this.#lenders.endRequest(link);
    this.#reviewOffers();
    if (!writer) return;
    if (wasRequested) {
      this.#lastReceived = writer;
      this.#borrower.receive(turn, writer, link);
    } else {
      this.pool.add(turn, writer);
    }
  }

  /** Hands ids to one neighbour. Without a neighbour, no peer uses them again. */
  #release(turn: Turn, includesOwn: boolean): void {
    const core = this.#core;
    this.#stopLending();
    this.#borrower.stop();
    const recipient = this.#lenders.findRecipient(this.#isSuspect);
    const pooled = this.pool.takeAll();
    const own = describeOwnWriter(core);
    // An earlier call may have released the id.
    const releasesOwn = includesOwn && !core.hasReleasedWriterId && own.lastSeqs.length > 0;
    if (includesOwn) core.hasReleasedWriterId = true;
    if (!recipient) return;
    for (const writer of pooled) turn.send(recipient, { type: 'writerTransfer', isReply: false, writer });
    if (!releasesOwn || !isTransferable(own)) return;
    // This needs no flush: a store that is not closed cleanly takes a new id anyway.
    switchWriterId(core, core.random.id() as WriterId);
    turn.send(recipient, { type: 'writerTransfer', isReply: false, writer: own });
  }

  end(turn: Turn): void {
    this.pool.recheck(turn);
    this.#borrower.advance(turn);
    if (this.#reviewedVersion === this.pool.version) return;
    this.#reviewedVersion = this.pool.version;
    if (this.#core.options.temporary) return;
    for (const link of this.#core.links.values()) this.#sendOffer(turn, link);
    this.#balance(turn);
  }

  #sendOffer(turn: Turn, link: Link): void {
    if (!link.hello) return;
    // A temporary peer needs only one id.
    const limit = link.hello.temporary ? 1 : FULL_OFFER;
    const count = this.#isLender ? Math.min(this.pool.readyCount, limit) : null;
    if (this.#sentOffers.get(link) === count) return;
    this.#sentOffers.set(link, count);
    turn.send(link, { type: 'writerOffer', count });
  }

  /** Without this, ids would collect where peers stop, and be missing where peers start. */
  #balance(turn: Turn): void {
    if (!this.#isLender || !this.#core.options.durable) return;
    // A member that lacks the writes of the ids would take all of them, and lend none.
    if (this.#lastReceived && this.pool.isWaiting(this.#lastReceived)) return;
    this.#lenders.request(turn, this.pool.readyCount + BALANCING_GAP);
  }

  get isBusy(): boolean {
    return this.#core.awaitsWriterId || this.pool.isBusy || this.gate.isBusy;
  }

  nextWakeAt(now: number): number {
    return Math.min(this.#borrower.nextWakeAt(now), this.gate.nextWakeAt(now));
  }
}

/** Whether the id fits in a message. */
const isTransferable = ({ lastSeqs }: IdleWriter): boolean => lastSeqs.length <= MAX_BUCKETS;
