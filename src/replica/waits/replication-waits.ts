/**
 * Answers the question "does a version vector cover a target?" with two primitives. See "Up to date" in
 * docs/internals/architecture.md.
 *
 * 1. `VectorFetcher` fetches the vectors of other peers.
 * 2. `LocalWaits` and `AckTracker` wait until a target is covered, here or at other peers.
 *
 * `Quorum` and `Visibility` are policies on an `AckTracker`. They are in the replica because they need its links
 * and members at each ack. All other policies are services, which send the inputs `fetchVectors` and `awaitCovered`.
 */
import type { PeerId } from '../../model/base/ids.js';
import type { AckResponse } from '../../protocol/messages.js';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../core/component.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import type { Flood } from '../sync/flood.js';
import { AckResponder } from './ack-responder.js';
import { LocalWaits } from './local-waits.js';
import { Quorum } from './quorum.js';
import { VectorFetcher } from './vector-fetcher.js';
import { Visibility } from './visibility.js';

export class ReplicationWaits implements Component {
  readonly name = 'waits';
  readonly visibility: Visibility;
  readonly responder: AckResponder;
  readonly #fetcher: VectorFetcher;
  readonly #localWaits: LocalWaits;
  readonly #quorum: Quorum;

  readonly handlers: MessageHandlers = {
    vectorQuery: (turn, _link, query) => this.#fetcher.onQuery(turn, query),
    vectorReport: (turn, _link, report) => this.#fetcher.onReport(turn, report),
    ackRequest: (turn, link, request) => this.responder.onRequest(turn, request, link),
    ackResponse: (turn, _link, response) => this.#onAck(turn, response),
  };

  readonly inputs: InputHandlers = {
    fetchVectors: (turn, input) => this.#fetcher.add(turn, input),
    awaitCovered: (turn, input) => this.#localWaits.add(turn, input),
    confirm: (turn, input) => this.#quorum.add(turn, input),
    awaitVisible: (turn, input) => this.visibility.add(turn, input),
    flushed: (turn, { mark }) => this.responder.onFlushed(turn, mark),
  };

  readonly on: EventListeners = {
    linked: () => this.#onLinksChanged(),
    unlinked: () => this.#onLinksChanged(),
    resumed: () => this.#onLinksChanged(),
    unshared: () => this.#onLinksChanged(),
    shared: () => {
      this.#onLinksChanged();
      this.#quorum.onShared();
    },
    bucketClosed: (turn, { bucket }) => {
      this.responder.stopFlushedAcks(bucket.name);
      this.#quorum.onBucketClosed(turn, bucket.name);
    },
    copyChanged: (_turn, { bucket }) => {
      if (bucket.copy === 'leaving') this.responder.stopFlushedAcks(bucket.name);
    },
  };

  constructor(core: ReplicaCore, flood: Flood, isSuspect: (peer: PeerId) => boolean) {
    this.#fetcher = new VectorFetcher(core, flood, isSuspect);
    this.#localWaits = new LocalWaits(core);
    this.responder = new AckResponder(core, (turn, response) => {
      // The disk of this peer counts towards its own quorums.
      if (response.to === core.self.session) this.#onAck(turn, response);
      else flood.respond(turn, response);
    });
    this.#quorum = new Quorum(core, flood, this.responder);
    this.visibility = new Visibility(core, flood);
  }

  #onLinksChanged(): void {
    this.responder.onLinksChanged();
    this.visibility.onLinksChanged();
  }

  /** Passes an ack to the policy that has requested it. */
  #onAck(turn: Turn, response: AckResponse): void {
    const policy = response.level === 'flushed' ? this.#quorum : this.visibility;
    policy.onResponse(turn, response);
  }

  wake(turn: Turn): void {
    this.#quorum.wake(turn);
    this.visibility.wake(turn);
  }

  /** It follows `wake` in the same turn, so these parts need no `wake` of their own. */
  end(turn: Turn): void {
    this.#fetcher.end(turn);
    this.#localWaits.end(turn);
    this.responder.end(turn);
  }

  get isBusy(): boolean {
    return true;
  }

  nextWakeAt(now: number): number {
    return Math.min(
      this.#fetcher.nextAt,
      this.#localWaits.nextAt,
      this.responder.nextAt,
      this.#quorum.nextWakeAt(now),
      this.visibility.nextWakeAt(now),
    );
  }
}
