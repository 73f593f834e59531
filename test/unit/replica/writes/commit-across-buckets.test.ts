import { describe, expect, test } from '@jest/globals';
import type { BucketName } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import type { LocalOp } from '../../../../src/model/write-op.ts';
import { collectEntries } from '../../../../src/protocol/frame/frame-builder.ts';
import type { Effects, ReplicaInput } from '../../../../src/replica/core/inputs-and-effects.ts';
import { BUCKET, op, peerId, request, TestReplica, writerId } from '../builders.ts';
import { TestStore } from '../store.ts';

const STOCK = 'stock' as BucketName;

/** A replica whose flushes complete only when the test says so. */
class Till extends TestReplica {
  readonly #marks: number[] = [];

  constructor(letter = 't') {
    const store = new TestStore({ peerId: peerId(letter.toUpperCase()), writerId: writerId(letter) });
    super({ buckets: { [BUCKET]: { policy: 'lww' }, [STOCK]: { policy: 'counter' } } }, store);
  }

  override handle(input: ReplicaInput): Effects {
    if (input.kind !== 'flushed') return super.handle(input);
    this.#marks.push(input.mark);
    return super.handle({ kind: 'wake' });
  }

  flushOldest(): void {
    super.handle({ kind: 'flushed', mark: this.#marks.shift() ?? 0 });
    this.advance(0);
  }

  sell(id: string, stockOps: LocalOp[] = [{ key: 'latte', increment: -1 }], idempotencyKey?: string) {
    const withKey = (first: LocalOp) => (idempotencyKey ? { ...first, idempotencyKey } : first);
    const writes = [
      { bucket: BUCKET, ops: [withKey({ key: id, value: '1' })], partCount: 2 },
      { bucket: STOCK, ops: stockOps.map((stockOp, i) => (i === 0 ? withKey(stockOp) : stockOp)) },
    ];
    return this.handle({ kind: 'writes', writes });
  }

  takePushedKeys(): string[] {
    return this.sent('push').flatMap(({ frame }) => collectEntries([frame]).map(({ key }) => key));
  }
}

describe('a commit across buckets', () => {
  test('is one change of the store, with one timestamp', () => {
    const till = new Till();
    const { persist, writeOutcomes } = till.sell('order');
    expect(persist?.puts.map(({ key }) => key)).toEqual(['order', 'latte']);
    expect(writeOutcomes).toMatchObject([[{ found: false }], [{ sum: -1 }]]);
    expect(till.storage.get(STOCK, 'latte')[0]?.stamp).toBe(till.get('order')?.stamp);
  });

  test('changes nothing if its last op is rejected', () => {
    const till = new Till();
    const tooMuch = { key: 'latte', increment: Number.MAX_SAFE_INTEGER };
    const { writeOutcomes } = till.sell('order', [tooMuch, tooMuch]);
    expect(writeOutcomes).toMatchObject([{ code: 'VALUE_INVALID' }, { code: 'VALUE_INVALID' }]);
    expect(till.data).toEqual({});
    expect(till.storage.get(STOCK, 'latte')).toEqual([]);
  });
});

describe('before its flush, a commit across buckets', () => {
  test('is not pushed, nor announced', () => {
    const till = new Till();
    till.connect('O');
    till.sell('order');
    till.advance(500);
    expect(till.takePushedKeys()).toEqual([]);
    expect(till.sent('have')).toEqual([]);
    till.flushOldest();
    expect(till.takePushedKeys()).toEqual(['order', 'latte']);
  });

  test('is not pushed within a later total', () => {
    const till = new Till();
    till.connect('O');
    till.sell('order');
    till.handle({ kind: 'writes', writes: [{ bucket: STOCK, ops: [{ key: 'latte', increment: 10 }] }] });
    expect(till.takePushedKeys()).toEqual([]);
    till.flushOldest();
    till.flushOldest();
    expect(till.takePushedKeys()).toEqual(['order', 'latte', 'latte']);
  });

  test('is not sent in a delta, which later commits do not delay', () => {
    const till = new Till();
    till.sell('first');
    till.receive(till.connect('O'), request());
    till.advance(0);
    till.sell('second');
    expect(till.sent('chunk')).toEqual([]);
    till.flushOldest();
    const entries = till.sent('chunk').flatMap(({ frames }) => collectEntries(frames));
    expect(entries.map(({ key }) => key)).toEqual(['first']);
  });

  test('is not sent in the response to a repair', () => {
    const till = new Till();
    const link = till.connect('O');
    const older = sealEntry(op('o', 1, -1000, 'order'));
    till.receiveWrites(link, older);
    till.sell('order');
    till.receive(link, { type: 'listing', request: 1, n: 1, bucket: BUCKET, items: [older] });
    till.advance(0);
    expect(till.sent('answer')).toEqual([]);
    till.flushOldest();
    expect(till.sent('answer')[0]?.frames).toHaveLength(1);
  });
});

describe('the retry of a commit across buckets at another peer', () => {
  test.each([0, 1])('waits for the other part after part %i, and then writes nothing', (first) => {
    const till = new Till();
    till.connect('O');
    till.sell('order', undefined, 'sale');
    till.flushOldest();
    const pushes = till.sent('push');
    const office = new Till('o');
    const link = office.connect('T');
    office.receive(link, ...pushes.splice(first, 1));
    expect(office.sell('order', undefined, 'sale').writeOutcomes?.[0]).toMatchObject({ code: 'CATCHING_UP' });
    office.receive(link, ...pushes);
    const { persist, writeOutcomes } = office.sell('order', undefined, 'sale');
    expect(writeOutcomes?.[1]).toMatchObject([{ sum: -1 }]);
    expect(persist).toBeUndefined();
  });
});
