import { afterEach, expect, test } from '@jest/globals';
import { ShardedMap } from '../../../src/model/base/sharded-map.ts';
import { findOldGenerationLimit, type JsHeap } from '../../../src/runtime/js-heap.ts';
import { createLoadCheck, MemoryMonitor } from '../../../src/runtime/memory-monitor.ts';

const MIB = 2 ** 20;

/**
 * A fake heap of 100 bytes, so that each byte is one percent. It contains a store's index, other application
 * data and garbage.
 */
class SmallHeap implements JsHeap {
  readonly maxBytes = 100;
  indexBytes = 0;
  reclaimableBytes = 0;
  otherBytes = 10;
  garbageBytes = 0;
  compactions = 0;
  notifyCollected = (): void => undefined;

  readUsedBytes(): number {
    return this.indexBytes + this.otherBytes + this.garbageBytes;
  }

  onCollected(listener: () => void): () => void {
    this.notifyCollected = listener;
    return () => undefined;
  }

  collect(): Promise<void> {
    this.garbageBytes = 0;
    return Promise.resolve();
  }

  compact(): Promise<void> {
    this.compactions++;
    this.indexBytes -= this.reclaimableBytes;
    this.reclaimableBytes = 0;
    return Promise.resolve();
  }
}

const monitors: MemoryMonitor[] = [];
afterEach(() => monitors.splice(0).forEach((monitor) => monitor.close()));

function openMonitor(): { heap: SmallHeap; monitor: MemoryMonitor; events: string[] } {
  const heap = new SmallHeap();
  const events: string[] = [];
  const monitor = new MemoryMonitor(heap, {
    heap,
    heapPercent: 65,
    onChange: ({ event }) => events.push(event),
    onError: (error) => events.push(String(error)),
  });
  monitors.push(monitor);
  monitor.measure();
  return { heap, monitor, events };
}

test('derives the state from the index size, ignores garbage, and applies hysteresis', () => {
  const { heap, monitor, events } = openMonitor();
  // The usage is the index plus 10 other bytes. The sizes 68 and 54 are just below a threshold.
  const states = [39, 40, 55, 70, 68, 54, 52, 0].map((bytes) => {
    Object.assign(heap, { indexBytes: bytes, garbageBytes: 20 });
    monitor.update();
    return monitor.state;
  });
  expect(states).toEqual(['ok', 'warning', 'full', 'critical', 'critical', 'full', 'warning', 'ok']);
  const transitions = ['warning', 'full', 'critical', 'full', 'warning', 'ok'];
  expect(events).toEqual(transitions.map((state) => `memory-${state}`));
});

test('counts the memory of the application after a garbage collection', () => {
  const { heap, monitor } = openMonitor();
  heap.otherBytes = 70;
  heap.notifyCollected();
  expect(monitor.status).toEqual({ state: 'full', usedBytes: 70, limitBytes: 65, indexBytes: 0 });
});

test('measures the heap again before the limit is reached if keys use more memory than their index entries', async () => {
  const { heap, monitor } = openMonitor();
  Object.assign(heap, { indexBytes: 15, otherBytes: 52 });
  monitor.update();
  await Promise.resolve();
  expect(monitor.state).toBe('full');
});

test('compacts small commits only near the limit', () => {
  const { heap, monitor } = openMonitor();
  const compactions = [10, 45].map((indexBytes) => {
    Object.assign(heap, { indexBytes, reclaimableBytes: 5 });
    monitor.update();
    return heap.compactions;
  });
  expect(compactions).toEqual([0, 1]);
});

test('opens a store despite garbage, and fails with LIMIT_REACHED if its keys do not fit', async () => {
  const heap = Object.assign(new SmallHeap(), { indexBytes: 72, garbageBytes: 10 });
  const check = createLoadCheck(heap, 65);
  await check(72);
  heap.indexBytes = 78;
  await expect(check(78)).rejects.toMatchObject({ code: 'LIMIT_REACHED' });
});

test.each<[flags: string, heapMiB: number, workerMiB: number | undefined, limitMiB: number]>([
  ['--max-old-space-size=128', 176, undefined, 128],
  ['--max-old-space-size=512 --max_old_space_size=128', 176, undefined, 128],
  ['--max-old-space-size-percentage=3', 336, undefined, 240],
  ['--max_old_space_size_percentage 2.5 --max-old-space-size=100', 296, undefined, 200],
  ['', 112, 64, 64],
  ['--max-semi-space-size=100', 1000, undefined, 700],
  ['', 1000, undefined, 950],
])(
  'computes the limit for the flags "%s", a heap of %i MB and a worker limit of %s as %i MB',
  (flags, heap, worker, limit) => {
    expect(findOldGenerationLimit(flags, heap * MIB, 8000 * MIB, worker)).toBe(limit * MIB);
  },
);

test('a sharded map keeps its entries when it splits and shrinks', () => {
  const map = new ShardedMap<number>();
  for (let i = 0; i < 70_000; i++) map.set(`key${i}`, i);
  map.set('key1', -1);
  expect(map.delete('key2')).toBe(true);
  expect(map.delete('key2')).toBe(false);
  expect(map.size).toBe(69_999);
  expect(map.get('key1')).toBe(-1);
  expect(map.get('key2')).toBeUndefined();
  expect(map.get('key69999')).toBe(69_999);
  const consistent = [...map].filter(([key, value]) => map.get(key) === value);
  expect(consistent).toHaveLength(69_999);
  for (let i = 3; i < 60_000; i++) map.delete(`key${i}`);
  expect(map.size).toBe(10_002);
  expect([...map].length).toBe(10_002);
  expect(map.get('key60000')).toBe(60_000);
});
