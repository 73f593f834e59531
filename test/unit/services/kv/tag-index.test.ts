import { describe, expect, test } from '@jest/globals';
import { compareUtf8 } from '../../../../src/model/base/compare-utf8.ts';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { lww } from '../../../../src/model/policies/lww.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import type { LogEvent } from '../../../../src/replica/core/inputs-and-effects.ts';
import type { StoreView } from '../../../../src/replica/state/store-interface.ts';
import { TagIndex } from '../../../../src/services/kv/tags/tag-index.ts';
import { TagIndexes } from '../../../../src/services/kv/tags/tag-indexes.ts';
import fc from '../../../tools/properties.ts';

const WRITER = 'o'.repeat(21) as WriterId;

function write(key: string, tags: readonly string[], seq = 1): Entry {
  const meta = tags.length > 0 ? { tags } : undefined;
  return sealEntry({ writerId: WRITER, seq, stamp: createStamp(seq), key, value: '1', meta });
}

test('a tag index lists what a scan would, however its load and the changes overlap', async () => {
  const keys = ['a', 'ab', 'b', '\uffff', '😀'];
  const tags = ['x', 'y', 'z'];
  const cell = fc.option(fc.array(fc.constantFrom(...tags), { maxLength: 3 }));
  const step = fc.record({ key: fc.constantFrom(...keys), next: cell, isLoad: fc.boolean() });
  const range = fc.record(
    { prefix: fc.constantFrom('', 'a'), after: fc.constantFrom(...keys), reverse: fc.boolean() },
    { requiredKeys: [] },
  );
  await fc.assert(
    fc.property(fc.array(step), fc.array(step), range, (history, steps, { prefix = '', after, reverse }) => {
      const stored = new Map<string, Cell>();
      for (const { key, next } of history) stored.set(key, next ? [write(key, next)] : []);
      const index = new TagIndex();
      for (const { key, next, isLoad } of steps) {
        const before = stored.get(key) ?? [];
        const now = next ? [write(key, next)] : [];
        if (isLoad) {
          index.add(key, before);
          continue;
        }
        stored.set(key, now);
        index.update(key, before, now);
      }
      for (const [key, current] of stored) index.add(key, current);

      const sign = reverse ? -1 : 1;
      const selected = keys
        .filter((key) => key.startsWith(prefix) && (!after || sign * compareUtf8(key, after) > 0))
        .sort((a, b) => sign * compareUtf8(a, b));
      for (const tag of tags) {
        const expected = selected.filter((key) => stored.get(key)?.[0]?.meta?.tags?.includes(tag));
        const found = index.findKeys(tag, { prefix, reverse: reverse === true, ...(after && { after }) });
        expect([...found]).toEqual(expected);
      }
      for (const [key, current] of stored) index.update(key, current, []);
      expect(index.bytes).toBe(0);
    }),
  );
});

describe('the tag indexes of a store', () => {
  function open(limitBytes: number) {
    const entries = Array.from({ length: 5_000 }, (_, i) => write(`k${i}`, [`own:${i}`, 'all'], i + 1));
    const view: StoreView = {
      get: (_bucket, key) => [entries[Number(key.slice(1))] as Entry],
      listTaggingWriters: () => [WRITER],
      withTags: (_bucket, _writerId, lo) => entries.slice(lo - 1),
      cells: () => [],
      dots: () => [],
      collectable: () => [],
    };
    const memory = { usedBytes: 0, limitBytes };
    const events: LogEvent[] = [];
    const source = {
      view: () => view,
      policy: () => lww,
      readMemory: () => memory,
      onLog: (event: LogEvent) => events.push(event),
    };
    return { indexes: new TagIndexes(source, 1_000), memory, events };
  }

  test('outgrow their guaranteed size while the heap has room, and give way when it fills', async () => {
    const { indexes, memory, events } = open(10_000_000);
    await indexes.whenBuilt(DEFAULT_BUCKET);
    expect([...(indexes.findCells(DEFAULT_BUCKET, 'all', {}) ?? [])]).toHaveLength(5_000);
    expect(events).toEqual([]);

    memory.usedBytes = memory.limitBytes;
    indexes.recordChanges({ bucket: DEFAULT_BUCKET, from: undefined, changes: [] });
    expect(indexes.findCells(DEFAULT_BUCKET, 'all', {})).toBeUndefined();
    expect(indexes.bytes).toBe(0);
    expect(events).toMatchObject([{ level: 'warn', event: 'tag-index-discarded' }]);
  });

  test('are not built ahead of a lookup in a nearly full heap', () => {
    const { indexes, memory } = open(10_000_000);
    memory.usedBytes = memory.limitBytes - 1;
    expect(indexes.prepare(DEFAULT_BUCKET)).toBeUndefined();
    expect(indexes.bytes).toBe(0);
  });

  test('stop a build that does not fit, and do not repeat it at once', async () => {
    const { indexes, events } = open(100_000);
    await indexes.whenBuilt(DEFAULT_BUCKET);
    expect(indexes.isBuilt(DEFAULT_BUCKET)).toBe(false);
    expect(indexes.bytes).toBe(0);
    expect(indexes.whenBuilt(DEFAULT_BUCKET)).toBeUndefined();
    expect(events).toHaveLength(1);
  });
});
