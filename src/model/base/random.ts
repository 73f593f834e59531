import { rotateLeft } from './hashes.ts';

const UINT32_RANGE = 2 ** 32;
/** The first outputs are discarded, so that similar seeds give unrelated sequences. */
const WARM_UP_ROUNDS = 12;
/** 2^32 divided by the golden ratio. It gives a small seed a state with well-mixed bits. */
const SEED_PADDING = 0x9e3779b9;
const ID_LENGTH = 21;

/**
 * A seeded RNG for the deterministic layers: the same seed gives the same sequence. The algorithm is sfc32
 * (Chris Doty-Humphrey, PractRand), with 128 bits of state. Do not use it for secrets.
 */
export class Random {
  #a: number;
  #b: number;
  #c: number;
  #d: number;

  /** @param seed four 32-bit words. Production code takes them from the system's secure RNG. */
  constructor(seed: readonly [number, number, number, number]) {
    [this.#a, this.#b, this.#c, this.#d] = seed;
    for (let i = 0; i < WARM_UP_ROUNDS; i++) this.uint32();
  }

  static fromNumber(seed: number): Random {
    const lowWord = seed >>> 0;
    const highWord = Math.floor(seed / UINT32_RANGE) >>> 0;
    return new Random([SEED_PADDING, lowWord, highWord, 1]);
  }

  uint32(): number {
    // The parameters of sfc32. Below, `| 0` wraps a sum to 32 bits, and `>>> 0` makes it unsigned.
    const rightShift = 9;
    const leftShift = 3;
    const rotation = 21;
    const result = (this.#a + this.#b + this.#d) | 0;
    this.#d = (this.#d + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> rightShift);
    this.#b = (this.#c + (this.#c << leftShift)) | 0;
    this.#c = (rotateLeft(this.#c, rotation) + result) | 0;
    return result >>> 0;
  }

  /** A number in [0, 1). */
  float(): number {
    return this.uint32() / UINT32_RANGE;
  }

  /** Returns a duration between 50% and 150% of `averageMs`, so that peers do not all act at once. */
  jitter(averageMs: number): number {
    const minShare = 0.5;
    return averageMs * (minShare + this.float());
  }

  /** An integer in [low, high], both included. */
  integer(low: number, high: number): number {
    return low + Math.floor(this.float() * (high - low + 1));
  }

  /** Returns a random element, or `undefined` if the list is empty. */
  pick<T>(items: readonly T[]): T | undefined {
    return items[Math.floor(this.float() * items.length)];
  }

  /** Shuffles a list in place (Fisher-Yates). */
  shuffle(items: unknown[]): void {
    for (let i = items.length - 1; i > 0; i--) {
      const j = this.integer(0, i);
      const displaced = items[i];
      items[i] = items[j];
      items[j] = displaced;
    }
  }

  /** 21 characters of nanoid's alphabet. */
  id(): string {
    let text = '';
    for (let i = 0; i < ID_LENGTH; i++) text += ALPHABET.charAt(this.uint32() % ALPHABET.length);
    return text;
  }
}

const ALPHABET = 'useandom-26T198340PX75pxJACKVERYMINDBUSHWOLF_GQZbfghjklqvwyzrict';
