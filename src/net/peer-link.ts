import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { LinkDirection } from './transport.js';
import type { LinkId } from '../model/base/ids.js';
import { CLOSE_REASONS, describeCloseCode } from './disconnect-reasons.js';

/** What we need of ws's WebSocket, which lies below Engine.IO on both sides. */
export interface RawSocket {
  once(event: 'upgrade', listener: (response: IncomingMessage) => void): unknown;
  prependOnceListener(event: 'close', listener: (code: number) => void): unknown;
  terminate(): void;
  pause(): void;
  resume(): void;
  /** Bytes that the operating system has not taken yet. */
  readonly bufferedAmount: number;
}

/** What Engine.IO's sockets of both sides have in common. */
interface EngineSocket {
  close(): unknown;
  on(event: 'packetCreate', listener: (packet: { data?: { length: number } }) => void): unknown;
  on(event: 'flush', listener: () => void): unknown;
}

/** Counts what has been sent and has not left: in Engine.IO's buffer, and below it. */
function trackBacklog(engine: EngineSocket, raw: RawSocket): () => number {
  let buffered = 0;
  engine.on('packetCreate', ({ data }) => (buffered += data?.length ?? 0));
  engine.on('flush', () => (buffered = 0));
  return () => buffered + raw.bufferedAmount;
}

/** Reports the end of `raw` to `sink`, with a better reason than Engine.IO has. */
export function reportEnd(raw: RawSocket, sink: Pick<ConnectionListener, 'ended' | 'gone'>): void {
  raw.prependOnceListener('close', (code) => {
    sink.ended(describeCloseCode(code));
    // Socket.IO hands over what it has read in later ticks: let these pass first.
    setImmediate(() => sink.gone());
  });
}

/** For logs. */
export const formatRemoteAddress = (socket: Socket | null): string =>
  // Bun tells of no socket.
  `${socket?.remoteAddress ?? '?'} port ${socket?.remotePort ?? '?'}`;

/**
 * What may wait for the other side, in bytes. Above what the credits of a peer that reads allow: the window for pushes
 * and eight chunks, each of one value of the greatest size.
 */
export const MAX_BACKLOG_BYTES = 96 * 2 ** 20;
/** What may wait for all other sides together, in bytes: several who do not read share it. */
const MAX_TOTAL_BACKLOG_BYTES = 512 * 2 ** 20;
/** What may wait for one of them in any case: more than is under way to anybody who reads. */
const MIN_BACKLOG_BYTES = 4 * 2 ** 20;

/** How much may wait for one link, in bytes, where so much waits for all. */
export const computeBacklogLimit = (all: number, links: number): number =>
  all <= MAX_TOTAL_BACKLOG_BYTES
    ? MAX_BACKLOG_BYTES
    : Math.max(MIN_BACKLOG_BYTES, MAX_TOTAL_BACKLOG_BYTES / links);

/** One WebSocket connection to a peer, inbound or outbound. */
export interface PeerConnection {
  /** The other side's network address, for logs. */
  readonly remote: string;
  /** The bytes must stay unchanged afterwards: they are written without a copy. */
  send(bytes: Uint8Array): void;
  /** Bytes that were sent and have not left. */
  backlog(): number;
  /** Starts an orderly end: what was sent leaves first. */
  end(): void;
  /** Drops the connection at once. */
  destroy(): void;
  /** Stops reading, so that the other side has to wait; `resume` reads on. */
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
  // Not Socket.IO's disconnect: its packet overtakes messages at a Socket.IO that dispatches them a tick later.
  end: () => engine.close(),
  destroy: () => raw.terminate(),
  pause: () => raw.pause(),
  resume: () => raw.resume(),
});

/** What a connection reports to its link. */
export interface ConnectionListener {
  received(bytes: Uint8Array): void;
  /** The conversation is over; the connection may still be there. */
  ended(reason: string): void;
  /** The connection is gone and all it brought has been reported. */
  gone(): void;
}

export interface LinkOwner {
  /** Once, before the first message. */
  firstMessage(link: PeerLink): void;
  received(link: LinkId, bytes: Uint8Array): void;
  closed(link: LinkId, reason: string): void;
}

/** A link from `opened` to `closed`: keeps the promises of TransportEvents, and ends within a bound. */
export class PeerLink implements ConnectionListener {
  readonly id: LinkId;
  readonly direction: LinkDirection;
  readonly #wire: PeerConnection;
  readonly #owner: LinkOwner;
  readonly #graceMs: number;
  #reason: string | undefined;
  #isDiscarding = false;
  #isSilent = true;
  #gone = false;
  #grace: NodeJS.Timeout | undefined;

  constructor(id: LinkId, direction: LinkDirection, wire: PeerConnection, owner: LinkOwner, graceMs: number) {
    this.id = id;
    this.direction = direction;
    this.#wire = wire;
    this.#owner = owner;
    this.#graceMs = graceMs;
  }

  /** Bytes that were sent and have not left. */
  get backlog(): number {
    return this.#gone ? 0 : this.#wire.backlog();
  }

  /** @param allBacklog bytes that wait for all links together, and how many links there are */
  send(bytes: Uint8Array, allBacklog: () => readonly [all: number, links: number]): void {
    if (this.#reason !== undefined || this.#gone) return;
    const { backlog } = this;
    const isOverLimit = backlog > MIN_BACKLOG_BYTES && backlog > computeBacklogLimit(...allBacklog());
    if (!isOverLimit) return this.#wire.send(bytes);
    // Nothing that waits would ever leave: an orderly end would only keep it longer.
    this.close(CLOSE_REASONS.tooSlow);
    this.#wire.destroy();
  }

  /** Ends the link from our side; what still arrives is dropped. */
  close(reason: string): void {
    this.#isDiscarding = true;
    // The other side's own end comes behind what it has sent.
    this.resume();
    this.ended(reason);
  }

  pause(): void {
    if (!this.#isDiscarding) this.#wire.pause();
  }

  resume(): void {
    if (!this.#gone) this.#wire.resume();
  }

  received(bytes: Uint8Array): void {
    if (this.#isDiscarding) return;
    if (this.#isSilent) this.#owner.firstMessage(this);
    this.#isSilent = false;
    this.#owner.received(this.id, bytes);
  }

  ended(reason: string): void {
    if (this.#reason !== undefined || this.#gone) return;
    this.#reason = reason;
    this.#grace = setTimeout(() => this.#wire.destroy(), this.#graceMs);
    this.#wire.end();
  }

  gone(): void {
    if (this.#gone) return;
    this.#gone = true;
    this.#isDiscarding = true;
    clearTimeout(this.#grace);
    this.#owner.closed(this.id, this.#reason ?? CLOSE_REASONS.lost);
  }
}
