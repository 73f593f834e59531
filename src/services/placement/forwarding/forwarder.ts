/** Forwards calls to holders, and serves the calls that other peers forward. It is loaded on first use. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import QuickLRU from 'quick-lru';
import type { Reply } from '../../../contract/operation.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import { FairShare } from '../../../model/base/fair-share.ts';
import type { BucketName, LinkId, PeerId } from '../../../model/base/ids.ts';
import { createNotServingError } from '../../../model/placement/not-serving-error.ts';
import { parseStoredName } from '../../../model/placement/stored-names.ts';
import { MAX_BUCKETS } from '../../../protocol/limits.ts';
import type { Engine } from '../../../runtime/engine.ts';
import type { Caller, Channel, RoutedCall } from '../../define-operation.ts';
import { findCopyError } from '../../kv/reads/find-copy-error.ts';
import { createUnavailableError, listHolders } from '../describe-bucket.ts';
import { CallQueue, type ForwardTarget, type TargetSource } from './call-queue.ts';
import { ChannelTable, createDisconnectedError } from './channel-table.ts';

/** The total size of the calls that wait for a holder or for its reply. One token may use half of it. */
const MAX_PENDING_BYTES = 32 * 2 ** 20;
/** Added to the size of each call, which limits their number too. */
const CALL_OVERHEAD_BYTES = 2 ** 11;
/** How many holders of one stored bucket this peer dials at once. */
const MAX_DIALLED_HOLDERS = 2;

export class Forwarder {
  readonly channels: ChannelTable;
  readonly #engine: Engine;
  /** The queues that have calls, by stored bucket and client connection. */
  readonly #queues = new Map<BucketName, Map<AbortSignal, CallQueue>>();
  /** The link in use for each stored bucket. All callers use it, so that they read their own writes. */
  readonly #routes = new QuickLRU<BucketName, { readonly link: LinkId; isRefused: boolean }>({
    maxSize: MAX_BUCKETS,
  });
  readonly #share = new FairShare(MAX_PENDING_BYTES);
  /** Represents the connection of the embedded library, which never ends. */
  readonly #embedded = new AbortController().signal;

  constructor(engine: Engine, base: Caller) {
    this.#engine = engine;
    this.channels = new ChannelTable(engine, base);
  }

  /** Whether a later call for this stored bucket could overtake one that was submitted. */
  hasCalls(stored: BucketName): boolean {
    return this.#queues.has(stored);
  }

  /** See `Router.openChannel`. */
  openOwnChannel(link: LinkId): Channel {
    return this.channels.open(this.#embedded, link);
  }

  /** See `Router.submit`. */
  submit<R extends Reply>(caller: Caller, stored: BucketName, call: RoutedCall<R>, order: number): Promise<R>;
  async submit(caller: Caller, stored: BucketName, call: RoutedCall, order: number): Promise<Reply> {
    const { callerId } = caller.auth;
    const payloadBytes = call.measure?.() ?? 0;
    const bytes = CALL_OVERHEAD_BYTES + payloadBytes;
    // Such a call would not fit even if no other call were waiting.
    if (bytes > MAX_PENDING_BYTES) {
      throw new RumeurError('TOO_LARGE', `a call of ${payloadBytes} bytes is too large to forward`, {
        hint: 'split it into smaller calls',
      });
    }
    if (!this.#share.hasRoom(callerId, bytes)) {
      throw new RumeurError('OVERLOADED', 'this peer has too many calls that wait for a holder', {
        hint: 'wait for some replies before sending more, or send the calls to a holder',
      });
    }
    const connection = caller.disconnectSignal?.() ?? this.#embedded;
    const queue = call.isUnordered
      ? this.#createQueue(stored, connection, () => undefined)
      : this.#getQueue(stored, connection);
    // A busy queue keeps its target until that target refuses a call.
    const runLocal: RoutedCall['runLocal'] = () => {
      const error = findCopyError(this.#engine, stored);
      if (error) throw error;
      return call.runLocal();
    };
    this.#share.charge(callerId, bytes);
    try {
      return await queue.add({ ...call, runLocal }, order);
    } finally {
      this.#share.charge(callerId, -bytes);
    }
  }

  #getQueue(stored: BucketName, connection: AbortSignal): CallQueue {
    const queues = this.#queues.getOrInsertComputed(stored, () => new Map<AbortSignal, CallQueue>());
    return queues.getOrInsertComputed(connection, () =>
      this.#createQueue(stored, connection, () => {
        queues.delete(connection);
        if (queues.size === 0) this.#queues.delete(stored);
      }),
    );
  }

  #createQueue(stored: BucketName, connection: AbortSignal, onIdle: () => void): CallQueue {
    const engine = this.#engine;
    const { name, shard = null } = parseStoredName(stored);
    // A copy that has just stopped serving may still refuse earlier calls. They must enter the queue first.
    const isLeaving = engine.placement.getCopyState(stored) === 'leaving';
    const ready = isLeaving ? this.#waitForEarlierCalls() : undefined;
    const source: TargetSource = {
      find: () => this.#findTarget(stored, connection),
      onRefusal: () => {
        const route = this.#routes.get(stored);
        if (route) route.isRefused = true;
      },
      createUnavailableError: () =>
        createUnavailableError(name, shard, listHolders(engine, stored), engine.inspector.isOffline),
      onIdle,
    };
    return new CallQueue(source, ready);
  }

  async #waitForEarlierCalls(): Promise<void> {
    await Promise.allSettled([this.#engine.whenApplied()]);
    await nextTurn();
  }

  #findTarget(stored: BucketName, connection: AbortSignal): ForwardTarget | undefined {
    const { placement, inspector, closedError } = this.#engine;
    if (closedError) throw closedError;
    if (connection.aborted) throw createDisconnectedError();
    if (placement.getCopyState(stored) === 'serving') return 'local';
    if (placement.catalog.isDeleted(parseStoredName(stored))) {
      throw createNotServingError(placement.catalog, stored);
    }
    if (this.#engine.failure) return undefined;
    const route = this.#routes.get(stored);
    const isRouteOpen = route !== undefined && !route.isRefused;
    if (isRouteOpen && inspector.relayLinks.isServing(route.link, stored)) {
      return this.channels.open(connection, route.link);
    }
    // After a refusal, try the next holder in round-robin order.
    const links = inspector.relayLinks.listServing(stored);
    const nextIndex = route ? links.indexOf(route.link) + 1 : 0;
    const link = links[nextIndex] ?? links[0];
    const hasAlternative = link !== undefined && link !== route?.link;
    if (!hasAlternative) this.#dialHolders(stored);
    if (link === undefined) return undefined;
    this.#routes.set(stored, { link, isRefused: false });
    return this.channels.open(connection, link);
  }

  #dialHolders(stored: BucketName): void {
    const { placement, inspector } = this.#engine;
    const serving = placement.listCopies(stored).filter(({ state }) => state === 'serving');
    const responsive: PeerId[] = [];
    const suspected: PeerId[] = [];
    for (const { peer, isDown } of serving) {
      if (isDown || inspector.isSuspected(peer)) suspected.push(peer);
      else responsive.push(peer);
    }
    const peers = [...responsive, ...suspected].slice(0, MAX_DIALLED_HOLDERS);
    if (peers.length > 0) this.#engine.enqueue({ kind: 'reach', peers });
  }
}
