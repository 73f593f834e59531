import type { PackedValues } from './encode.ts';

/** A value in a frame that is in memory. */
interface FramedValue {
  readonly frame: { readonly values: Buffer };
  readonly valueStart: number;
  readonly valueEnd: number;
  readonly valueBytes: number;
}

/** Packs values by copying their bytes from other frames. Adjacent values are copied together. */
export function packBytes(writes: readonly FramedValue[]): PackedValues {
  let end = 0;
  const ends = writes.map(({ valueBytes }) => {
    end += valueBytes;
    return end;
  });
  return {
    ends,
    copyTo(bytes, at) {
      let firstUncopied = 0;
      for (let i = 0; i < writes.length; i++) {
        const { frame, valueEnd } = writes[i] as FramedValue;
        const next = writes[i + 1];
        const isNextAdjacent = next?.frame === frame && next.valueStart === valueEnd;
        if (isNextAdjacent) continue;
        const { valueStart } = writes[firstUncopied] as FramedValue;
        at += frame.values.copy(bytes, at, valueStart, valueEnd);
        firstUncopied = i + 1;
      }
    },
  };
}
