import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { toHex } from '../../../src/model/base/bytes.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { SetHash, readHash128 } from '../../../src/model/state-hash.ts';
import { hashEntry } from '../../tools/hash-entry.ts';

const digest = fc.uint8Array({ minLength: 16, maxLength: 16 });
/** Edge cases for the addition. A digest with all bits set causes a carry in every word. */
const edge = fc.constantFrom(
  new Uint8Array(16).fill(0xff),
  new Uint8Array(16),
  new Uint8Array([1, ...new Array<number>(15).fill(0)]),
);
const digests = fc.array(fc.oneof(digest, edge), { maxLength: 20 });

function sum(list: readonly Uint8Array[]): SetHash {
  const setHash = new SetHash();
  for (const item of list) setHash.add(readHash128(Buffer.from(item)));
  return setHash;
}

/** A reference implementation of the sum, using bigints. Each hash is a 16-byte little-endian number. */
const model = (list: readonly Uint8Array[]): bigint =>
  list.reduce((total, bytes) => (total + toBigInt(bytes)) % 2n ** 128n, 0n);
const toBigInt = (bytes: Uint8Array): bigint =>
  bytes.reduceRight((total, byte) => total * 256n + BigInt(byte), 0n);

const entry = fc.record({
  key: fc.string({ unit: 'grapheme', maxLength: 9 }),
  writerId: fc.constantFrom('a', 'b').map((letter) => letter.repeat(21) as WriterId),
  seq: fc.maxSafeNat(),
  check: fc.nat(0xffff_ffff),
});
type Summand = Parameters<typeof hashEntry>[0];

function hashToBytes(summand: Summand): Uint8Array {
  const setHash = new SetHash();
  setHash.add(hashEntry(summand));
  return setHash.toBytes();
}

describe('SetHash', () => {
  test('is the sum of its members modulo 2^128, in any order', async () => {
    await fc.assert(
      fc.property(digests, (list) => {
        expect(toBigInt(sum(list).toBytes())).toBe(model(list));
        expect(sum([...list].reverse()).toText()).toBe(sum(list).toText());
      }),
    );
  });

  test('remove() undoes add()', async () => {
    await fc.assert(
      fc.property(digests, digests, (kept, removed) => {
        const setHash = sum([...removed, ...kept]);
        for (const item of removed) setHash.remove(readHash128(Buffer.from(item)));
        expect(setHash.toText()).toBe(sum(kept).toText());
      }),
    );
  });

  test('adds and removes the hash of an entry', async () => {
    await fc.assert(
      fc.property(fc.array(entry), entry, (others, added) => {
        const setHash = sum(others.map(hashToBytes));
        const before = setHash.toText();
        setHash.add(hashEntry(added));
        const expected = sum([...others, added].map(hashToBytes));
        expect(setHash.toText()).toBe(expected.toText());
        setHash.remove(hashEntry(added));
        expect(setHash.toText()).toBe(before);
      }),
    );
  });
});

describe('hashEntry', () => {
  const base = { key: 'Ville é', writerId: 'V1StGXR8_Z5jdHi6B-myT' as WriterId, seq: 7, check: 0xcbf4_3926 };

  test('returns stable, known values', () => {
    expect(toHex(hashToBytes(base))).toMatchInlineSnapshot(`"dc870012a721b50ec1bfe57163ca3433"`);
    expect(toHex(hashToBytes({ ...base, seq: 2 ** 53 - 1 }))).toMatchInlineSnapshot(
      `"8be9e7a8fce7e1e148727faca1396575"`,
    );
  });

  test('changes every word when any field changes', () => {
    const changes: Partial<Summand>[] = [
      { key: 'Ville e' },
      { writerId: 'V1StGXR8_Z5jdHi6B-myU' as WriterId },
      { seq: 8 },
      { seq: 7 + 2 ** 32 },
      { check: 0 },
    ];
    const terms = [{}, ...changes].map((change) => toHex(hashToBytes({ ...base, ...change })));
    for (const at of [0, 8, 16, 24]) {
      const words = terms.map((term) => term.slice(at, at + 8));
      expect(new Set(words).size).toBe(terms.length);
    }
  });

  test('gives 100,000 similar entries distinct 64-bit prefixes', () => {
    const halves = new Set<string>();
    for (let seq = 1; seq <= 100_000; seq++) {
      const hash = hashToBytes({ ...base, key: `k${seq}`, seq, check: seq % 8 });
      halves.add(toHex(hash.subarray(0, 8)));
    }
    expect(halves.size).toBe(100_000);
  });
});
