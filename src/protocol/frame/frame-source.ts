import type { Buffer } from 'node:buffer';

/** Reads the bytes of a frame that is no longer in memory. */
export interface FrameSource {
  /** @throws if the bytes cannot be read */
  read(at: number, length: number): Buffer;
  /** Like `read`, for a caller that may read the adjacent bytes next. */
  scan?(at: number, length: number): Buffer;
  /** Reports that the bytes read differ from the bytes written. Always throws. */
  reportCorruption(location: string): never;
}
