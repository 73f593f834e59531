import { expect } from '@jest/globals';
import type { Random } from '../../src/model/base/random.ts';
import type { LocalOp } from '../../src/model/write-op.ts';

/** Each value names the creations that its writer saw. Each creation has a field of its own, which stays. */
export type Fields = Record<string, { readonly n: number; readonly origins: readonly string[] }>;

const FIELD_COUNT = 6;

const listOrigins = (record: Fields = {}): string[] =>
  Object.keys(record).filter((name) => name.startsWith('created'));

/** Draws the writes of one record, and checks what readers see. Each write must be later than the previous one. */
export class RecordHistory {
  readonly #key: string;
  readonly #random: Random;
  readonly #deletedOrigins = new Set<string>();
  /** The result of all writes in their order. It is known only while nothing is deleted. */
  #expected: Fields | undefined;
  #mayDelete = true;
  #n = 0;

  constructor(key: string, random: Random) {
    this.#key = key;
    this.#random = random;
  }

  /** @param record what all peers now see */
  stopDeleting(record: Fields | undefined): void {
    this.#mayDelete = false;
    this.#expected = record;
  }

  /** @param copy the record at the writing peer */
  draw(copy: Fields | undefined): LocalOp {
    const key = this.#key;
    const n = ++this.#n;
    const name = `field${this.#random.integer(1, FIELD_COUNT)}`;
    if (this.#mayDelete && this.#random.float() < 0.15) {
      for (const origin of listOrigins(copy)) this.#deletedOrigins.add(origin);
      return { key, value: null };
    }
    if (!copy) {
      const value = { n, origins: [`created${n}`] };
      const record = { [`created${n}`]: value, [name]: value };
      this.#expected = { ...this.#expected, ...record };
      return { key, value: JSON.stringify(record) };
    }
    const isRemoval = name in copy && this.#random.float() < 0.3;
    const value = isRemoval ? undefined : { n, origins: listOrigins(copy) };
    const change = (record: Fields | undefined): string => JSON.stringify({ ...record, [name]: value });
    this.#expected = JSON.parse(change(this.#expected)) as Fields;
    if (this.#random.float() < 0.3) return { key, value: change(copy) };
    return { key, patch: [[name, value ? JSON.stringify(value) : null]], maxBytes: Infinity };
  }

  /** Expects no field without the record that it was written to. */
  expectWhole(record: Fields | undefined): void {
    const present = listOrigins(record);
    const missing = Object.values(record ?? {})
      .flatMap(({ origins }) => origins)
      .filter((origin) => !present.includes(origin));
    const isEmpty = record !== undefined && present.length === 0;
    if (isEmpty || missing.length > 0) throw new Error(`a part of a record shows: ${JSON.stringify(record)}`);
  }

  /** For a peer that has all writes. */
  expectFinal(record: Fields | undefined): void {
    this.expectWhole(record);
    expect(listOrigins(record).filter((origin) => this.#deletedOrigins.has(origin))).toEqual([]);
    if (!this.#mayDelete) expect(record).toEqual(this.#expected);
  }
}
