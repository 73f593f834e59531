import { describe, expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { type Cell, EMPTY_CELL } from '../../../../src/model/cell.ts';
import { dotToText } from '../../../../src/model/vector/dot.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { getPolicy } from '../../../../src/model/policies/get-policy.ts';
import { POLICIES, type PolicyName } from '../../../../src/model/policies/policy.ts';
import { STAMP_ZERO, createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { BUCKET, EPOCH, writerId } from '../builders.ts';
import { repairBoth, RepairPeer } from './sides.ts';

/**
 * One action of a writer. The writer puts a key, deletes a key, or receives all writes from writer `from`.
 */
interface WriterStep {
  readonly writer: number;
  readonly key: string;
  readonly kind: 'put' | 'delete' | 'sync';
  readonly from: number;
}

const WRITERS = ['x', 'y', 'z'];
const MAX_EVENTS = 25;

const event: fc.Arbitrary<WriterStep> = fc.record({
  writer: fc.nat(2),
  key: fc.constantFrom('k', 'l', 'm'),
  kind: fc.constantFrom('put', 'put', 'delete', 'sync', 'sync'),
  from: fc.nat(2),
});

/** Generates, for each write, whether a peer stores it. The peer has lost about one write in ten. */
const isStored = fc.nat(9).map((n) => n > 0);
const storedFlags = fc.array(isStored, { minLength: MAX_EVENTS, maxLength: MAX_EVENTS });

class Writer {
  readonly known = new Map<string, Entry>();
  readonly cells = new Map<string, Cell>();
  readonly vector = new VersionVector();
  #seq = 0;

  apply(name: PolicyName, entry: Entry): void {
    const { key, seq } = entry;
    this.known.set(dotToText(entry), entry);
    this.vector.add(entry.writerId, seq, seq);
    const after = getPolicy(name).admit(this.cells.get(key) ?? EMPTY_CELL, entry);
    if (after) this.cells.set(key, after);
  }

  write(name: PolicyName, letter: string, { key, kind }: WriterStep, at: number): void {
    const storeKey = name === 'set' ? `${key}\u0000member` : key;
    const cell = this.cells.get(storeKey) ?? EMPTY_CELL;
    const written = name === 'record' ? { [letter]: at } : `${letter}${at}`;
    const value = name === 'set' ? 'true' : JSON.stringify(written);
    // An `fww` bucket has no deletes, so the step becomes a put.
    const asksToDelete = kind === 'delete' && name !== 'fww';
    const put = { key: storeKey, value: asksToDelete ? null : value };
    const isIncrement = name === 'counter' && !asksToDelete;
    const op = isIncrement ? { key: storeKey, increment: 1 } : put;
    // In an `fww` bucket, a writer may write a key only if it has never seen that key.
    if (name === 'fww' && cell.length > 0) return;
    const state = { writerId: writerId(letter), firstSeq: 1, vector: this.vector, droppedUpTo: STAMP_ZERO };
    const stamp = createStamp(EPOCH + at);
    const records = { stamp, retentionMs: Infinity, findRemovedUpTo: () => STAMP_ZERO };
    const content = getPolicy(name).prepare(cell, op, { ...state, records });
    if (!content) return;
    const { above, ...rest } = content;
    if (above !== undefined) expect(above).toBeLessThan(stamp);
    const seq = ++this.#seq;
    this.apply(name, sealEntry({ key: storeKey, writerId: writerId(letter), seq, stamp, ...rest }));
  }
}

/** Returns all writes of a history, oldest first. */
function runHistory(name: PolicyName, events: readonly WriterStep[]): Entry[] {
  const writers = WRITERS.map(() => new Writer());
  events.forEach((step, at) => {
    const writer = writers[step.writer] as Writer;
    if (step.kind !== 'sync') {
      writer.write(name, WRITERS[step.writer] as string, step, at);
    } else {
      const source = writers[step.from] as Writer;
      for (const entry of source.known.values()) writer.apply(name, entry);
    }
  });
  const all = new Map(writers.flatMap(({ known }) => [...known]));
  return [...all.values()].sort((a, b) => (a.stamp < b.stamp ? -1 : 1));
}

/**
 * Creates a peer that stores only the writes for which the `has` callback returns true. The peer's version
 * vector still lists all the writes as received.
 */
function createSide(
  name: string,
  policy: PolicyName,
  writes: readonly Entry[],
  has: (i: number) => boolean,
): RepairPeer {
  const side = new RepairPeer(name, policy);
  side.applyWrites(...writes.filter((_, i) => has(i)));
  for (const { writerId: id, seq } of writes) side.cover(new VersionVector([[id, [seq, seq]]]));
  return side;
}

describe.each(POLICIES)('%s', (policy) => {
  test('two sides with equal vectors converge, whichever writes they lost', async () => {
    await fc.assert(
      fc.property(
        fc.array(event, { minLength: 1, maxLength: MAX_EVENTS }),
        storedFlags,
        storedFlags,
        (events, isStoredByA, isStoredByB) => {
          const writes = runHistory(policy, events);
          const a = createSide('A', policy, writes, (i) => isStoredByA[i] === true);
          const b = createSide('B', policy, writes, (i) => isStoredByB[i] === true);
          const storedByB = listEntries(b);
          const common = new Set(listEntries(a).filter((text) => storedByB.includes(text)));
          for (let round = 0; round < 3 && a.live !== b.live; round++) repairBoth(a, b);
          expect(a.live).toBe(b.live);
          expect(a.bucket.stateHash.toText()).toBe(b.bucket.stateHash.toText());
          for (const side of [a, b]) expect(side.isHashValid).toBe(true);
          // The repair must keep a write if both peers had it and no write in the full history supersedes it.
          const whole = createSide('C', policy, writes, () => true);
          for (const text of listEntries(whole)) {
            if (common.has(text)) expect(listEntries(a)).toContain(text);
          }
        },
      ),
      { numRuns: scaleRuns(60) },
    );
  });
});

const listEntries = (side: RepairPeer): string[] =>
  [...side.storage.cells(BUCKET, {})].flat().map((entry) => `${entry.key} ${dotToText(entry)}`);
