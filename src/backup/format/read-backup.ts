/**
 * Reads and validates backups. The reader detects a defect only when it reaches the affected block, so a
 * caller that writes the data must run `verifyBackup` first.
 */
import { isUtf8 } from 'node:buffer';
import { isCompactJson } from '../../plumbing/json/compact-json.ts';
import { isJson } from '../../model/base/is-json.ts';
import { BINARY_MARK } from '../../model/base/stored-value.ts';
import { isInternalRecordKey } from '../../model/base/idempotency-key-prefix.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { type Cell, getCellKey, isPermanent } from '../../model/cell.ts';
import { isTombstoneChecksum } from '../../model/entry-checksum.ts';
import { compareEntries, type Entry } from '../../model/entry.ts';
import type { PolicyName } from '../../model/policies/policy.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import { HEADER_END } from '../../model/policies/record-codec.ts';
import { hashWrite, SetHash } from '../../model/state-hash.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import { FRAME_LENGTH_OFFSET, malformed, readHeaderSize } from '../../protocol/frame/layout.ts';
import { validateFrame } from '../../protocol/frame/validate.ts';
import { Frame } from '../../protocol/frame/frame.ts';
import { MAX_MESSAGE_BYTES, MAX_OPERATIONS } from '../../protocol/limits.ts';
import { type BackupBlock, BLOCK_KINDS, createInvalidError, decodeBlocks } from './blocks.ts';
import { type BackupBucket, type BackupHeader, decodeHeader, getDisplayName } from './header.ts';

/** The maximum number of entries in a block. It limits the memory that decoding allocates. */
const MAX_BLOCK_ENTRIES = 2 * MAX_OPERATIONS;

/** Some keys of a bucket, each with all of its entries. The keys of a backup are in no particular order. */
export interface BackupChunk {
  readonly bucket: BackupBucket;
  readonly cells: readonly Cell[];
}

export interface OpenBackup {
  readonly header: BackupHeader;
  /** The chunks, in the order of the header's buckets. The caller must iterate it, and only once. */
  readonly chunks: AsyncIterable<BackupChunk>;
}

interface BucketCounts {
  readonly policy: PolicyName;
  /** The user keys that have a stored value, even an expired one. Each member of a set counts as a key. */
  keys: number;
  /** All entries, including tombstones and internal entries. */
  entries: number;
}

export interface BackupSummary {
  readonly header: BackupHeader;
  /** The size of the backup. */
  readonly bytes: number;
  /** The counts by the user's name of each bucket. */
  readonly buckets: Readonly<Record<string, Readonly<BucketCounts>>>;
}

/** Reads only the header, and closes the source. @throws RumeurError `BACKUP_INVALID` */
export async function readHeader(bytes: AsyncIterable<Uint8Array>): Promise<BackupHeader> {
  const blocks = decodeBlocks(bytes);
  return takeHeader(blocks).finally(() => blocks.return());
}

/**
 * @param expectedId the id that an earlier read of the same location has returned
 * @throws RumeurError `BACKUP_INVALID`, here or while the caller iterates `chunks`; `INVALID_STATE` if the
 *   backup has another id
 */
export async function readBackup(bytes: AsyncIterable<Uint8Array>, expectedId?: string): Promise<OpenBackup> {
  const blocks = decodeBlocks(bytes);
  try {
    const header = await takeHeader(blocks);
    if (expectedId !== undefined && header.id !== expectedId) {
      throw new RumeurError('INVALID_STATE', 'the backup was replaced by another backup during the restore', {
        hint: 'nothing was written; run the command again',
      });
    }
    return { header, chunks: readChunks(header, blocks) };
  } catch (error) {
    await blocks.return();
    throw error;
  }
}

async function takeHeader(blocks: AsyncGenerator<BackupBlock, void>): Promise<BackupHeader> {
  const { value: first } = await blocks.next();
  if (first?.kind !== BLOCK_KINDS.header) throw createInvalidError('corrupt', 'it has no header');
  return decodeHeader(first.content);
}

async function* readChunks(
  { buckets }: BackupHeader,
  blocks: AsyncIterable<BackupBlock>,
): AsyncIterable<BackupChunk> {
  const hashes = buckets.map(() => new SetHash());
  const withRecords = buckets.filter(({ policy }) => getPolicy(policy).mergesFields);
  const recordBuckets = new Set(withRecords.map(({ name }) => name));
  let index = 0;
  for await (const block of blocks) {
    const frames = decodeFrames(block, recordBuckets);
    const blockBucket = frames[0]?.bucket;
    // The blocks follow the order of the header. An empty bucket has none.
    while (index < buckets.length && buckets[index]?.name !== blockBucket) {
      index++;
    }
    const bucket = buckets[index];
    const hash = hashes[index];
    const mixesBuckets = frames.some((frame) => frame.bucket !== blockBucket);
    if (!bucket || !hash || mixesBuckets) {
      throw createInvalidError('corrupt', 'its blocks do not match the buckets in its header');
    }
    const cells = new Map<string, Entry[]>();
    for (const { entries } of frames) {
      for (const entry of entries) {
        if (isPermanent(entry)) hash.add(hashWrite(entry.writerId, entry.seq, entry.key, entry.check));
        cells.getOrInsertComputed(entry.key, () => []).push(entry);
      }
    }
    for (const cell of cells.values()) cell.sort(compareEntries);
    yield { bucket, cells: [...cells.values()] };
  }
  const wrong = buckets.find(({ hash }, i) => hash !== hashes[i]?.toText());
  if (wrong) throw createInvalidError('corrupt', `the entries of '${wrong.name}' do not match its hash`);
}

function decodeFrames({ kind, content }: BackupBlock, recordBuckets: ReadonlySet<string>): Frame[] {
  if (kind !== BLOCK_KINDS.entries) throw createInvalidError('corrupt', `unexpected block of kind ${kind}`);
  const frames: Frame[] = [];
  try {
    let rest = content;
    let entries = 0;
    while (rest.length > 0) {
      if (readHeaderSize(rest) === undefined) throw malformed('a wrong length');
      const length = rest.readUInt32LE(FRAME_LENGTH_OFFSET);
      if (length > MAX_MESSAGE_BYTES) throw malformed('a wrong length');
      const frame = Frame.open(rest.subarray(0, length));
      entries += frame.count;
      if (entries > MAX_BLOCK_ENTRIES) throw malformed('too many writes for its block');
      validateFrame(frame);
      checkValues(frame, recordBuckets.has(frame.bucket));
      frames.push(frame);
      rest = rest.subarray(length);
    }
  } catch (error) {
    throw error instanceof MalformedMessage ? createInvalidError('corrupt', error.message) : error;
  }
  return frames;
}

/** A rebuild stores these values as they are, so this is where they enter the cluster. */
function checkValues(frame: Frame, hasRecords: boolean): void {
  const { values } = frame;
  for (let i = 0; i < frame.count; i++) {
    const value = values.subarray(frame.valueEnd(i - 1), frame.valueEnd(i));
    if (value.length === 0 || value[0] === BINARY_MARK) continue;
    if (!isUtf8(value)) throw malformed('a value that is not UTF-8');
    const json = hasRecords ? value.subarray(value.indexOf(HEADER_END) + 1) : value;
    const isValid = isCompactJson(json, Infinity) || isJson(json.toString());
    if (!isValid) throw malformed('a value that is not JSON');
  }
}

/**
 * Reads a whole backup, and checks every checksum and the hash of each bucket.
 * @throws RumeurError `BACKUP_INVALID`
 */
export async function verifyBackup(source: AsyncIterable<Uint8Array>): Promise<BackupSummary> {
  const parts = passVerified(source);
  for (;;) {
    const next = await parts.next();
    if (next.done === true) return next.value;
  }
}

/** Like `verifyBackup`, but also yields the bytes. It ends without an error only if the backup is valid. */
export async function* passVerified(
  source: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, BackupSummary> {
  // The bytes that the reader has consumed, and that the caller has not received yet.
  const parts: Uint8Array[] = [];
  let bytes = 0;
  async function* collect(): AsyncIterable<Uint8Array> {
    for await (const part of source) {
      bytes += part.length;
      parts.push(part);
      yield part;
    }
  }
  const { header, chunks } = await readBackup(collect());
  const displayNames = new Map(header.buckets.map(({ name }) => [name, getDisplayName(header, name)]));
  const buckets = Object.fromEntries(
    header.buckets.map(({ name, policy }) => [
      displayNames.get(name) as string,
      { policy, keys: 0, entries: 0 },
    ]),
  );
  for await (const { bucket, cells } of chunks) {
    const displayName = displayNames.get(bucket.name) as string;
    const summary = buckets[displayName] as BucketCounts;
    const policy = getPolicy(bucket.policy);
    for (const cell of cells) {
      const key = getCellKey(cell);
      summary.entries += cell.length;
      if (isInternalRecordKey(key)) continue;
      if (policy.isReserved?.(key)) continue;
      const hasValue = cell.some(({ check }) => !isTombstoneChecksum(check));
      if (hasValue) summary.keys++;
    }
    yield* parts.splice(0);
  }
  yield* parts;
  return { header, bytes, buckets };
}
