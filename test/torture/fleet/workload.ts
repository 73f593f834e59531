import { setTimeout as sleep } from 'node:timers/promises';
import { toRumeurError } from '../../../src/model/base/errors.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { eventually } from '../../tools/eventually.ts';
import type { FleetPeer, PeerFleet } from '../../tools/peer-fleet.ts';

const WRITE_INTERVAL_MS = 500;
/** Every fourth write is a delete. */
const WRITES_PER_DELETE = 4;
const PROGRESS_TIMEOUT_MS = 120_000;

/** A key is `unknown` if its last write was not acknowledged. */
type KeyState = 'present' | 'deleted' | 'unknown';

/** Writes twice per second at random peers. It sets each key once, to its own name, and deletes some later. */
export class FleetWorkload {
  readonly acknowledged = { sets: 0, deletes: 0 };
  /** The number of failed calls, by error code. */
  readonly failures = new Map<string, number>();
  readonly #fleet: PeerFleet;
  readonly #random: Random;
  readonly #keys = new Map<string, KeyState>();
  #isWriting = false;
  #writing: Promise<void> | undefined;

  constructor(fleet: PeerFleet, random: Random) {
    this.#fleet = fleet;
    this.#random = random;
  }

  resume(): void {
    this.#isWriting = true;
    this.#writing = this.#writeUntilPaused();
  }

  /** Resolves when no write is in flight. */
  async pause(): Promise<void> {
    this.#isWriting = false;
    await this.#writing;
  }

  async waitForWrites(count: number): Promise<void> {
    const countWrites = (): number => this.acknowledged.sets + this.acknowledged.deletes;
    const target = countWrites() + count;
    await eventually(`${count} more writes are acknowledged`, () => countWrites() >= target, {
      withinMs: PROGRESS_TIMEOUT_MS,
    });
  }

  /** Describes the first acknowledged write that the contents of a peer lack. */
  findMissingWrite(contents: ReadonlyMap<string, unknown>): string | undefined {
    for (const [key, state] of this.#keys) {
      if (state === 'present' && contents.get(key) !== key) return `lacks the acknowledged set of ${key}`;
      if (state === 'deleted' && contents.has(key)) return `lacks the acknowledged delete of ${key}`;
    }
    return undefined;
  }

  async #writeUntilPaused(): Promise<void> {
    const calls: Promise<void>[] = [];
    while (this.#isWriting) {
      const peer = this.#random.pick(this.#fleet.started);
      const isDelete = (calls.length + 1) % WRITES_PER_DELETE === 0;
      // A call to a killed peer must not delay the next write.
      if (peer) calls.push(this.#countFailure(isDelete ? this.#delete(peer) : this.#set(peer)));
      await sleep(WRITE_INTERVAL_MS);
    }
    await Promise.all(calls);
  }

  async #countFailure(call: Promise<void>): Promise<void> {
    try {
      await call;
    } catch (error) {
      const { code } = toRumeurError(error);
      this.failures.set(code, (this.failures.get(code) ?? 0) + 1);
    }
  }

  async #set({ db }: FleetPeer): Promise<void> {
    const key = `key-${this.#keys.size}`;
    this.#keys.set(key, 'unknown');
    await db.set(key, key);
    this.#keys.set(key, 'present');
    this.acknowledged.sets++;
  }

  async #delete({ db }: FleetPeer): Promise<void> {
    const present = [...this.#keys.keys()].filter((key) => this.#keys.get(key) === 'present');
    const key = this.#random.pick(present);
    // A delete is certain to win only if its peer has seen the set.
    if (key === undefined || !(await db.has(key))) return;
    this.#keys.set(key, 'unknown');
    await db.delete(key);
    this.#keys.set(key, 'deleted');
    this.acknowledged.deletes++;
  }
}
