import {
  connect,
  createServer,
  type AddressInfo,
  type Server,
  type Socket,
  type TcpNetConnectOpts,
} from 'node:net';
import { Transform, type Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';

/** The payload of a TCP segment on Ethernet. */
const SEGMENT_BYTES = 1448;

/** The direction of traffic: towards the target port, or back from it. */
type Direction = 'towards' | 'back';

/** A TCP proxy for one port that simulates partitions, latency and limited bandwidth between two peers. */
export class Proxy {
  readonly #server: Server;
  readonly #target: TcpNetConnectOpts;
  /** Maps each socket to the stream that receives its incoming data. */
  readonly #flows = new Map<Socket, { readonly to: Writable; readonly direction: Direction }>();
  readonly #held = new Set<Direction>();
  #isPartitioned = false;
  /** The total number of bytes forwarded, in both directions. */
  bytes = 0;
  /** The delay added to each direction of a slow connection, in milliseconds. */
  delayMs = 0;
  /** The bandwidth of each direction of each connection. */
  bytesPerSecond = Infinity;
  /** The number of connections that were forwarded. */
  connections = 0;
  /**
   * Makes a Socket.IO client poll. The proxy then resets each request for a WebSocket. It also delivers the rest of
   * a response whose connection the peer has closed.
   */
  forcesPolling = false;
  /** Decides whether a new connection gets the delay, based on the connection's source port. */
  isSlow: (port: number) => boolean = () => true;

  private constructor(target: TcpNetConnectOpts) {
    this.#target = target;
    this.#server = createServer({ noDelay: target.noDelay }, (near) => this.#forward(near));
  }

  static async to(port: number, options: Partial<TcpNetConnectOpts> = {}): Promise<Proxy> {
    const proxy = new Proxy({ host: '127.0.0.1', ...options, port });
    proxy.#server.listen(0, '127.0.0.1');
    await new Promise((resolve) => proxy.#server.once('listening', resolve));
    return proxy;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  #forward(near: Socket): void {
    if (this.#isPartitioned) {
      near.destroy();
      return;
    }
    this.connections++;
    const far = connect(this.#target);
    const isSlow = this.isSlow(near.remotePort ?? 0);
    this.#pipe(near, far, 'towards', isSlow);
    this.#pipe(far, near, 'back', isSlow);
    if (!this.forcesPolling) return;
    near.prependListener('data', (bytes: Buffer) => {
      if (!bytes.includes('transport=websocket')) return;
      far.destroy();
      near.destroy();
    });
  }

  #pipe(socket: Socket, destination: Socket, direction: Direction, isSlow: boolean): void {
    const to = this.#delay(isSlow);
    to.pipe(destination);
    destination.on('close', () => to.destroy());
    this.#flows.set(socket, { to, direction });
    socket.on('error', () => destination.destroy());
    socket.on('close', () => {
      this.#flows.delete(socket);
      const isCompleteResponse = this.forcesPolling && direction === 'back' && socket.readableEnded;
      if (!isCompleteResponse) destination.destroy();
    });
    if (!this.#held.has(direction)) socket.pipe(to);
  }

  #delay(isSlow: boolean): Transform {
    const delayMs = (): number => (isSlow ? this.delayMs : 0);
    const waiting: (() => unknown)[] = [];
    const releaseOldest = (): unknown => waiting.shift()?.();
    // Each timer releases the oldest waiting step, which may not be the step that started the timer.
    // This keeps the data and the end of the stream in order even if a test reduces the delay.
    const enqueue = (step: () => unknown): void => {
      waiting.push(step);
      if (delayMs() === 0 && waiting.length === 1) releaseOldest();
      else setTimeout(releaseOldest, delayMs());
    };
    const pass = (bytes: Buffer): void => {
      this.bytes += bytes.length;
      enqueue(() => flow.push(bytes));
    };
    const passSlowly = async (bytes: Buffer): Promise<void> => {
      let dueAt = performance.now();
      for (let start = 0; start < bytes.length && !flow.destroyed; start += SEGMENT_BYTES) {
        const segment = bytes.subarray(start, start + SEGMENT_BYTES);
        dueAt += (1000 * segment.length) / this.bytesPerSecond;
        const waitMs = dueAt - performance.now();
        if (waitMs > 0) await sleep(waitMs);
        pass(segment);
      }
    };
    const flow = new Transform({
      // Use a large buffer. With a small one, the added delay would also limit throughput.
      highWaterMark: 2 ** 24,
      transform: (bytes: Buffer, _encoding, done): void => {
        if (this.bytesPerSecond < Infinity) {
          void passSlowly(bytes).then(() => done());
          return;
        }
        pass(bytes);
        done();
      },
      flush: (done): void => enqueue(() => setTimeout(done)),
    });
    return flow;
  }

  /** Silently stalls traffic in one or both directions. The data is delivered after `heal`. */
  hold(which: Direction | 'both'): void {
    const directions: Direction[] = which === 'both' ? ['towards', 'back'] : [which];
    for (const direction of directions) this.#held.add(direction);
    for (const [socket, { to, direction }] of this.#flows) {
      if (this.#held.has(direction)) socket.unpipe(to).pause();
    }
  }

  /**
   * Simulates a connection reset that only one side notices. Stalls all traffic, then closes the sockets on
   * one side. The closed side is the sender for the direction given in `which`. The other side is left with
   * half-open connections.
   */
  reset(which: Direction): void {
    this.hold('both');
    for (const [socket, { direction }] of this.#flows) {
      if (direction !== which) continue;
      this.#flows.delete(socket);
      socket.removeAllListeners('close').destroy();
    }
  }

  /** Closes all connections and rejects new ones. */
  partition(): void {
    this.#isPartitioned = true;
    for (const socket of this.#flows.keys()) socket.destroy();
  }

  /** Undoes `partition` and `hold`. */
  heal(): void {
    this.#isPartitioned = false;
    for (const [socket, { to, direction }] of this.#flows) {
      if (this.#held.has(direction)) socket.pipe(to);
    }
    this.#held.clear();
  }

  async close(): Promise<void> {
    this.partition();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}
