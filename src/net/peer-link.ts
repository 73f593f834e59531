import type { Socket } from 'node:net';
import type { LinkDirection } from './transport.ts';
import type { LinkId } from '../model/base/ids.ts';
import { CLOSE_REASONS, describeCloseCode, describeWebSocketError } from './disconnect-reasons.ts';
import { type EngineSocket, onFlush, onPacketQueued, type RawSocket } from './engine-internals.ts';

/** Returns a function that counts the unsent bytes in the buffers of Engine.IO and of the WebSocket. */
function trackBacklog(engine: EngineSocket, raw: RawSocket): () => number {
  let buffered = 0;
  onPacketQueued(engine, (bytes) => {
    buffered += bytes;
  });
  onFlush(engine, () => {
    buffered = 0;
  });
  return () => buffered + raw.bufferedAmount;
}

/** Notifies `sink` when the WebSocket `raw` closes, with a more specific reason than Engine.IO gives. */
export function reportEnd(raw: RawSocket, sink: Pick<ConnectionListener, 'ended' | 'closed'>): void {
  raw.prependOnceListener('error', (error) => {
    const reason = describeWebSocketError(error);
    if (reason !== undefined) sink.ended(reason);
  });
  raw.prependOnceListener('close', (code) => {
    sink.ended(describeCloseCode(code));
    // Socket.IO may still hold received messages, which it delivers in later ticks. Report the close after
    // those messages.
    setImmediate(() => sink.closed());
  });
}

/** Formats a socket's remote address for logs. */
export const formatRemoteAddress = (socket: Socket | null): string =>
  // `socket` is null on Bun, which does not expose it.
  `${socket?.remoteAddress ?? '?'} port ${socket?.remotePort ?? '?'}`;

/**
 * The limit on the backlog (unsent bytes) of one link. While the remote peer keeps reading, flow control
 * keeps the backlog below this limit. Flow control allows one window of push messages plus eight chunks,
 * where each chunk can hold a value of the maximum size.
 */
export const MAX_BACKLOG_BYTES = 96 * 2 ** 20;
/**
 * The limit on unsent bytes across all links. While the total backlog exceeds this limit, each link may use
 * only an equal share of the limit.
 */
const MAX_TOTAL_BACKLOG_BYTES = 512 * 2 ** 20;
/**
 * The lowest backlog limit that a link can be given. The backlog stays below this value while the remote peer
 * keeps reading.
 */
const MIN_BACKLOG_BYTES = 4 * 2 ** 20;

/** A message that takes longer than this reports its progress, at most once in each such interval. */
const PROGRESS_INTERVAL_MS = 100;

/** Returns the backlog limit of one link, given the total backlog in bytes and the number of links. */
export const computeBacklogLimit = (totalBytes: number, links: number): number =>
  totalBytes <= MAX_TOTAL_BACKLOG_BYTES
    ? MAX_BACKLOG_BYTES
    : Math.max(MIN_BACKLOG_BYTES, MAX_TOTAL_BACKLOG_BYTES / links);

/** One WebSocket connection to a peer, inbound or outbound. */
export interface PeerConnection {
  /** The other side's network address, for logs. */
  readonly remote: string;
  /** Sends a message. The caller must not modify the bytes afterwards, because they are not copied. */
  send(bytes: Uint8Array): void;
  /** Returns the number of queued bytes that have not been sent yet. */
  backlog(): number;
  /** Closes the connection gracefully, after the queued bytes are sent. */
  end(): void;
  /** Drops the connection at once. */
  destroy(): void;
  /** Stops reading until `resume`, which applies back-pressure to the other side. */
  pause(): void;
  resume(): void;
}

/** @param send hands a message to Socket.IO */
export const wrapConnection = (
  engine: EngineSocket,
  raw: RawSocket,
  { remote, send }: Pick<PeerConnection, 'remote' | 'send'>,
): PeerConnection => ({
  remote,
  send,
  backlog: trackBacklog(engine, raw),
  // Close at the Engine.IO level instead of calling Socket.IO's `disconnect`. The receiver dispatches
  // messages one tick late, so a disconnect packet would overtake the last messages.
  end: () => engine.close(),
  destroy: () => raw.terminate(),
  pause: () => raw.pause(),
  resume: () => raw.resume(),
});

/** The events that a connection reports to its link. */
export interface ConnectionListener {
  /** Bytes have arrived. Call it before `received` for the messages that they complete. */
  receiving(): void;
  received(bytes: Uint8Array): void;
  /** The Socket.IO session has ended. The connection may still be open. */
  ended(reason: string): void;
  /** The connection has closed, and all its messages have been reported. */
  closed(): void;
}

export interface LinkOwner {
  /** Called once, before the first `received`. */
  firstMessage(link: PeerLink): void;
  received(link: LinkId, bytes: Uint8Array): void;
  receiving(link: LinkId): void;
  closed(link: LinkId, reason: string): void;
}

/**
 * One link, from its `opened` event to its `closed` event. It enforces the event order of `TransportEvents`,
 * and destroys the connection if a graceful close takes too long.
 */
export class PeerLink implements ConnectionListener {
  readonly id: LinkId;
  readonly direction: LinkDirection;
  readonly #connection: PeerConnection;
  readonly #owner: LinkOwner;
  readonly #graceMs: number;
  #reason: string | undefined;
  #isDiscarding = false;
  #isSilent = true;
  #isClosed = false;
  #grace: NodeJS.Timeout | undefined;
  /** When the incomplete message began, or last reported its progress. */
  #progressAt: number | undefined;

  constructor(
    id: LinkId,
    direction: LinkDirection,
    connection: PeerConnection,
    owner: LinkOwner,
    graceMs: number,
  ) {
    this.id = id;
    this.direction = direction;
    this.#connection = connection;
    this.#owner = owner;
    this.#graceMs = graceMs;
  }

  /** The number of queued bytes that have not been sent yet. */
  get backlog(): number {
    return this.#isClosed ? 0 : this.#connection.backlog();
  }

  /** @param getBacklogLimit returns the current limit. It visits all links, so only a large backlog calls it. */
  send(bytes: Uint8Array, getBacklogLimit: () => number): void {
    if (this.#reason !== undefined || this.#isClosed) return;
    const { backlog } = this;
    const isOverLimit = backlog > MIN_BACKLOG_BYTES && backlog > getBacklogLimit();
    if (!isOverLimit) {
      this.#connection.send(bytes);
      return;
    }
    // Destroy the connection immediately. The backlog will never drain, so a graceful close would only keep
    // the backlog in memory for longer.
    this.close(CLOSE_REASONS.tooSlow);
    this.#connection.destroy();
  }

  /** Closes the link from this side. Messages that still arrive are dropped. */
  close(reason: string): void {
    this.#isDiscarding = true;
    // Resume reading. The other side's WebSocket close frame arrives after its pending messages, so a paused
    // link would never see it.
    this.resume();
    this.ended(reason);
  }

  pause(): void {
    if (!this.#isDiscarding) this.#connection.pause();
  }

  resume(): void {
    if (!this.#isClosed) this.#connection.resume();
  }

  receiving(): void {
    if (this.#isDiscarding) return;
    const now = performance.now();
    this.#progressAt ??= now;
    if (now - this.#progressAt < PROGRESS_INTERVAL_MS) return;
    this.#progressAt = now;
    this.#owner.receiving(this.id);
  }

  received(bytes: Uint8Array): void {
    if (this.#isDiscarding) return;
    this.#progressAt = undefined;
    if (this.#isSilent) this.#owner.firstMessage(this);
    this.#isSilent = false;
    this.#owner.received(this.id, bytes);
  }

  ended(reason: string): void {
    if (this.#reason !== undefined || this.#isClosed) return;
    this.#reason = reason;
    this.#grace = setTimeout(() => this.#connection.destroy(), this.#graceMs);
    this.#connection.end();
  }

  closed(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#isDiscarding = true;
    clearTimeout(this.#grace);
    this.#owner.closed(this.id, this.#reason ?? CLOSE_REASONS.lost);
  }
}
