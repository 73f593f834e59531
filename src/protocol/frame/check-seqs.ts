import { malformed } from './layout.ts';

interface NumberedWrites {
  readonly count: number;
  readonly first: number;
  readonly last: number;
  readonly isDense: boolean;
  seq(i: number): number;
}

/**
 * Validates the sequence numbers of a frame. Even a duplicate frame needs this check, because its sequence numbers are
 * added to the local copy of the sender's version vector.
 * @throws MalformedMessage
 */
export function checkSeqs(frame: NumberedWrites): void {
  const { count, first, last } = frame;
  const isValid = Number.isSafeInteger(first) && first > 0 && Number.isSafeInteger(last);
  if (!isValid || frame.seq(0) !== first) throw malformed('an invalid sequence number');
  if (frame.isDense) return;
  for (let i = 1; i < count; i++) {
    if (frame.seq(i) <= frame.seq(i - 1)) throw malformed('writes out of order');
  }
}
