import { describe, expect, test } from '@jest/globals';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import type { PutOp } from '../../../../src/model/write-op.ts';
import { counter } from '../../../../src/model/policies/counter.ts';
import { buildReadContext } from '../../../../src/model/policies/client-causal-context.ts';
import { siblings } from '../../../../src/model/policies/siblings.ts';
import type { Policy } from '../../../../src/model/policies/policy.ts';
import { STAMP_ZERO, createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';

const WRITERS = 10_000;
const writer = (n: number): WriterId => String(n).padStart(21, 'w') as WriterId;
const cell = Array.from({ length: WRITERS }, (_, n) =>
  sealEntry({ key: 'k', writerId: writer(n), seq: 1, stamp: createStamp(n + 1), value: '[1,0]' }),
);
const vector = VersionVector.fromDots(cell);

/**
 * Performs a write, and returns the entries that another peer stores for the key after receiving that write.
 */
function write(policy: Policy, op: PutOp): Cell {
  const writerId = writer(WRITERS);
  const content = policy.prepare(cell, op, { writerId, firstSeq: 1, vector, droppedUpTo: STAMP_ZERO }, cell);
  const entry = sealEntry({
    key: 'k',
    writerId,
    seq: 1,
    stamp: createStamp(WRITERS + 1),
    value: op.value,
    context: content?.context,
  });
  const bytes = Frame.of(DEFAULT_BUCKET, [entry]).withHops(1);
  const [received] = Frame.open(bytes).entries;
  return policy.admit(cell, received as Entry) ?? cell;
}

describe('a key that 10,000 writers have written', () => {
  test('has all its siblings replaced by one write that passes the context from a read', () => {
    const remaining = write(siblings, { key: 'k', value: '2', context: buildReadContext(cell) });
    expect(remaining.length).toBe(1);
  });

  test('can be deleted if it is a counter', () => {
    expect(write(counter, { key: 'k', value: null }).length).toBe(1);
  });
});
