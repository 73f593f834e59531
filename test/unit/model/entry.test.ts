import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { isPermanent } from '../../../src/model/cell.ts';
import { isSameDot } from '../../../src/model/vector/dot.ts';
import {
  compareEntries,
  compareWrites,
  type Entry,
  isSameWrite,
  sealEntry,
  type UnsealedEntry,
} from '../../../src/model/entry.ts';
import { getPolicy } from '../../../src/model/policies/get-policy.ts';
import { lww } from '../../../src/model/policies/lww.ts';
import { type Stamp, createStamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';

/**
 * Generates entries from small ranges, so that ties are common. Two different writes may even share a version
 * (writer id and sequence number).
 */
const entry = fc
  .record({
    key: fc.constant('k'),
    writerId: fc.constantFrom('a', 'b').map((letter) => letter.repeat(21) as WriterId),
    seq: fc.integer({ min: 1, max: 3 }),
    stamp: fc.bigInt({ min: 1n, max: 3n }).map((n) => n as Stamp),
    value: fc.constantFrom(null, '1', '2'),
  })
  .map(sealEntry);

const same = (a: Entry, b: Entry): boolean => isSameDot(a, b) && isSameWrite(a, b);

describe('the order of writes', () => {
  test('is total and antisymmetric', async () => {
    await fc.assert(
      fc.property(entry, entry, (a, b) => {
        const forward = Math.sign(compareEntries(a, b));
        const backward = Math.sign(compareEntries(b, a));
        expect(forward + backward).toBe(0);
        const isTie = compareEntries(a, b) === 0;
        expect(isTie).toBe(same(a, b));
      }),
    );
  });

  test('is transitive', async () => {
    await fc.assert(
      fc.property(entry, entry, entry, (a, b, c) => {
        const [x, y, z] = [a, b, c].sort(compareEntries) as [Entry, Entry, Entry];
        expect(compareEntries(x, y)).toBeLessThanOrEqual(0);
        expect(compareEntries(y, z)).toBeLessThanOrEqual(0);
        expect(compareEntries(x, z)).toBeLessThanOrEqual(0);
      }),
    );
  });

  test('compares by stamp, then writer id, then sequence number, then checksum', () => {
    const base = sealEntry({
      key: 'k',
      writerId: 'b'.repeat(21) as WriterId,
      seq: 5,
      stamp: createStamp(5),
      value: null,
    });
    const vary = (change: Partial<Entry>): Entry => sealEntry({ ...base, ...change });
    expect(compareWrites(vary({ stamp: createStamp(6), seq: 1 }), base)).toBeGreaterThan(0);
    expect(compareWrites(vary({ writerId: 'a'.repeat(21) as WriterId, seq: 9 }), base)).toBeLessThan(0);
    expect(compareWrites(vary({ seq: 6 }), base)).toBeGreaterThan(0);
    expect(compareWrites(vary({ value: '1' }), base)).toBe(0);
    expect(compareEntries(vary({ value: '1' }), base)).not.toBe(0);
  });

  test('makes exactly one of two different writes win under lww', async () => {
    await fc.assert(
      fc.property(entry, entry, (a, b) => {
        expect(getPolicy('lww')).toBe(lww);
        const admitted = [lww.admit([b], a), lww.admit([a], b)].filter(Boolean);
        const winners = same(a, b) ? 0 : 1;
        expect(admitted).toHaveLength(winners);
      }),
    );
  });
});

describe('the checksum of an entry', () => {
  const base: UnsealedEntry = {
    key: 'Ville é',
    writerId: 'V1StGXR8_Z5jdHi6B-myT' as WriterId,
    seq: 7,
    stamp: createStamp(1_700_000_000_000, 3),
    value: '123456789',
  };
  const context = new VersionVector([[base.writerId, [1, 6]]]);
  const getChecksum = (change: Partial<UnsealedEntry>): number => sealEntry({ ...base, ...change }).check;

  /** Drops the two lowest bits of a checksum, which encode the kind of the entry. */
  const highBits = (sum: number): number => sum >>> 2;

  test('is the CRC-32 of the value followed by the hash of the context', () => {
    // The standard CRC-32 test vector for "123456789".
    expect(highBits(getChecksum({}))).toBe(highBits(0xcbf4_3926));
    expect(getChecksum({ value: null })).toBe(0);
    const valueAndContext = Buffer.concat([Buffer.from('123456789'), context.hash()]);
    expect(highBits(getChecksum({ context }))).toBe(highBits(crc32(valueAndContext)));
    expect(highBits(getChecksum({ value: null, context }))).toBe(highBits(crc32(context.hash())));
  });

  test('distinguishes a value from a tombstone, for any value and context', async () => {
    await fc.assert(
      fc.property(fc.json(), fc.option(fc.nat()), (json, seq) => {
        const fields = { ...base };
        if (seq !== null) fields.context = new VersionVector([[base.writerId, [1, seq + 1]]]);
        expect(isPermanent(sealEntry({ ...fields, value: json }))).toBe(true);
        expect(isPermanent(sealEntry({ ...fields, value: null }))).toBe(false);
      }),
    );
  });

  test('distinguishes writes that share a dot, when combined with the key and the stamp', () => {
    const changes: Partial<UnsealedEntry>[] = [
      { key: 'Ville e' },
      { stamp: createStamp(1_700_000_000_000, 4) },
      { value: '"Nice"' },
      { value: null },
      { context },
      { context: new VersionVector() },
    ];
    const all = [{}, ...changes].map((change) => sealEntry({ ...base, ...change }));
    for (const a of all) {
      for (const b of all) expect(isSameWrite(a, b)).toBe(a === b);
    }
  });
});
