import { getOrCreate } from '../../src/model/base/collections.ts';
import { decodeMessage } from '../../src/protocol/codec.ts';
import { getMessageType } from '../sim-network.ts';

/**
 * One transmission of the write over a link. `from` and `to` are peer indexes. Times are whole milliseconds
 * since the write.
 */
export interface WriteCopy {
  readonly from: number;
  readonly to: number;
  readonly sentMs: number;
  readonly ms: number;
  readonly hops: number;
  /** Whether the receiver had to request this copy, with a graft or through anti-entropy. */
  readonly isLate: boolean;
}

/** How a write spread. Copies are listed in order of arrival. */
export interface WriteSpread {
  /** The first copy that reached each peer. */
  readonly needed: readonly WriteCopy[];
  /** Copies that reached a peer which already had the write. */
  readonly duplicates: readonly WriteCopy[];
  /** The number of `have` messages. With a broadcast tree, peers send these instead of duplicate copies. */
  readonly announcements: number;
}

/** One direction of a link. */
interface Transit {
  /** Copies in flight, in FIFO order. */
  readonly inFlight: Pick<WriteCopy, 'sentMs' | 'isLate'>[];
  wasRequested: boolean;
}

/** Records every copy of one write. No other write may be in flight. */
export class WriteTracer {
  readonly #hops: Map<number, number>;
  readonly #transits = new Map<string, Transit>();
  readonly needed: WriteCopy[] = [];
  readonly duplicates: WriteCopy[] = [];

  constructor(writer: number) {
    this.#hops = new Map([[writer, 0]]);
  }

  /** Records a sent message. Do not call this method for a message that will be lost. */
  sent(from: number, to: number, bytes: Uint8Array, sentMs: number): void {
    if (!containsWrite(bytes)) return;
    const { inFlight, wasRequested } = this.#getTransit(from, to);
    inFlight.push({ sentMs, isLate: wasRequested || getMessageType(bytes) === 'chunk' });
  }

  delivered(from: number, to: number, bytes: Uint8Array, ms: number): void {
    if (getMessageType(bytes) === 'graft') this.#getTransit(to, from).wasRequested = true;
    if (!containsWrite(bytes)) return;
    const sent = this.#getTransit(from, to).inFlight.shift();
    const before = this.#hops.get(from);
    if (!sent || before === undefined) {
      throw new Error(`an untraced write is in flight from peer ${from} to peer ${to}`);
    }
    const copy = { from, to, ...sent, ms, hops: before + 1 };
    if (this.#hops.has(to)) {
      this.duplicates.push(copy);
    } else {
      this.needed.push(copy);
      this.#hops.set(to, copy.hops);
    }
  }

  #getTransit(from: number, to: number): Transit {
    return getOrCreate(this.#transits, `${from} ${to}`, () => ({ inFlight: [], wasRequested: false }));
  }
}

function containsWrite(bytes: Uint8Array): boolean {
  const type = getMessageType(bytes);
  if (type === 'push') return true;
  if (type !== 'chunk') return false;
  const message = decodeMessage(bytes);
  return message.type === 'chunk' && message.frames.length > 0;
}
