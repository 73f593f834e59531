import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { nanoid } from 'nanoid';
import { WebSocket } from 'ws';
import type { BucketName, PeerId, PeerSessionId } from '../../src/model/base/ids.ts';
import { decodeMessage, encodeMessage } from '../../src/protocol/codec.ts';
import { splitBundle } from '../../src/protocol/bundles.ts';
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../src/protocol/limits.ts';
import type { Hello, PeerMessage } from '../../src/protocol/messages.ts';
import { eventually } from './eventually.ts';
import { TEST_CLUSTER } from './cluster-name.ts';

/**
 * A fake peer that a test controls. It can send any message in any order, and it records the messages that it
 * receives. It speaks the protocol in docs/internals/protocol.md over a raw WebSocket.
 */
export class RawPeer {
  /** The received messages, in order. */
  readonly received: PeerMessage[] = [];
  readonly id: PeerId;
  closed = false;
  readonly #ws: WebSocket;

  private constructor(ws: WebSocket, id: PeerId) {
    this.#ws = ws;
    this.id = id;
    ws.on('error', () => undefined);
    ws.on('close', () => (this.closed = true));
    ws.on('message', (data: Buffer, isBinary) => {
      if (isBinary) this.received.push(...splitBundle(data).map((bytes) => decodeMessage(bytes)));
      // Answer an Engine.IO ping with a pong.
      else if (data.toString() === '2') ws.send('3');
    });
  }

  /**
   * Opens a link without sending HELLO.
   * @param within an existing connection to use
   */
  static async dial(url: string, id = nanoid<PeerId>(), within?: Socket): Promise<RawPeer> {
    const ws = new WebSocket(
      `${url.replace('http', 'ws')}/rumeur/?EIO=4&transport=websocket`,
      within && { createConnection: () => within },
    );
    const raw = new RawPeer(ws, id);
    await once(ws, 'message');
    // The Socket.IO CONNECT packet.
    ws.send('40');
    await once(ws, 'message');
    return raw;
  }

  /** Waits for the remote HELLO, then sends a HELLO with the same buckets but different hashes. */
  static async join(url: string, hello: Partial<Hello> = {}): Promise<RawPeer> {
    const raw = await RawPeer.dial(url, hello.peer);
    const theirs = await raw.waitFor('hello');
    const buckets = theirs.buckets.map((bucket) => ({ ...bucket, ...randomHashes() }));
    raw.send(raw.hello({ buckets, ...hello }));
    return raw;
  }

  hello(changes: Partial<Hello> = {}): Hello {
    return RawPeer.buildHello({ peer: this.id, ...changes });
  }

  /** Builds a valid HELLO. Its hashes are random, so the receiver always considers the sender out of sync. */
  static buildHello(changes: Partial<Hello> = {}): Hello {
    return {
      type: 'hello',
      protocol: [PROTOCOL_MIN, PROTOCOL_MAX],
      cluster: TEST_CLUSTER,
      peer: nanoid<PeerId>(),
      session: nanoid<PeerSessionId>(),
      name: 'raw',
      url: null,
      clock: Date.now(),
      version: '0',
      buckets: [{ bucket: 'default' as BucketName, policy: 'lww', ...randomHashes() }],
      links: 0,
      partialViewPeers: 0,
      ...changes,
    };
  }

  send(message: PeerMessage): void {
    this.sendBytes(encodeMessage(message));
  }

  sendBytes(bytes: Uint8Array): void {
    this.#ws.send(bytes);
  }

  /** Waits until a message of this type has been received, and returns the latest one. */
  async waitFor<T extends PeerMessage['type']>(type: T): Promise<Extract<PeerMessage, { type: T }>> {
    const found = await eventually(`the raw peer receives ${type}`, () =>
      this.received.findLast((message) => message.type === type),
    );
    return found as Extract<PeerMessage, { type: T }>;
  }

  /** Stops reading. Once the kernel buffers are full, messages queue up at the sender. */
  stopReading(): void {
    this.#socket.pause();
  }

  /** Resumes reading, starting with the queued messages. */
  resumeReading(): void {
    this.#socket.resume();
  }

  async waitForClose(): Promise<void> {
    await eventually('the other side closes the link', () => this.closed);
  }

  /**
   * The number of bytes queued for sending. A test that sends a lot of data must wait for this queue to
   * drain.
   */
  get backlog(): number {
    return this.#ws.bufferedAmount;
  }

  destroy(): void {
    this.#ws.terminate();
  }

  get #socket(): Socket {
    return (this.#ws as unknown as { _socket: Socket })._socket;
  }
}

const randomHashes = () => ({ vectorHash: randomBytes(16), stateHash: randomBytes(16) });
