import type { Gate } from './call-guard.js';
import { PeerReads } from './peer-reads.js';
import type { SnapshotHandle } from '../contract/types/rows.js';

/** All buckets as they were at one moment, whatever is written meanwhile. Close it when it is read: until then it keeps what is replaced. */
export class Snapshot extends PeerReads {
  readonly #end: () => void;

  /** @internal */
  constructor({ reads, end }: SnapshotHandle, gate: Gate) {
    super(reads, gate);
    this.#end = end;
  }

  /** Lets go of it. What is read from it afterwards may be newer. */
  close(): void {
    this.#end();
  }

  /** Closes it at the end of a block: `using snapshot = await peer.snapshot()`. */
  [Symbol.dispose](): void {
    this.close();
  }
}
