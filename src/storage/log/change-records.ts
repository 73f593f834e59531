import { without } from '../../model/cell.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import { FrameBuilder } from '../../protocol/frame/frame-builder.ts';
import { type CellChange, type StoreBatch, wipesBucket } from '../../replica/state/store-interface.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { FrameLocation } from '../index/writer-frames.ts';
import type { StoreMetadata } from '../metadata/store-metadata.ts';
import type { ChangeMetadata } from '../metadata/metadata-records.ts';
import { encodeRemovals } from '../metadata/stored-removals.ts';

/** The content of a change record. */
interface Change {
  readonly frames: readonly Frame[];
  readonly metadata: ChangeMetadata;
}

/** Applies a batch to the index and the metadata. Returns the content of its change record. */
export function commitBatch(
  index: LogIndex,
  state: StoreMetadata,
  segment: number,
  batch: StoreBatch,
): Change {
  const { frames, metadata }: Change = batch.frames
    ? { frames: batch.frames, metadata: {} }
    : buildChange(batch.puts);
  if (batch.copies) {
    metadata.copyStates = batch.copies;
    state.putCopies(batch.copies);
  }
  applyChange(index, segment, frames, metadata, batch.areNew);
  for (const frame of frames) state.cover(frame);
  if (batch.removalChanges) {
    for (const change of batch.removalChanges) state.removals.apply(change, segment);
    metadata.removalChanges = batch.removalChanges.map(encodeRemovals);
  }
  const stateChanges = state.applyBatch(batch);
  return { frames, metadata: Object.assign({}, metadata, stateChanges) };
}

/** Converts changes of keys to the frames and metadata of one change record. */
export function buildChange(puts: readonly CellChange[]): Change {
  const replacing = new FrameBuilder();
  const siblings = new FrameBuilder();
  const removed: ChangeMetadata['removed'] = [];
  for (const { bucket, key, before, after } of puts) {
    const added = without(after, before);
    const replacesCell = added.length === 1 && after.length === 1;
    if (replacesCell) {
      for (const entry of added) replacing.add(bucket, entry);
      continue;
    }
    for (const entry of added) siblings.add(bucket, entry);
    for (const { writerId, seq } of without(before, after)) removed.push([bucket, key, writerId, seq]);
  }
  const siblingFrames = siblings.frames();
  const metadata: ChangeMetadata = {};
  if (siblingFrames.length > 0) metadata.siblingFrames = siblingFrames.length;
  if (removed.length > 0) metadata.removed = removed;
  return { frames: [...replacing.frames(), ...siblingFrames], metadata };
}

/**
 * Applies a change record to the index, both on commit and during replay.
 * @param isNew whether the keys in the frames are distinct and not yet in the index
 */
export function applyChange(
  index: LogIndex,
  segment: number,
  frames: readonly Frame[],
  { siblingFrames = 0, removed = [], copyStates = [] }: ChangeMetadata,
  isNew = false,
): FrameLocation[] {
  for (const row of copyStates) {
    if (wipesBucket(row)) index.wipe(row.bucket);
  }
  for (const [bucket, key, writerId, seq] of removed) index.remove(bucket, key, { writerId, seq });
  const firstSiblingFrame = frames.length - siblingFrames;
  const replacingMode = isNew ? 'new' : 'replace';
  return frames.map((frame, i) => {
    const mode = i < firstSiblingFrame ? replacingMode : 'sibling';
    return index.addFrame(frame, segment, mode);
  });
}
