/**
 * The id of a bucket that is created at run time has three parts, all in base 36:
 *
 * | part | characters | meaning |
 * |---|---|---|
 * | series | 9 | chosen at random by the process that created the bucket |
 * | serial | 1 or more | counts the buckets that this process has created |
 * | settings | 3 | the policy and the shard count |
 *
 * The serials of deleted buckets form ranges, which the catalog stores instead of one statement for each.
 */
import type { Random } from '../base/random.ts';
import { POLICIES, type PolicyName } from '../policies/policy.ts';

const RADIX = 36;
const SERIES_LENGTH = 9;
const SETTINGS_LENGTH = 3;
/** The number of characters that fit into a 32-bit seed. */
const SEED_LENGTH = 6;

export const SERIES = /^[a-z0-9]{9}$/;

export interface BucketNumber {
  readonly series: string;
  readonly serial: number;
}

/**
 * Returns the id of a definition. Its last three characters encode the policy and the shard count. No
 * revision can therefore change them, in whatever order the statements arrive.
 */
export function createBucketId(prefix: string, policy: PolicyName, shards = 0): string {
  const policyDigit = POLICIES.indexOf(policy).toString(RADIX);
  const shardDigits = shards.toString(RADIX).padStart(2, '0');
  return prefix + policyDigit + shardDigits;
}

/** Returns `undefined` for an id without a serial, such as that of a config bucket. */
export function parseBucketNumber(id: string): BucketNumber | undefined {
  const serial = parseInt(id.slice(SERIES_LENGTH, -SETTINGS_LENGTH), RADIX);
  return serial > 0 ? { series: id.slice(0, SERIES_LENGTH), serial } : undefined;
}

/** Returns a number that differs between buckets, so that their layouts prefer different peers. */
export function toLayoutSeed(id: string): number {
  const serial = parseBucketNumber(id)?.serial ?? 0;
  return parseInt(id.slice(0, SEED_LENGTH), RADIX) + serial;
}

/**
 * Issues the ids of one process. The series is never stored: a copied or rolled-back disk would issue its
 * serials again, and a new bucket would then count as deleted.
 */
export class BucketIds {
  readonly #random: Random;
  #series: string | undefined;
  #serial = 1;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Returns the next id without using up its serial. */
  peek(policy: PolicyName, shards: number | undefined): string {
    const pickDigit = (): string => this.#random.integer(0, RADIX - 1).toString(RADIX);
    this.#series ??= Array.from({ length: SERIES_LENGTH }, pickDigit).join('');
    return createBucketId(this.#series + this.#serial.toString(RADIX), policy, shards);
  }

  /** Call it once the bucket exists. A serial without a bucket would split a range of deletions forever. */
  advance(): void {
    this.#serial++;
  }
}
