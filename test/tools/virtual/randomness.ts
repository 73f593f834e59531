import nodeCrypto, { hash } from 'node:crypto';
import { nanoid } from 'nanoid';
import { Random } from '../../../src/model/base/random.ts';
import { drawBytes } from '../seeds.ts';
import type { Patches } from './patches.ts';

/** The most characters that nanoid draws ahead. An id of this length leaves none. */
const NANOID_POOL_SIZE = 2 ** 15;

/** Makes `Math.random` and the random functions of node:crypto follow a seed. */
export class Randomness {
  #seed = '';
  /** Each use has its own generator, so a library that refills a pool at another moment shifts no other use. */
  readonly #generators = new Map<string, Random>();

  constructor(patches: Patches) {
    patches.defer(() => void nanoid(NANOID_POOL_SIZE));
    patches.replace(Math, 'random', () => () => this.#get('float').float());
    patches.replace(crypto, 'getRandomValues', () => (view: ArrayBufferView) => this.#fill(view));
    patches.replace(nodeCrypto, 'randomFillSync', () => this.#fill.bind(this));
    patches.replace(nodeCrypto, 'randomBytes', () => (size: number, done?: (...args: unknown[]) => void) => {
      const bytes = this.#fill(Buffer.alloc(size));
      if (done) process.nextTick(done, null, bytes);
      return bytes;
    });
    patches.replace(nodeCrypto, 'randomInt', () => (...limits: number[]) => {
      const [max = 0, min = 0] = limits.toReversed();
      return this.#get('integer').integer(min, max - 1);
    });
    for (const target of [crypto, nodeCrypto]) {
      patches.replace(target, 'randomUUID', () => () => this.#drawUuid());
    }
  }

  reseed(seed: string): void {
    nanoid(NANOID_POOL_SIZE);
    this.#seed = seed;
    this.#generators.clear();
  }

  #get(use: string): Random {
    return this.#generators.getOrInsertComputed(use, () => {
      const digest = hash('sha256', `${this.#seed} ${use}`, 'buffer');
      return Random.fromNumber(digest.readUIntBE(0, 6));
    });
  }

  #fill<T extends ArrayBufferView>(view: T, offset = 0, size = view.byteLength - offset): T {
    const bytes = drawBytes(size, this.#get(`${size} bytes`));
    new Uint8Array(view.buffer, view.byteOffset + offset, size).set(bytes);
    return view;
  }

  #drawUuid(): string {
    const hex = this.#fill(Buffer.alloc(15)).toString('hex');
    return hex.replace(/^(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-8$4-');
  }
}
