import type { OriginId } from '../../model/base/ids.js';
import { validateFrame } from '../frame/validate.js';
import { Frame } from '../frame/frame.js';
import { MAX_OPERATIONS } from '../limits.js';
import { MalformedMessage } from '../malformed.js';
import { bytes, type Field, listOf } from './fields.js';

/** Frames in the bytes in which they travel alone. Of each origin the seqs rise from frame to frame, so that no dot comes twice. */
export const frames: Field<readonly Frame[]> = {
  write: (list, to) => void to.push(list.map((frame) => frame.bytes)),
  read(from) {
    const latest = new Map<OriginId, number>();
    let count = 0;
    const next = (opened: Frame): Frame => {
      validateFrame(opened);
      count += opened.count;
      if (count > MAX_OPERATIONS) throw new MalformedMessage('too many operations');
      if (opened.first <= (latest.get(opened.origin) ?? 0)) throw new MalformedMessage('frames out of order');
      latest.set(opened.origin, opened.last);
      return opened;
    };
    const frame: Field<Frame> = {
      write: () => undefined,
      read: (list) => next(Frame.open(bytes.read(list))),
    };
    return listOf(frame, MAX_OPERATIONS).read(from);
  },
};
