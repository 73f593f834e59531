import { Buffer } from 'node:buffer';
import { toHex } from '../../../src/model/base/bytes.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { sealEntry, type UnsealedEntry } from '../../../src/model/entry.ts';
import { stampFromText, stampToText } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { decodeMessage, encodeMessage } from '../../../src/protocol/codec.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import type { MemberRecord } from '../../../src/protocol/member-records.ts';
import type { PeerMessage } from '../../../src/protocol/messages.ts';
import { STATUS_FIELDS } from '../../../src/protocol/member-records.ts';

/*
 * Converts messages to and from the JSON notation of their samples. In that notation:
 * - Hashes are hex strings, and stamps are 16 hex digits.
 * - Values are text.
 * - Vectors and contexts look like `{ writerId: "1-3,5-7" }`.
 * - Frames list their writes.
 */

type Described = Record<string, unknown>;

export const describeMessage = (bytes: Uint8Array): unknown => describe(decodeMessage(bytes));

/** @param described a result of `describeMessage` */
export const encodeDescribed = (described: Described): Uint8Array =>
  encodeMessage(revive('', described) as PeerMessage);

function describe(value: unknown): unknown {
  if (value instanceof Frame) return describeFrame(value);
  if (value instanceof VersionVector) return describeVector(value);
  if (value instanceof Uint8Array) return toHex(value);
  if (Array.isArray(value)) return value.map(describe);
  if (typeof value === 'bigint') return stampToText(value as never);
  if (typeof value !== 'object' || value === null) return value;
  const properties = Object.entries(value).map(([name, property]: [string, unknown]) => {
    if (name === 'value' && property instanceof Uint8Array) return [name, Buffer.from(property).toString()];
    return [name, describe(property)];
  });
  return Object.fromEntries(properties) as unknown;
}

const describeFrame = ({ bucket, writerId, entries }: Frame): Described => ({
  bucket,
  writerId,
  writes: entries.map(({ seq, stamp, key, value, context }) => describe({ seq, stamp, key, value, context })),
});

const describeVector = (vector: VersionVector): Described =>
  Object.fromEntries(
    [...vector.entries()].map(([writerId, set]) => {
      const pairs: string[] = [];
      for (let i = 0; i < set.length; i += 2) pairs.push(set.slice(i, i + 2).join('-'));
      return [writerId, pairs.join(',')];
    }),
  );

export function reviveVector(described: unknown): VersionVector {
  const rows = Object.entries(described as Record<string, string>);
  return new VersionVector(
    rows.map(([writerId, text]) => [writerId as WriterId, text.split(/[-,]/).map(Number)]),
  );
}

function reviveFrame(described: unknown): Frame {
  const { bucket, writerId, writes } = described as Record<'bucket' | 'writerId', never> & {
    writes: Described[];
  };
  const entries = writes.map((write) => sealEntry(revive('', { writerId, ...write }) as UnsealedEntry));
  return Frame.of(bucket, entries);
}

const VECTORS = new Set(['vector', 'gcWatermark', 'claims', 'context', 'dots', 'received']);
const HASHES = new Set(['vectorHash', 'stateHash', 'membersHash', 'sum', 'hash', 'base', 'payload']);
const STAMPS = new Set(['stamp', 'number', 'seenUpTo', 'borrowedUpTo', ...STATUS_FIELDS]);

function revive(name: string, value: unknown): unknown {
  if (VECTORS.has(name)) return reviveVector(value);
  if (name === 'frame') return reviveFrame(value);
  if (name === 'frames') return (value as unknown[]).map(reviveFrame);
  if (HASHES.has(name) && typeof value === 'string') return Buffer.from(value, 'hex');
  if (STAMPS.has(name)) return stampFromText(String(value));
  if (Array.isArray(value)) {
    return value.map((item) => {
      // A `vectorPart` lists vectors without their buckets.
      if (name === 'vectors' && !Array.isArray(item)) return reviveVector(item);
      if (!isVectorRow(item)) return revive('', item);
      const [bucket, vector] = item;
      return [bucket, reviveVector(vector)];
    });
  }
  if (typeof value !== 'object' || value === null) return value;
  const revived = Object.entries(value).map(([key, property]) => [key, revive(key, property)]);
  return Object.fromEntries(revived);
}

/** Returns whether `item` is a `[bucket, vector]` pair, as used in `vectors` and `members` messages. */
const isVectorRow = (item: unknown): item is [string, unknown] =>
  Array.isArray(item) && item.length === 2 && typeof item[0] === 'string' && typeof item[1] === 'object';

/** Parses an entry from the state hash example in the documentation. */
export const reviveEntry = (described: Described): UnsealedEntry => revive('', described) as UnsealedEntry;

/** Parses a member record from the roster hash example in the documentation. */
export const reviveRecord = (described: Described): MemberRecord => revive('', described) as MemberRecord;
