import { Buffer } from 'node:buffer';
import type { BucketName } from '../../model/base/ids.ts';
import type { Entry } from '../../model/entry.ts';
import { buildFrames } from '../../protocol/frame/frame-builder.ts';
import { type BackupBlock, BLOCK_KINDS, encodeBlocks } from './blocks.ts';
import { type BackupHeader, encodeHeader } from './header.ts';

/** Entries of one bucket. All entries of a key must be in the same group. */
export interface EntryGroup {
  readonly bucket: BucketName;
  readonly entries: readonly Entry[];
}

type EntryGroups = AsyncIterable<EntryGroup> | Iterable<EntryGroup>;

/** Encodes a backup, with one block for each group. It takes a group only when the caller needs more bytes. */
export const writeBackup = (header: BackupHeader, groups: EntryGroups): AsyncGenerator<Uint8Array, void> =>
  encodeBlocks(buildBlocks(header, groups));

async function* buildBlocks(header: BackupHeader, groups: EntryGroups): AsyncIterable<BackupBlock> {
  yield { kind: BLOCK_KINDS.header, content: encodeHeader(header) };
  for await (const { bucket, entries } of groups) {
    const frames = buildFrames(bucket, entries).map((frame) => frame.withHops(0));
    if (frames.length > 0) yield { kind: BLOCK_KINDS.entries, content: Buffer.concat(frames) };
  }
}
