import type { AddressInfo, Socket } from 'node:net';
import { constants } from 'node:os';
import { type Clock, ROOT, Scope } from './clock.ts';
import { getBinding } from './patches.ts';

/** The delay of each direction of a connection. */
export const LATENCY_MS = 2 ** -2;
/** A write waits while the other end has this many unread bytes, as with the buffers of a kernel. */
const WINDOW_BYTES = 2 ** 21;
const READ_BYTES = 2 ** 16;

/** The native stream of Node.js whose I/O is written in JavaScript. Sockets, TLS and the HTTP parser accept it. */
interface StreamHandle {
  readBuffer(bytes: Uint8Array): void;
  emitEOF(): void;
  finishWrite(request: object, status: number): void;
  finishShutdown(request: object, status: number): void;
  /** The socket that has taken over the handle. */
  readonly tlsSocket?: Socket;
}

const { JSStream } = getBinding<{ JSStream: new () => StreamHandle }>('js_stream');

/** Returns the number by which libuv reports an error. */
export const toStatus = (code: keyof typeof constants.errno): number => -constants.errno[code];

type Ending = 'fin' | 'reset';

/** One end of a connection in memory. It does for a `Socket` what libuv and the kernel do. */
export class Endpoint {
  readonly handle = new JSStream();
  readonly scope = new Scope();
  local: AddressInfo | undefined;
  remote: AddressInfo | undefined;
  isClosed = false;
  readonly #clock: Clock;
  readonly #onClosed: () => void;
  #other: Endpoint | undefined;
  /** What has arrived, and is not read yet. */
  readonly #received: (Buffer | Ending)[] = [];
  /** The bytes that are on their way to this end, or wait in `#received`. */
  #unreadBytes = 0;
  /** The write that waits for room in the window. */
  #write: { readonly request: object; rest: Buffer } | undefined;
  #isReading = false;
  #hasReadEnding = false;
  #hasSentFin = false;
  #isReset = false;

  constructor(clock: Clock, onClosed: () => void) {
    this.#clock = clock;
    this.#onClosed = onClosed;
    Object.assign(this.handle, {
      isClosing: () => this.isClosed,
      onreadstart: () => this.#setReading(true),
      onreadstop: () => this.#setReading(false),
      onwrite: (request: object, parts: Buffer[]) => this.#startWrite(request, Buffer.concat(parts)),
      onshutdown: (request: object) => this.#shutDown(request),
      close: (done?: () => void) => this.#closeHandle('fin', done),
      reset: (done?: () => void) => this.#closeHandle('reset', done),
      getsockname: (out: object) => void Object.assign(out, this.local),
      getpeername: (out: object) => void Object.assign(out, this.remote),
    });
  }

  /** The `Socket` or `TLSSocket` that uses this end, once the server has accepted it. */
  get socket(): (Socket & { readonly _handle?: object }) | undefined {
    const key = Object.getOwnPropertySymbols(this.handle).find(
      ({ description }) => description === 'owner_symbol',
    );
    return this.handle.tlsSocket ?? (key && (Reflect.get(this.handle, key) as Socket));
  }

  join(other: Endpoint): void {
    this.#other = other;
    other.#other = this;
  }

  /** Closes this end as the kernel does: unread data turns the FIN into a reset. */
  close(ending: Ending = 'fin'): void {
    if (this.isClosed) return;
    this.isClosed = true;
    const hasUnreadData = this.#received.splice(0).some((item) => typeof item !== 'string');
    this.#send(hasUnreadData ? 'reset' : ending);
    this.#onClosed();
  }

  #closeHandle(ending: Ending, done?: () => void): void {
    this.close(ending);
    this.#later(() => {
      this.#finishWrite(toStatus('ECANCELED'));
      done?.();
    });
  }

  #later(run: () => void): void {
    this.#clock.schedule(0, run, this.scope);
  }

  #setReading(isReading: boolean): number {
    this.#isReading = isReading;
    if (isReading && this.#received.length > 0) this.#later(() => this.#read());
    return 0;
  }

  #startWrite(request: object, bytes: Buffer): number {
    if (this.#isReset || this.isClosed || this.#hasSentFin) return toStatus('EPIPE');
    this.#write = { request, rest: bytes };
    if (!this.#sendWhatFits()) return 0;
    // TLS cannot finish a write from within it.
    if (this.handle.tlsSocket) queueMicrotask(() => this.#finishWrite(0));
    else this.#finishWrite(0);
    return 0;
  }

  /** Returns whether the whole write is sent. */
  #sendWhatFits(): boolean {
    if (!this.#write || !this.#other) return false;
    const part = this.#write.rest.subarray(0, WINDOW_BYTES - this.#other.#unreadBytes);
    this.#write.rest = this.#write.rest.subarray(part.length);
    this.#other.#unreadBytes += part.length;
    if (part.length > 0) this.#send(part);
    return this.#write.rest.length === 0;
  }

  #finishWrite(status: number): void {
    const write = this.#write;
    this.#write = undefined;
    if (write) this.handle.finishWrite(write.request, status);
  }

  #continueWrite(): void {
    if (this.isClosed) return;
    if (this.#isReset) this.#finishWrite(toStatus('EPIPE'));
    else if (this.#sendWhatFits()) this.#finishWrite(0);
  }

  #shutDown(request: object): number {
    const finish = (): void => {
      // libuv sends the FIN after the pending write.
      if (this.#write && !this.isClosed) {
        this.#clock.schedule(LATENCY_MS, finish, this.scope);
        return;
      }
      this.#hasSentFin = true;
      if (!this.isClosed) this.#send('fin');
      this.handle.finishShutdown(request, 0);
    };
    this.#later(finish);
    return 0;
  }

  #send(item: Buffer | Ending): void {
    const other = this.#other;
    if (other) this.#clock.schedule(LATENCY_MS, () => other.#arrive(item), ROOT);
  }

  #arrive(item: Buffer | Ending): void {
    if (this.isClosed) {
      if (typeof item !== 'string') this.#send('reset');
      return;
    }
    if (item === 'reset') this.#isReset = true;
    if (item === 'reset' && this.#write) this.#later(() => this.#continueWrite());
    // One read takes everything that arrives at the same time.
    if (this.#received.push(item) === 1) this.#later(() => this.#read());
  }

  #read(): void {
    while (this.#isReading && !this.isClosed && !this.#hasReadEnding && this.#received.length > 0) {
      const item = this.#takeReceived();
      if (typeof item !== 'string') {
        this.handle.readBuffer(item);
        continue;
      }
      this.#hasReadEnding = true;
      if (item === 'fin') this.handle.emitEOF();
      else this.socket?.destroy(createResetError());
    }
  }

  /** Takes the next ending, or else the data before it, up to the size of a read. */
  #takeReceived(): Buffer | Ending {
    const [first] = this.#received;
    if (typeof first === 'string') return first;
    const endingAt = this.#received.findIndex((item) => typeof item === 'string');
    const parts = this.#received.splice(0, endingAt < 0 ? Infinity : endingAt) as Buffer[];
    const all = parts.length === 1 ? (first as Buffer) : Buffer.concat(parts);
    if (all.length > READ_BYTES) this.#received.unshift(all.subarray(READ_BYTES));
    const bytes = all.subarray(0, READ_BYTES);
    const wasFull = this.#unreadBytes === WINDOW_BYTES;
    this.#unreadBytes -= bytes.length;
    const other = this.#other;
    if (wasFull && other) this.#clock.schedule(LATENCY_MS, () => other.#continueWrite(), other.scope);
    return bytes;
  }
}

function createResetError(): Error {
  const details = { errno: toStatus('ECONNRESET'), code: 'ECONNRESET', syscall: 'read' };
  return Object.assign(new Error('read ECONNRESET'), details);
}
