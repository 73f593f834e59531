import { setImmediate as turn, setTimeout as wait } from 'node:timers/promises';
import { buildKey, now, buildValue, type BenchValue } from '../test-data.js';
import { canReconnect, type BenchPeer, type BenchPeerSettings } from '../peers/bench-peer.js';
import { BaselinePeer } from '../peers/baseline.js';
import { RumeurPeer } from '../peers/rumeur.js';
import { destroySockets, getWireBytes } from './wire-bytes.js';

/** Keys `from` to `from + count - 1` under a prefix of one letter. */
export interface KeyLoad {
  readonly prefix: string;
  readonly from: number;
  readonly count: number;
}

export interface TimeSpan {
  readonly begin: number;
  readonly end: number;
}

export interface ResourceUsage {
  readonly cpuMs: number;
  readonly wireBytes: number;
}

/** How many keys go into one call of `load`. */
const BATCH = 1000;
// Not shorter: to ask a Rumeur peer for its status costs more than to ask the plain one for a number.
const POLL_MS = 5;
const SAMPLES = 200;

/** What the runner can ask of the peers in this process; the first one writes and reads. Times are of `now()`. */
export class PeerDriver {
  readonly #notify: (latencyMs: number) => void;
  readonly #peers: BenchPeer[] = [];

  constructor(notify: (latencyMs: number) => void) {
    this.#notify = notify;
  }

  get #opened(): BenchPeer {
    const [first] = this.#peers;
    if (first === undefined) throw new Error('no peer is open yet');
    return first;
  }

  async open(settings: BenchPeerSettings): Promise<{ url: string; begin: number }> {
    const begin = now();
    const peer =
      settings.variant === 'plain'
        ? await BaselinePeer.open(settings.peers)
        : await RumeurPeer.open(settings);
    this.#peers.push(peer);
    return { url: peer.url, begin };
  }

  /** Resolves when each is connected to so many others. */
  async linked({ links, withinMs }: { links: number; withinMs: number }): Promise<void> {
    // One at a time: to ask all of them at every look would cost more than what is measured.
    do for (const peer of this.#peers) await waitForCount('links', () => peer.links(), links, withinMs);
    while ((await Promise.all(this.#peers.map(async (peer) => peer.links()))).some((count) => count < links));
  }

  /** Cuts all connections, and resolves when each peer has noticed. */
  async cut({ withinMs }: { withinMs: number }): Promise<void> {
    const before = await this.#opened.links();
    destroySockets();
    await Promise.all(
      this.#peers.map((peer) =>
        waitForCount('lost links', async () => before - (await peer.links()), 1, withinMs),
      ),
    );
  }

  /** One `set` a key, `inFlight` of them waiting for their acknowledgement at a time. */
  async write({ prefix, from, count, inFlight }: KeyLoad & { inFlight: number }): Promise<TimeSpan> {
    const peer = this.#opened;
    let next = from;
    const lane = async (): Promise<void> => {
      while (next < from + count) {
        const index = next++;
        const acknowledged = peer.set(buildKey(prefix, index), buildValue(index));
        if (acknowledged) await acknowledged;
        // What acknowledges at once must still let its sockets work.
        else if (index % inFlight === 0) await turn();
      }
    };
    const begin = now();
    await Promise.all(Array.from({ length: inFlight }, lane));
    return { begin, end: now() };
  }

  async load({ prefix, from, count }: KeyLoad): Promise<void> {
    for (let at = from; at < from + count; at += BATCH) {
      const length = Math.min(BATCH, from + count - at);
      const rows = Array.from({ length }, (_, i) => [buildKey(prefix, at + i), buildValue(at + i)] as const);
      await this.#opened.load(rows);
      await turn();
    }
  }

  /** When this peer holds so many keys. */
  async holds({ keys, withinMs }: { keys: number; withinMs: number }): Promise<number> {
    return waitForCount('keys', () => this.#opened.keys(), keys, withinMs);
  }

  /** Reads a sample and fails when a value is not the one that was written. */
  async verify({ prefix, from, count }: KeyLoad): Promise<void> {
    const step = Math.max(1, Math.floor(count / SAMPLES));
    for (let index = from; index < from + count; index += step) {
      const value = JSON.stringify(await this.#opened.get(buildKey(prefix, index)));
      if (value !== JSON.stringify(buildValue(index))) {
        throw new Error(`${buildKey(prefix, index)} holds ${value}, which the benchmark never wrote`);
      }
    }
  }

  /** From now on the runner is told how long each value with that prefix has been under way. */
  watch({ prefix }: { prefix: string }): Promise<void> {
    this.#opened.watch(prefix, ({ at }: BenchValue) => this.#notify(now() - at));
    return Promise.resolve();
  }

  /** @returns how long the acknowledgement took, milliseconds */
  async setOne({ prefix, index }: { prefix: string; index: number }): Promise<number> {
    const at = now();
    await this.#opened.set(buildKey(prefix, index), buildValue(index, at));
    return now() - at;
  }

  disconnect(): Promise<void> {
    const peer = this.#opened;
    if (canReconnect(peer)) peer.disconnect();
    return Promise.resolve();
  }

  reconnect(): Promise<{ begin: number; bytesBefore: number }> {
    const peer = this.#opened;
    const before = { begin: now(), bytesBefore: getWireBytes() };
    if (canReconnect(peer)) peer.reconnect();
    return Promise.resolve(before);
  }

  /** What this process has used so far: CPU milliseconds, kernel and all threads included, and bytes read and written. */
  usage(): Promise<ResourceUsage> {
    const { user, system } = process.cpuUsage();
    return Promise.resolve({ cpuMs: (user + system) / 1000, wireBytes: getWireBytes() });
  }

  /** Resident bytes of this process after garbage collection. */
  async memory(): Promise<number> {
    for (let i = 0; i < 4; i++) {
      globalThis.gc?.();
      await wait(100);
    }
    return process.memoryUsage().rss;
  }

  async close(): Promise<void> {
    await Promise.all(this.#peers.map((peer) => peer.close()));
  }
}

async function waitForCount(
  what: string,
  count: () => number | Promise<number>,
  goal: number,
  withinMs: number,
): Promise<number> {
  const until = now() + withinMs;
  for (;;) {
    const reachedNow = await count();
    const at = now();
    if (reachedNow >= goal) return at;
    if (at > until) throw new Error(`${reachedNow} of ${goal} ${what} after ${withinMs} ms`);
    await wait(POLL_MS);
  }
}

export type DriverMethod = keyof PeerDriver;
export type DriverArgument<M extends DriverMethod> = Parameters<PeerDriver[M]>[0];
export type DriverResult<M extends DriverMethod> = Awaited<ReturnType<PeerDriver[M]>>;

/** From the runner to a peer's process. */
export interface DriverCall {
  readonly id: number;
  readonly method: DriverMethod;
  readonly argument: unknown;
}

/** And back: an answer, an error, or that a watched value arrived. */
export type DriverMessage =
  | { readonly id: number; readonly answer: unknown }
  | { readonly id: number; readonly error: string }
  | { readonly latencyMs: number };
