import { withoutShadowed } from '../../../src/model/renewals-and-invalidations.ts';
import { isIntervals } from '../../../src/model/base/intervals.ts';
import { equalBytes } from '../../../src/model/base/bytes.ts';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { hasPermanent, isPermanent } from '../../../src/model/cell.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { SetHash } from '../../../src/model/state-hash.ts';
import { hashEntry } from '../../tools/hash-entry.ts';
import { isInternalRecordKey } from '../../../src/model/idempotency-record-keys.ts';
import { RANGE_SHIFTS, type RangeLevel } from '../../../src/protocol/hash-tree-blocks.ts';
import type { BucketState } from '../../../src/replica/core/bucket-state.ts';
import { getExpiry } from '../../../src/model/ttl.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';

const LEVELS: readonly RangeLevel[] = [0, 1, 2];

/** Checks that the store's entries and indexes agree with the replica's counters and hashes. */
export function checkStore(peer: SimPeer): void {
  for (const bucket of peer.replica.core.buckets.values()) {
    const { name } = bucket;
    const fail = (text: string): never => {
      throw new Violation('store', `${peer.url}, bucket '${name}': ${text}`);
    };
    for (const [writerId, set] of [...bucket.vector.entries(), ...bucket.gcWatermark.entries()]) {
      if (!isIntervals(set)) fail(`has malformed intervals for ${writerId}`);
    }
    const cells = [...peer.view.cells(name, {})];
    const entries = cells.flat();
    const keys = cells
      .map((cell) => bucket.policy.resolve(withoutShadowed(cell)))
      .filter(hasPermanent).length;
    const collectable = entries.filter(
      (entry) => !isPermanent(entry) && !isInternalRecordKey(entry.key),
    ).length;
    if (keys !== bucket.permanentKeys) fail(`counts ${bucket.permanentKeys} keys but stores ${keys}`);
    if (collectable !== bucket.collectable) {
      fail(`counts ${bucket.collectable} collectable entries but stores ${collectable}`);
    }
    const sum = new SetHash();
    for (const entry of entries) {
      if (isPermanent(entry)) sum.add(hashEntry(entry));
    }
    if (sum.toText() !== bucket.stateHash.toText()) fail('the state hash does not match the entries');
    const ttlSum = new SetHash();
    for (const entry of entries) {
      if (getExpiry(entry) < Infinity && !isInternalRecordKey(entry.key)) ttlSum.add(hashEntry(entry));
    }
    if (!equalBytes(ttlSum.toBytes(), bucket.hashTree.ttl.read(-1))) {
      fail('the TTL hash does not match the entries');
    }
    const byWriterId = new Map<WriterId, Entry[]>();
    for (const entry of entries) {
      const earlier = byWriterId.get(entry.writerId) ?? [];
      byWriterId.set(entry.writerId, [...earlier, entry]);
    }
    for (const [writerId] of bucket.vector.entries()) {
      const own = byWriterId.get(writerId) ?? [];
      checkIndexes(peer, name, writerId, own, fail);
      for (const level of LEVELS) checkSums(bucket, writerId, level, own, fail);
    }
    for (const writerId of byWriterId.keys()) {
      if (bucket.vector.get(writerId).length === 0) fail(`holds entries of ${writerId} and covers none`);
    }
  }
}

function checkIndexes(
  { view }: SimPeer,
  name: BucketName,
  writerId: WriterId,
  entries: readonly Entry[],
  fail: (text: string) => never,
): void {
  const rows = [...view.dots(name, writerId, 1, Number.MAX_SAFE_INTEGER, 'rising')];
  const expected = entries.toSorted((a, b) => a.seq - b.seq);
  const isSame =
    rows.length === expected.length &&
    rows.every(({ seq, key }, i) => seq === expected[i]?.seq && key === expected[i].key);
  if (!isSame) {
    const text = (list: readonly { seq: number; key: string }[]): string =>
      list.map(({ seq, key }) => `${seq}=${key}`).join(' ');
    fail(`the dot index of ${writerId} lists ${text(rows)} instead of ${text(expected)}`);
  }
  const marked = [...view.collectable(name, writerId, 1, Number.MAX_SAFE_INTEGER)].map(({ seq }) => seq);
  const collectable = expected.filter((entry) => !isPermanent(entry));
  if (marked.join() !== collectable.map(({ seq }) => seq).join()) {
    fail(
      `the tombstone index of ${writerId} lists ${marked.join(' ')}, not ${collectable.map(dotToText).join(' ')}`,
    );
  }
}

function checkSums(
  { hashTree }: BucketState,
  writerId: WriterId,
  level: RangeLevel,
  entries: readonly Entry[],
  fail: (text: string) => never,
): void {
  const expected = new Map<number, SetHash>();
  for (const entry of entries) {
    if (!isPermanent(entry)) continue;
    const index = Math.floor(entry.seq / 2 ** RANGE_SHIFTS[level]);
    const sum = expected.get(index) ?? new SetHash();
    sum.add(hashEntry(entry));
    expected.set(index, sum);
  }
  for (const { index, sum } of hashTree.blocks(writerId, level, 0, Number.MAX_SAFE_INTEGER)) {
    const own = expected.get(index);
    if (!own || !equalBytes(own.toBytes(), sum)) {
      fail(`the hash of block ${level}/${index} of ${writerId} does not match its entries`);
    }
    expected.delete(index);
  }
  if (expected.size > 0) fail(`no sum for block ${level}/${[...expected.keys()].join(' ')} of ${writerId}`);
}
