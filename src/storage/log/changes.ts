import { without } from '../../model/cell.js';
import type { Frame } from '../../protocol/frame/frame.js';
import { Grouped } from '../../protocol/frame/group.js';
import type { Put } from '../../replica/state/batch.js';
import type { Index } from '../index/index.js';
import type { Placed } from '../index/frame-location.js';
import type { ChangeNote } from '../state/metadata-records.js';

/** The frames and the note of a record that does to a store what these puts say. */
export function toFrames(puts: readonly Put[]): { frames: Frame[]; note: ChangeNote } {
  const [alone, beside] = [new Grouped(), new Grouped()];
  const gone: ChangeNote['gone'] = [];
  for (const { bucket, key, before, after } of puts) {
    const come = without(after, before);
    const isWhole = come.length === 1 && after.length === 1;
    for (const entry of come) (isWhole ? alone : beside).add(bucket, entry);
    if (!isWhole) for (const { origin, seq } of without(before, after)) gone.push([bucket, key, origin, seq]);
  }
  const joined = beside.frames();
  return {
    frames: [...alone.frames(), ...joined],
    note: {
      ...(joined.length === 0 ? {} : { beside: joined.length }),
      ...(gone.length === 0 ? {} : { gone }),
    },
  };
}

/**
 * Does to the index what a record says: when it is written and when it is read again.
 * @param isNew whether nothing stands under any key of the frames, and none comes twice
 */
export function apply(
  index: Index,
  segment: number,
  frames: readonly Frame[],
  { beside = 0, gone = [] }: ChangeNote,
  isNew = false,
): Placed[] {
  for (const [bucket, key, origin, seq] of gone) index.remove(bucket, key, { origin, seq });
  const alone = frames.length - beside;
  return frames.map((frame, i) =>
    index.take(frame, segment, i >= alone ? 'beside' : isNew ? 'new' : 'alone'),
  );
}
