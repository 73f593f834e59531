import type { Socket } from 'socket.io-client';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../src/model/base/random.js';
import type { TestPeer } from '../../tools/test-peer.js';
import { type Ack, connect } from '../../tools/socket-client.js';

/** The writes cycle through this many keys. */
const KEYS = 2000;
const TICK_MS = 20;
const RESPONSE_TIMEOUT_MS = 10_000;
/**
 * Returns the key for a write. Successive writes to the same key are far enough apart that they never
 * overlap, so their order is known.
 */
const toKey = (index: number): string => `key-${index % KEYS}`;

/**
 * One write. `at` is the name of the peer that received it, and `afterMs` is the time since the load began.
 */
export interface SentWrite {
  readonly at: string;
  readonly afterMs: number;
}

/** An open-loop load generator. It writes to random peers at a fixed rate, without waiting for responses. */
export class Load {
  readonly #random: Random;
  readonly #sockets = new Map<TestPeer, Socket>();
  /** The last acknowledged write of each key. */
  readonly #lastAcked = new Map<string, number>();
  readonly #inFlight = new Set<Promise<void>>();
  #index = 0;
  acknowledged = 0;
  unanswered = 0;
  readonly refused = new Map<string, number>();

  constructor(random: Random) {
    this.#random = random;
  }

  async attach(peer: TestPeer): Promise<void> {
    const socket = await connect(peer.url, { transports: ['websocket'] });
    this.#sockets.get(peer)?.disconnect();
    this.#sockets.set(peer, socket);
    socket.once('disconnect', () => {
      if (this.#sockets.get(peer) === socket) this.#sockets.delete(peer);
    });
  }

  /**
   * Writes at the given rate for `ms`, then waits for the responses.
   * @returns the writes that were sent
   */
  async run(perSecond: number, ms: number): Promise<SentWrite[]> {
    const from = performance.now();
    const sent: SentWrite[] = [];
    let begun = 0;
    for (let now = 0; now < ms; now = performance.now() - from) {
      const due = Math.floor((now * perSecond) / 1000);
      while (begun < due) {
        begun++;
        const at = this.#write();
        if (at !== undefined) sent.push({ at, afterMs: now });
      }
      await sleep(TICK_MS);
    }
    await Promise.all(this.#inFlight);
    return sent;
  }

  /** Sends one write to a random peer. Returns that peer's name, or `undefined` if no peer is connected. */
  #write(): string | undefined {
    const [peer, socket] = this.#random.pick([...this.#sockets]) ?? [];
    if (!peer || !socket) return undefined;
    const index = this.#index++;
    const done = this.#send(socket, index).finally(() => this.#inFlight.delete(done));
    this.#inFlight.add(done);
    return peer.name;
  }

  async #send(socket: Socket, index: number): Promise<void> {
    let ack: Ack;
    try {
      ack = (await socket.timeout(RESPONSE_TIMEOUT_MS).emitWithAck('set', toKey(index), index)) as Ack;
    } catch {
      // The peer was killed, so the outcome is unknown.
      this.unanswered++;
      return;
    }
    if (ack.ok) {
      this.acknowledged++;
      const key = toKey(index);
      const previous = this.#lastAcked.get(key) ?? 0;
      this.#lastAcked.set(key, Math.max(index, previous));
    } else {
      const code = ack.error?.code ?? '?';
      this.refused.set(code, (this.refused.get(code) ?? 0) + 1);
    }
  }

  /** Returns the acknowledged writes that are missing on this peer. */
  async findLost(peer: TestPeer): Promise<string[]> {
    const lost: string[] = [];
    for (const [key, index] of this.#lastAcked) {
      const value = await peer.get(key);
      if (typeof value !== 'number' || value < index) {
        lost.push(`${key}: ${String(value)} instead of ${index}`);
      }
    }
    return lost;
  }

  close(): void {
    for (const socket of this.#sockets.values()) socket.disconnect();
  }
}
