import { describe, expect, jest, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import { compareWrites, type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { dotToText } from '../../../../src/model/vector/dot.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { MissingEntries } from '../../../../src/replica/anti-entropy/missing-entries.ts';
import { LogIndex } from '../../../../src/storage/index/log-index.ts';

class ScannedStore {
  readonly index = new LogIndex();
  readonly covered = new VersionVector();
  readonly #vector = new VersionVector();
  readonly #missing: MissingEntries;

  constructor(superseder: 'newer' | 'older') {
    const bucket = { name: DEFAULT_BUCKET, vector: this.#vector, policy: { superseder } };
    this.#missing = new MissingEntries(this.index, bucket, this.covered);
  }

  /** A second write of one version restores its entry without a change of the vector, as a repair does. */
  write(writer: number, seq: number, key: string): void {
    const writerId = String(writer).padStart(21, 'w') as WriterId;
    const entry = sealEntry({ writerId, seq, stamp: createStamp(seq + writer), key, value: '1' });
    this.index.addFrame(Frame.of(DEFAULT_BUCKET, [entry]), 1, 'replace');
    this.#vector.add(writerId, seq, seq);
  }

  readChunk(size: number): string[] {
    const entries: Entry[] = [];
    for (const entry of this.#missing.scan()) {
      if (entries.length === size) break;
      entries.push(entry);
    }
    this.covered.merge(VersionVector.fromDots(entries));
    return entries.map(dotToText);
  }
}

describe('MissingEntries', () => {
  const write = fc.record({ writer: fc.nat(4), seq: fc.integer({ min: 1, max: 6 }) });
  const rounds = fc.array(fc.record({ writes: fc.array(write), size: fc.nat(4) }));

  test.each(['newer', 'older'] as const)(
    'sees the writes between two scans, %s first',
    async (superseder) => {
      await fc.assert(
        fc.property(rounds, (list) => {
          const store = new ScannedStore(superseder);
          for (const { writes, size } of list) {
            for (const { writer, seq } of writes) store.write(writer, seq, `k${writer + 2 * seq}`);
            const current = [...store.index.all(DEFAULT_BUCKET)].flat().sort(compareWrites);
            const missing = current.filter((entry) => !store.covered.covers(entry));
            if (superseder === 'newer') missing.reverse();
            expect(store.readChunk(size)).toEqual(missing.slice(0, size).map(dotToText));
          }
        }),
      );
    },
  );

  test('does not visit every past writer for every chunk', () => {
    const writers = 200;
    const store = new ScannedStore('newer');
    for (let writer = 0; writer < writers; writer++) store.write(writer, 1, `k${writer}`);
    const visit = jest.spyOn(store.index, 'getStampRange');
    for (let chunk = 0; chunk < 20; chunk++) store.readChunk(10);
    expect(store.covered.size).toBe(writers);
    expect(visit.mock.calls.length).toBeLessThan(2 * writers);
  });
});
