import { getOrCreate, incrementCount } from '../../model/base/collections.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import type { LinkId } from '../../model/base/ids.ts';
import { decodeMessage } from '../../protocol/codec.ts';
import { FRAME_KIND } from '../../protocol/frame/layout.ts';
import { ACK_EVERY_BYTES } from '../../protocol/limits.ts';
import { applyAck, type Link } from '../../protocol/link-state.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import type { PeerMessage } from '../../protocol/messages.ts';
import { VectorParts } from '../../protocol/vector-parts.ts';
import { expandResponse, isPatchable } from '../../protocol/vector-patches.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { ComponentHost } from '../core/component-host.ts';
import type { ReceivedMessage, ChangeSource } from '../core/inputs-and-effects.ts';
import type { Turn } from '../core/turn.ts';
import type { BucketSharing } from './bucket-sharing.ts';
import type { Flood } from './flood.ts';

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

/** What has arrived on one link. See `ack` in docs/internals/protocol.md. */
interface Inbound {
  readonly link: Link;
  readonly vectorParts: VectorParts;
  bytes: number;
  acknowledgedBytes: number;
  /** The start of the current interval of `PROGRESS_ACK`, and the bytes that have arrived in it. */
  intervalStart: number;
  intervalBytes: number;
}

const createInbound = (link: Link): Inbound => ({
  link,
  vectorParts: new VectorParts(),
  bytes: 0,
  acknowledgedBytes: 0,
  intervalStart: link.openedAt,
  intervalBytes: 0,
});

/** Decodes incoming messages, dispatches them to the components, and reports malformed ones. */
export class MessageReceiver {
  /** The number of received messages of each type. */
  readonly counts = new Map<string, number>();
  readonly #core: ReplicaCore;
  readonly #components: ComponentHost;
  readonly #sharing: BucketSharing;
  readonly #inbound = new WeakMap<Link, Inbound>();
  readonly #flood: Flood;
  readonly #decoded = new WeakMap<
    Uint8Array,
    { readonly message: PeerMessage } | { readonly error: unknown }
  >();

  constructor(core: ReplicaCore, components: ComponentHost, sharing: BucketSharing, flood: Flood) {
    this.#core = core;
    this.#components = components;
    this.#sharing = sharing;
    this.#flood = flood;
  }

  receive(turn: Turn, { link: id, bytes }: ReceivedMessage): void {
    const link = this.#core.links.get(id);
    if (!link || link.closing) return;
    link.heardAt = this.#core.pauses.toAwakeTime(turn.now);
    this.#core.counters.bytesReceived += bytes.length;
    const inbound = getOrCreate(this.#inbound, link, createInbound);
    try {
      this.#dispatch(turn, inbound, this.#read(inbound, bytes), bytes.length);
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
    sendAck(turn, getOrCreate(this.#inbound, link, createInbound));
    turn.emit({ kind: 'receiving', link });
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
  #read(inbound: Inbound, bytes: Uint8Array): PeerMessage {
    try {
      return this.#expand(inbound, this.#decode(bytes));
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

  #expand({ link, vectorParts }: Inbound, decoded: PeerMessage): PeerMessage {
    const message = vectorParts.join(decoded);
    const { received } = link.patches;
    if (message.type === 'chunk' || message.type === 'differ') return expandResponse(message, received);
    if (!isPatchable(message)) return message;
    return link.patches.expand(message, (bucket) => this.#sharing.expectsPatches(link, bucket));
  }

  #dispatch(turn: Turn, inbound: Inbound, message: PeerMessage, size: number): void {
    const { link } = inbound;
    const { type } = message;
    if (!link.hello && type !== 'hello' && type !== 'goodbye') {
      throw new MalformedMessage(`${type} before hello`);
    }
    incrementCount(this.counts, type);
    acknowledge(turn, inbound, type, size);
    if (type === 'vectorPart') {
      inbound.vectorParts.add(message);
      return;
    }
    if (type === 'ack') {
      applyAck(link, message.bytes);
      link.busyAt = turn.now;
    }
    if (!this.#flood.relay(turn, link, message)) return;
    const via = DELIVERY_PATHS[type];
    if (via && link.hello) turn.source = { peer: link.hello.peer, via };
    this.#components.dispatchMessage(turn, link, message, size);
  }
}

/** Sends a flow-control ack after every `ACK_EVERY_BYTES` received, and during a steady stream. */
function acknowledge(turn: Turn, inbound: Inbound, type: PeerMessage['type'], bytes: number): void {
  inbound.bytes += bytes;
  // The heartbeats of many idle buckets reach the rate of a stream, but nothing waits behind them.
  if (type !== 'heartbeats' && type !== 'heartbeatAcks') inbound.intervalBytes += bytes;
  if (inbound.bytes - inbound.acknowledgedBytes >= ACK_EVERY_BYTES) sendAck(turn, inbound);
  const elapsedMs = turn.now - inbound.intervalStart;
  if (elapsedMs < PROGRESS_ACK.intervalMs) return;
  const isSteady = inbound.intervalBytes >= PROGRESS_ACK.minBytesPerMs * elapsedMs;
  inbound.intervalStart = turn.now;
  inbound.intervalBytes = 0;
  if (isSteady && inbound.link.hello) sendAck(turn, inbound);
}

function sendAck(turn: Turn, inbound: Inbound): void {
  const { link } = inbound;
  link.busyAt = turn.now;
  inbound.acknowledgedBytes = inbound.bytes;
  turn.send(link, { type: 'ack', bytes: inbound.bytes });
}
