import { getOrCreate } from '../../src/model/base/collections.js';
import { decodeMessage } from '../../src/protocol/codec.js';
import { getMessageType } from '../network.js';

/** The write on its way over one link. Peers are places; times are whole milliseconds since the write. */
export interface WriteCopy {
  readonly from: number;
  readonly to: number;
  readonly sentMs: number;
  readonly ms: number;
  readonly hops: number;
  /** It was asked for: by a graft, or by anti-entropy. */
  readonly isLate: boolean;
}

/** How a write has spread; copies are in the order in which they came. */
export interface WriteSpread {
  /** The first to come to each peer. */
  readonly needed: readonly WriteCopy[];
  /** Those that came to a peer that had it. */
  readonly duplicates: readonly WriteCopy[];
  /** Messages sent that only say that there is such a write: what trees pay in place of copies. */
  readonly announcements: number;
}

/** One direction of a link. */
interface Transit {
  /** They come in the order in which they left. */
  readonly underWay: Pick<WriteCopy, 'sentMs' | 'isLate'>[];
  wasAsked: boolean;
}

/** Notes each copy of one write, in a world where no other is under way. */
export class WriteTracer {
  readonly #hops: Map<number, number>;
  readonly #ways = new Map<string, Transit>();
  readonly needed: WriteCopy[] = [];
  readonly duplicates: WriteCopy[] = [];

  constructor(writer: number) {
    this.#hops = new Map([[writer, 0]]);
  }

  /** Only of messages that will arrive. */
  sent(from: number, to: number, bytes: Uint8Array, sentMs: number): void {
    if (!containsWrite(bytes)) return;
    const { underWay, wasAsked } = this.#way(from, to);
    underWay.push({ sentMs, isLate: wasAsked || getMessageType(bytes) === 'chunk' });
  }

  delivered(from: number, to: number, bytes: Uint8Array, ms: number): void {
    if (getMessageType(bytes) === 'graft') this.#way(to, from).wasAsked = true;
    if (!containsWrite(bytes)) return;
    const [sent, before] = [this.#way(from, to).underWay.shift(), this.#hops.get(from)];
    if (!sent || before === undefined) throw new Error(`another write is under way from ${from} to ${to}`);
    const copy = { from, to, ...sent, ms, hops: before + 1 };
    if (this.#hops.has(to)) this.duplicates.push(copy);
    else {
      this.needed.push(copy);
      this.#hops.set(to, copy.hops);
    }
  }

  #way(from: number, to: number): Transit {
    return getOrCreate(this.#ways, `${from} ${to}`, () => ({ underWay: [], wasAsked: false }));
  }
}

function containsWrite(bytes: Uint8Array): boolean {
  if (getMessageType(bytes) !== 'chunk') return getMessageType(bytes) === 'push';
  const message = decodeMessage(bytes);
  return message.type === 'chunk' && message.frames.length > 0;
}
