import type { Socket } from 'socket.io-client';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../src/model/base/random.ts';
import { type Ack, connect } from '../../tools/socket-client.ts';
import type { KillTestbed, PeerSlot } from './testbed.ts';

const CALL_MS = 4000;
const CONNECT_MS = 1500;
/** The number of operations that a client sends to one peer before it picks another peer. */
const CALLS_PER_PEER = 25;
/** The error codes that are expected in a healthy run. */
const EXPECTED_ERRORS = new Set(['EXISTS', 'OVERLOADED']);

/** A write to the `fww` bucket has an unknown outcome if its deciding peer is killed. */
function isExpected(code: string, options: unknown): boolean {
  const isFirstWrite = (options as { bucket?: string }).bucket === 'first';
  return EXPECTED_ERRORS.has(code) || (isFirstWrite && code === 'OUTCOME_UNKNOWN');
}

/** One request from a client to a peer. Times are in milliseconds since 1970. */
export interface Attempt {
  readonly slot: number;
  readonly generation: number;
  readonly start: number;
  /**
   * The time at which the response arrived. If there was no response, this is the time at which the peer's
   * process exited, or `Infinity` while that process is still running.
   */
  end: number;
  /** `undefined` if there was no response. The operation may have been applied, or may still be applied. */
  readonly ack: Ack | undefined;
}

/** The part of a client that checkers use. It makes sequential calls to one peer. */
export interface TestbedCaller {
  readonly slot: Pick<PeerSlot, 'number' | 'generation'> & { readonly peer: { readonly name: string } };
  readonly name: string;
  call(event: string, ...args: unknown[]): Promise<Attempt>;
}

/**
 * Generates client load. Each call to `act` runs one operation, and records how that operation constrains the
 * final state.
 */
export interface TestbedWorkload {
  act(caller: TestbedCaller, random: Random): Promise<void>;
}

/**
 * Tracks the requests that got no response, per peer. Such a request may take effect at any time until the
 * peer's process exits.
 */
export class UnansweredAttempts {
  readonly #attempts = new Map<number, Attempt[]>();
  count = 0;

  add(attempt: Attempt): void {
    this.count++;
    const list = this.#attempts.get(attempt.slot);
    if (list) list.push(attempt);
    else this.#attempts.set(attempt.slot, [attempt]);
  }

  ended(slot: number): void {
    const now = Date.now();
    for (const attempt of this.#attempts.get(slot) ?? []) attempt.end = now;
    this.#attempts.delete(slot);
  }
}

/** A client that uses short timeouts and regularly switches to another peer. */
export class WritingClient implements TestbedCaller {
  readonly name: string;
  slot: PeerSlot;
  readonly problems: string[];
  acknowledged = 0;
  #socket: Socket | undefined;
  #left = 0;
  #isStopped = false;
  readonly #testbed: KillTestbed;
  readonly #random: Random;
  readonly #unanswered: UnansweredAttempts;
  readonly #loads: readonly TestbedWorkload[];

  constructor(
    name: string,
    testbed: KillTestbed,
    random: Random,
    unanswered: UnansweredAttempts,
    loads: readonly TestbedWorkload[],
    problems: string[],
  ) {
    this.name = name;
    this.#testbed = testbed;
    this.#random = random;
    this.#unanswered = unanswered;
    this.#loads = loads;
    this.problems = problems;
    this.slot = testbed.slots[0] as PeerSlot;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Runs operations until stopped. `pauseMs` is the average pause between two operations. */
  async run(pauseMs: number): Promise<void> {
    while (!this.#isStopped) {
      if (await this.#ensureConnected()) {
        this.slot.calls++;
        try {
          await this.#random.pick(this.#loads)?.act(this, this.#random);
        } finally {
          this.slot.calls--;
        }
      }
      await sleep(pauseMs * 2 * this.#random.float());
    }
    this.#socket?.disconnect();
  }

  /**
   * Connects to a peer that accepts clients.
   * @returns whether the client is connected
   */
  async #ensureConnected(): Promise<boolean> {
    if (this.#socket?.connected && this.slot.isOpen) {
      this.#left--;
      if (this.#left > 0) return true;
    }
    this.#disconnect();
    const next = this.#random.pick(this.#testbed.running.filter(({ isOpen }) => isOpen));
    if (!next) return false;
    try {
      this.#socket = await connect(next.peer.url, { transports: ['websocket'], timeout: CONNECT_MS });
    } catch {
      // The peer is down or paused. The next attempt may pick another peer.
      return false;
    }
    this.slot = next;
    this.#left = CALLS_PER_PEER;
    return next.isOpen;
  }

  #disconnect(): void {
    this.#socket?.disconnect();
    this.#socket = undefined;
  }

  async call(event: string, ...args: unknown[]): Promise<Attempt> {
    const { number: slot, generation } = this.slot;
    const start = Date.now();
    const ack = await this.#request(event, args);
    if (ack?.ok === false && !isExpected(ack.error?.code ?? '', args.at(-1))) {
      this.problems.push(
        `${event} ${JSON.stringify(args)} at ${this.slot.peer.name}: ${JSON.stringify(ack.error)}`,
      );
    }
    if (ack?.ok === true) this.acknowledged++;
    const attempt = { slot, generation, start, end: ack ? Date.now() : Infinity, ack };
    if (!ack) {
      this.#unanswered.add(attempt);
      this.#disconnect();
    }
    return attempt;
  }

  #request(event: string, args: readonly unknown[]): Promise<Ack | undefined> {
    const socket = this.#socket;
    if (!socket?.connected) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const settle = (ack?: Ack): void => {
        socket.off('disconnect', lost);
        resolve(ack);
      };
      const lost = (): void => settle();
      socket.once('disconnect', lost);
      socket
        .timeout(CALL_MS)
        .emit(event, ...args, (error: Error | null, ack: Ack) => settle(error ? undefined : ack));
    });
  }
}
