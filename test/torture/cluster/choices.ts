import { Random } from '../../../src/model/base/random.ts';

/** The random choices of a seed. */
export class Choices {
  readonly #random: Random;

  constructor(seed: number) {
    this.#random = Random.fromNumber(seed);
  }

  /** Both bounds are included. */
  integer(low: number, high: number): number {
    return this.#random.integer(low, high);
  }

  chance(probability: number): boolean {
    return this.#random.float() < probability;
  }

  /** Returns `undefined` for an empty list. */
  oneIfAny<T>(items: readonly T[]): T | undefined {
    return this.#random.pick(items);
  }

  one<T>(items: readonly T[]): T {
    const item = this.oneIfAny(items);
    if (item === undefined) throw new Error('cannot choose from an empty list');
    return item;
  }

  /** Returns about half of the items, and at least one. */
  subset<T>(items: readonly T[]): T[] {
    const required = this.one(items);
    return items.filter((item) => item === required || this.chance(0.5));
  }

  shuffle<T>(items: readonly T[]): T[] {
    const shuffled: T[] = [];
    for (const item of items) shuffled.splice(this.integer(0, shuffled.length), 0, item);
    return shuffled;
  }

  /** Returns the seed of an independent sequence of choices. */
  nextSeed(): number {
    return this.#random.uint32();
  }
}
