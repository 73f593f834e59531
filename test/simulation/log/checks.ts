import { compareUtf8 } from '../../../src/model/base/compare-utf8.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { Random } from '../../../src/model/base/random.ts';
import type { Entry } from '../../../src/model/entry.ts';
import type { LogIndex } from '../../../src/storage/index/log-index.ts';
import { Violation } from '../violation.ts';
import { formatCell, type ModelStore } from './model-store.ts';

function assertSame(what: string, actual: string, expected: string): void {
  if (actual !== expected) throw new Violation('memory', `${what} is\n${actual}\nbut should be\n${expected}`);
}

export function checkCell(index: LogIndex, model: ModelStore, bucket: BucketName, key: string): void {
  assertSame(`${bucket}/${key}`, formatCell(index.get(bucket, key)), formatCell(model.get(bucket, key)));
}

/**
 * Picks a random writer, and checks the index that orders that writer's writes by sequence number. Also
 * checks the list of that writer's tombstones.
 */
export function checkDots(index: LogIndex, model: ModelStore, bucket: BucketName, random: Random): void {
  const entries = [...model.bucket(bucket).cells.values()].flat();
  const writerId = random.pick(entries)?.writerId;
  if (writerId === undefined) return;
  const lo = random.integer(1, 8);
  const hi = random.float() < 0.5 ? Number.MAX_SAFE_INTEGER : lo + random.integer(0, 20);
  const own = entries.filter((entry) => entry.writerId === writerId && entry.seq >= lo && entry.seq <= hi);
  own.sort((a, b) => a.seq - b.seq);
  const text = (rows: Iterable<Pick<Entry, 'seq' | 'stamp' | 'key'>>): string =>
    [...rows].map(({ seq, stamp, key }) => `${seq} ${stamp} ${key}`).join('\n');
  assertSame('rising', text(index.dots(bucket, writerId, lo, hi, 'rising')), text(own));
  assertSame('falling', text(index.dots(bucket, writerId, lo, hi, 'falling')), text([...own].reverse()));
  const collectable = own.filter(({ value }) => value === null);
  assertSame(
    'the list of collectable entries',
    text(index.collectable(bucket, writerId, lo, hi)),
    text(collectable),
  );
}

/** Checks that a range scan returns the keys in UTF-8 byte order. */
export function checkOrder(index: LogIndex, model: ModelStore, bucket: BucketName, random: Random): void {
  const all = [...model.bucket(bucket).cells.keys()].sort(compareUtf8);
  const after = random.pick(all);
  const start = random.pick(all);
  const prefix = random.float() < 0.5 ? undefined : start?.slice(0, 1);
  const range: { after?: string; prefix?: string } = {};
  let expected = all;
  if (after !== undefined) {
    range.after = after;
    expected = expected.filter((key) => compareUtf8(key, after) > 0);
  }
  if (prefix !== undefined) {
    range.prefix = prefix;
    expected = expected.filter((key) => key.startsWith(prefix));
  }
  const found = [...index.cells(bucket, range)].map((cell) => cell[0]?.key);
  assertSame(`the keys with ${prefix} after ${after}`, found.join(' '), expected.join(' '));
}
