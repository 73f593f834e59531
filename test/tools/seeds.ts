/**
 * The seeds of random tests. `RUMEUR_SEED` replays them. A test with a constant seed needs nothing from here,
 * because every run repeats it.
 */
import { randomInt } from 'node:crypto';
import { Random } from '../../src/model/base/random.ts';

const MAX_SEED = 1e9;

/** jest/run-file.mjs defines this function, and adds the seed to each failure of the test file. */
const { reportSeed = printSeed } = globalThis as { reportSeed?: (seed: number) => void };
let seed: number | undefined;

function printSeed(chosen: number): void {
  console.error(`Repeat the random choices with RUMEUR_SEED=${chosen}`);
}

function readInteger(variable: string): number | undefined {
  const text = process.env[variable];
  if (text === undefined) return undefined;
  if (!/^\d+$/.test(text)) throw new Error(`${variable} must be a whole number, got '${text}'`);
  return Number(text);
}

/** Returns the seed of this test file or program. Without `RUMEUR_SEED`, each run has another one. */
export function getSeed(): number {
  if (seed === undefined) {
    seed = readInteger('RUMEUR_SEED') ?? randomInt(1, MAX_SEED);
    reportSeed(seed);
  }
  return seed;
}

/** Each generator starts at the seed, so a test makes the same choices when it runs alone. */
export const createRandom = (): Random => Random.fromNumber(getSeed());

export function drawBytes(length: number, random = createRandom()): Buffer {
  const words = Uint32Array.from({ length: Math.ceil(length / 4) }, () => random.uint32());
  return Buffer.from(words.buffer, 0, length);
}

/** Returns `RUMEUR_SEEDS` consecutive seeds from `RUMEUR_SEED`, or from 1. The test must name the seed that fails. */
export function listSeeds(defaultCount: number): number[] {
  const first = readInteger('RUMEUR_SEED') ?? 1;
  const length = readInteger('RUMEUR_SEEDS') ?? defaultCount;
  return Array.from({ length }, (_, i) => first + i);
}
