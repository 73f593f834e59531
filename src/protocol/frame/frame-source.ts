import type { Buffer } from 'node:buffer';

/** Where the bytes of a frame rest that are no longer at hand. */
export interface Shelf {
  /** @throws when they cannot be read */
  read(at: number, length: number): Buffer;
  /** What is read there is not what was written. @throws always */
  damaged(what: string): never;
}
