import type { Buffer } from 'node:buffer';

/** Where the bytes of a frame rest that are no longer at hand. */
export interface FrameSource {
  /** @throws when they cannot be read */
  read(at: number, length: number): Buffer;
  /** What is read there is not what was written. @throws always */
  reportCorruption(what: string): never;
}
