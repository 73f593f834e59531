/**
 * Shows both ends that a download is moving, for a client that sees only whole messages.
 *
 * After every `FRAGMENT_BYTES`, an Engine.IO ping precedes the next message, and states how many milliseconds that
 * may take. WebSocket pings separate the fragments of a large message. Every WebSocket answers those by itself
 * (RFC 6455, section 5.4), which shows how far it has read.
 *
 * Only so many pings may be unanswered, so a large message waits until enough of them are free. The fragments grow
 * with the rate of the link, which keeps a fast link full.
 */
import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { createProgressMeter, PROGRESS_PAYLOAD } from '../../plumbing/async/progress-meter.ts';
import { Fifo } from '../../model/base/collections.ts';
import { getMaxTransferMs } from '../../model/base/supported-links.ts';
import {
  beforeClose,
  encodePing,
  type Frame,
  interceptFrames,
  type OnSent,
} from '../../net/engine-internals.ts';

/** The slowest supported link carries this much in about one second. */
export const FRAGMENT_BYTES = 8192;
/** On a link of unknown rate, a fragment is at most this large. The slowest link needs under 3 s for it. */
const MAX_SLOW_FRAGMENT_BYTES = 20_000;
/** A client of the `ws` package closes its connection if it has 60 pings to answer. */
const MAX_UNANSWERED_PINGS = 56;
/** On a fast link, a fragment is this share of what the client has recently read. */
const RECENT_SHARE = 1 / 4;
/** The time constant with which those bytes decay. */
const RECENT_MS = 1_000;
/** The `ws` module of Bun sends each fragment as a message of its own. */
const CAN_FRAGMENT = !('bun' in process.versions);

interface Message {
  readonly size: number;
  readonly binary: boolean;
  readonly onSent: OnSent;
  /** The bytes that are not sent yet. */
  rest: Uint8Array;
  isStarted: boolean;
}

/** @param onRead called whenever the client has read another fragment */
export function traceDownloads(tcp: Duplex, websocket: WebSocket, onRead: () => void): void {
  const tracer = new DownloadTracer(tcp, websocket);
  websocket.on('pong', (payload) => {
    tracer.onPong(Number(payload.toString()));
    onRead();
  });
  tcp.prependListener(
    'data',
    createProgressMeter(() => tracer.onUpload()),
  );
  beforeClose(websocket, () => tracer.finish());
}

class DownloadTracer {
  readonly #tcp: Duplex;
  readonly #websocket: WebSocket;
  readonly #send: WebSocket['send'];
  readonly #messages = new Fifo<Message>();
  /** For each unanswered ping, the bytes that its pong confirms. */
  readonly #unanswered = new Fifo<number>();
  #lastPing = 0;
  #bytesSincePing = 0;
  #bytesSinceAnnouncement = 0;
  /** The recently confirmed bytes, as of `#confirmedAt`. */
  #recentBytes = 0;
  #confirmedAt = 0;
  #canFragment = CAN_FRAGMENT;

  constructor(tcp: Duplex, websocket: WebSocket) {
    this.#tcp = tcp;
    this.#websocket = websocket;
    this.#send = interceptFrames(websocket, (frame, onSent) => this.#write(frame, onSent));
  }

  #write(frame: Frame, onSent: OnSent): void {
    const size = Buffer.byteLength(frame);
    if (this.#messages.length === 0 && this.#bytesSinceAnnouncement + size < FRAGMENT_BYTES) {
      this.#bytesSinceAnnouncement += size;
      this.#send(frame, onSent);
      return;
    }
    const binary = typeof frame !== 'string';
    const rest = binary ? frame : Buffer.from(frame);
    this.#messages.push({ size, binary, onSent, rest, isStarted: false });
    if (this.#messages.length === 1) this.#flush();
  }

  /** A pong repeats the number of its ping, and may skip earlier ones. */
  onPong(ping: number): void {
    this.#recentBytes = this.#getRecentBytes();
    this.#confirmedAt = performance.now();
    while (this.#unanswered.length > 0 && this.#lastPing - this.#unanswered.length < ping) {
      this.#recentBytes += this.#unanswered.shift() as number;
    }
    this.#flush();
  }

  /** The pongs wait behind an upload, and the pings of Engine.IO behind the message that waits for those pongs. */
  onUpload(): void {
    const isBetweenMessages = this.#messages.peek()?.isStarted === false;
    // Pings must not pile up for a client that does not read.
    if (isBetweenMessages && this.#websocket.bufferedAmount === 0) this.#send(encodePing(PROGRESS_PAYLOAD));
  }

  /** Sends the waiting messages without further pings. */
  finish(): void {
    this.#canFragment = false;
    this.#flush();
  }

  #flush(): void {
    this.#tcp.cork();
    for (let next = this.#messages.peek(); next && this.#trySend(next); next = this.#messages.peek()) {
      this.#messages.shift();
    }
    this.#tcp.uncork();
  }

  /** Returns `false` if the message, or its rest, must wait for pongs. */
  #trySend(message: Message): boolean {
    const { size, binary, onSent } = message;
    const fragmentBytes = this.#getFragmentBytes(size);
    if (!message.isStarted) {
      // A wait inside a message would also block the pings of `onUpload`.
      const neededPings = Math.min(MAX_UNANSWERED_PINGS, Math.ceil(size / fragmentBytes) - 1);
      if (this.#freePings < neededPings) return false;
      message.isStarted = true;
      this.#announce(size);
    }
    while (message.rest.length > fragmentBytes) {
      if (this.#freePings === 0) return false;
      this.#send(message.rest.subarray(0, fragmentBytes), { binary, fin: false });
      message.rest = message.rest.subarray(fragmentBytes);
      this.#ping(fragmentBytes);
    }
    this.#send(message.rest, { binary }, onSent);
    this.#bytesSincePing += message.rest.length;
    // This ping keeps measuring a link whose messages are smaller than its fragments.
    if (this.#bytesSincePing >= fragmentBytes && this.#freePings > 0) this.#ping(fragmentBytes);
    return true;
  }

  #announce(size: number): void {
    this.#bytesSinceAnnouncement += size;
    if (this.#bytesSinceAnnouncement < FRAGMENT_BYTES) return;
    this.#bytesSinceAnnouncement = 0;
    this.#send(encodePing(String(getMaxTransferMs(size))));
  }

  #ping(bytes: number): void {
    this.#bytesSincePing = 0;
    this.#lastPing++;
    this.#unanswered.push(bytes);
    this.#websocket.ping(String(this.#lastPing));
  }

  get #freePings(): number {
    return MAX_UNANSWERED_PINGS - this.#unanswered.length;
  }

  #getFragmentBytes(messageBytes: number): number {
    if (!this.#canFragment) return Infinity;
    // A value of 1 MiB leaves without waiting for a pong.
    const slowBytes = Math.min(MAX_SLOW_FRAGMENT_BYTES, messageBytes / MAX_UNANSWERED_PINGS);
    return Math.ceil(Math.max(FRAGMENT_BYTES, slowBytes, RECENT_SHARE * this.#getRecentBytes()));
  }

  #getRecentBytes(): number {
    return this.#recentBytes * Math.exp((this.#confirmedAt - performance.now()) / RECENT_MS);
  }
}
