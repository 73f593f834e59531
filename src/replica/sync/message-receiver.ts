import { incrementCount } from '../../model/base/collections.js';
import { toRumeurError } from '../../model/base/errors.js';
import type { LinkId } from '../../model/base/ids.js';
import { decodeMessage } from '../../protocol/codec.js';
import { FRAME_KIND } from '../../protocol/frame/layout.js';
import { ACK_EVERY_BYTES } from '../../protocol/limits.js';
import { applyAck, type Link } from '../../protocol/link-state.js';
import { MalformedMessage } from '../../protocol/codec/fields.js';
import type { PeerMessage } from '../../protocol/messages.js';
import { expandResponse, isPatchable } from '../../protocol/vector-patches.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { ComponentHost } from '../core/component.js';
import type { ReceivedMessage, ChangeSource } from '../core/inputs-and-effects.js';
import type { Turn } from '../core/turn.js';

/** A smaller message takes too little time to be worth decoding ahead of its turn. */
const LARGE_MESSAGE_BYTES = 32 * 2 ** 10;

/**
 * A peer acknowledges a steady stream at this interval, because the sender's pings and heartbeats may wait
 * behind it. A stream counts from half the rate of the slowest supported link.
 */
const PROGRESS_ACK = { intervalMs: 250, minBytesPerMs: 4 };

/** Maps each message type that carries writes to the delivery mechanism reported for those writes. */
const DELIVERY_PATHS: Partial<Record<PeerMessage['type'], ChangeSource['via']>> = {
  push: 'push',
  append: 'push',
  // A heartbeat may commit the writes of an earlier append.
  heartbeats: 'push',
  chunk: 'delta',
  answer: 'repair',
};

/** Decodes incoming messages, dispatches them to the components, and reports malformed ones. */
export class MessageReceiver {
  readonly #core: ReplicaCore;
  readonly #components: ComponentHost;
  readonly #decoded = new WeakMap<
    Uint8Array,
    { readonly message: PeerMessage } | { readonly error: unknown }
  >();

  constructor(core: ReplicaCore, components: ComponentHost) {
    this.#core = core;
    this.#components = components;
  }

  receive(turn: Turn, { link: id, bytes }: ReceivedMessage): void {
    const link = this.#core.links.get(id);
    if (!link || link.closing) return;
    link.heardAt = this.#core.pauses.toAwakeTime(turn.now);
    this.#core.counters.bytesReceived += bytes.length;
    try {
      this.#dispatch(turn, link, this.#read(link, bytes), bytes.length);
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error;
      turn.emit({ kind: 'malformed', link, reason: error.message });
    } finally {
      turn.source = undefined;
    }
  }

  /** Counts a part of a message as a sign of life, and reports it to the sender. */
  recordProgress(turn: Turn, id: LinkId): void {
    const link = this.#core.links.get(id);
    // A stranger must not hold a link by sending its `hello` slowly.
    if (!link?.hello || link.closing) return;
    link.heardAt = this.#core.pauses.toAwakeTime(turn.now);
    link.receivingAt = turn.now;
    sendAck(turn, link);
  }

  /** Decodes a large message for a later `receive`. Returns whether it has done so in this call. */
  decodeAhead({ link: id, bytes }: ReceivedMessage): boolean {
    if (bytes.length < LARGE_MESSAGE_BYTES || this.#decoded.has(bytes)) return false;
    // Decoding a push is cheap, because only its turn validates the writes.
    if (bytes[0] === FRAME_KIND) return false;
    const link = this.#core.links.get(id);
    if (!link || link.closing) return false;
    try {
      this.#decoded.set(bytes, { message: this.#decode(bytes) });
    } catch (error) {
      this.#decoded.set(bytes, { error });
    }
    return true;
  }

  /**
   * Reading changes only the state of the link. Closing the link therefore repairs any failure, and bytes
   * that the decoder does not expect cannot stop the replica.
   * @throws MalformedMessage
   */
  #read(link: Link, bytes: Uint8Array): PeerMessage {
    try {
      return this.#expand(link, this.#decode(bytes));
    } catch (error) {
      if (error instanceof MalformedMessage) throw error;
      throw new MalformedMessage(`decoding failed: ${toRumeurError(error).message}`);
    }
  }

  #decode(bytes: Uint8Array): PeerMessage {
    const decoded = this.#decoded.get(bytes);
    if (!decoded) return decodeMessage(bytes, this.#core.options.open);
    this.#decoded.delete(bytes);
    if ('error' in decoded) throw decoded.error;
    return decoded.message;
  }

  #expand(link: Link, decoded: PeerMessage): PeerMessage {
    const message = link.vectorParts.join(decoded);
    const { received } = link.patches;
    if (message.type === 'chunk' || message.type === 'differ') return expandResponse(message, received);
    if (!isPatchable(message)) return message;
    // The remote peer may send patches for a closed bucket until it acknowledges the close.
    return link.patches.expand(message, (bucket) => link.announced.has(bucket) || link.withdrawn.has(bucket));
  }

  #dispatch(turn: Turn, link: Link, message: PeerMessage, size: number): void {
    const { type } = message;
    if (!link.hello && type !== 'hello' && type !== 'goodbye') {
      throw new MalformedMessage(`${type} before hello`);
    }
    incrementCount(this.#core.messageCounts, type);
    acknowledge(turn, link, type, size);
    if (type === 'vectorPart') {
      link.vectorParts.add(message);
      return;
    }
    if (type === 'ack') {
      applyAck(link, message.bytes);
      if (link.relayedBytes > 0) turn.deliver({ drainedLink: link.id });
      link.busyAt = turn.now;
      return;
    }
    const via = DELIVERY_PATHS[type];
    if (via && link.hello) turn.source = { peer: link.hello.peer, via };
    this.#components.dispatchMessage(turn, link, message, size);
  }
}

/** Sends a flow-control ack after every `ACK_EVERY_BYTES` received, and during a steady stream. */
function acknowledge(turn: Turn, link: Link, type: PeerMessage['type'], bytes: number): void {
  const { flow } = link;
  flow.received += bytes;
  // The heartbeats of many idle buckets reach the rate of a stream, but nothing waits behind them.
  if (type !== 'heartbeats' && type !== 'heartbeatAcks') flow.intervalBytes += bytes;
  if (flow.received - flow.receivedAcknowledged >= ACK_EVERY_BYTES) sendAck(turn, link);
  const elapsedMs = turn.now - flow.intervalStart;
  if (elapsedMs < PROGRESS_ACK.intervalMs) return;
  const isSteady = flow.intervalBytes >= PROGRESS_ACK.minBytesPerMs * elapsedMs;
  flow.intervalStart = turn.now;
  flow.intervalBytes = 0;
  if (isSteady && link.hello) sendAck(turn, link);
}

function sendAck(turn: Turn, link: Link): void {
  const { flow } = link;
  link.busyAt = turn.now;
  flow.receivedAcknowledged = flow.received;
  turn.send(link, { type: 'ack', bytes: flow.received });
}
