import { firstWhere } from '../../model/base/lower-bound.js';
import type { Entry } from '../../model/entry.js';
import type { DotOrder } from '../../replica/core/store-view.js';
import type { Placed } from './frame-location.js';

/**
 * The frames of one origin in the order of seqs: the index of dots. Nearly always each ends before the next one begins, as
 * they are written and compacted in that order.
 */
export class OriginFrames {
  /** By their first seqs. */
  #frames: Placed[] = [];
  /** The greatest seq in each of them and all before it. */
  #reach: number[] = [];

  add(placed: Placed): void {
    const at = this.#firstAbove(placed.frame.first);
    this.#frames.splice(at, 0, placed);
    this.#reach.splice(at, 0, 0);
    this.#measureFrom(at);
  }

  /** Takes out those of a segment. @returns whether any are left */
  forget(segment: number): boolean {
    const rest = this.#frames.filter((placed) => placed.segment !== segment);
    if (rest.length < this.#frames.length) {
      this.#frames = rest;
      this.#reach = rest.map(() => 0);
      this.#measureFrom(0);
    }
    return rest.length > 0;
  }

  #measureFrom(from: number): void {
    let reach = this.#reach[from - 1] ?? 0;
    for (let i = from; i < this.#frames.length; i++) {
      reach = Math.max(reach, (this.#frames[i] as Placed).frame.last);
      // From here on nothing has changed.
      if (this.#reach[i] === reach) return;
      this.#reach[i] = reach;
    }
  }

  /**
   * What the frames hold from `lo` to `hi`, by seq.
   * @param open gives what is wanted of a frame, rising by seq; it is called when that is due
   */
  *entries(lo: number, hi: number, order: DotOrder, open: (placed: Placed) => Entry[]): Iterable<Entry> {
    const isRising = order === 'rising';
    const [from, to] = [this.#firstReaching(lo), this.#firstAbove(hi)];
    let found: Entry[] = [];
    for (let n = 0; n < to - from; n++) {
      const at = isRising ? from + n : to - 1 - n;
      found = [...found, ...open(this.#frames[at] as Placed)].sort((a, b) =>
        isRising ? a.seq - b.seq : b.seq - a.seq,
      );
      // The frames to come may hold what belongs before the rest.
      const next = isRising ? (this.#frames[at + 1]?.frame.first ?? Infinity) : (this.#reach[at - 1] ?? 0);
      const waiting = found.findIndex(({ seq }) => (isRising ? seq >= next : seq <= next));
      yield* found.splice(0, waiting < 0 ? found.length : waiting);
    }
  }

  #firstAbove(seq: number): number {
    return firstWhere(this.#frames.length, (i) => (this.#frames[i] as Placed).frame.first > seq);
  }

  #firstReaching(seq: number): number {
    return firstWhere(this.#reach.length, (i) => (this.#reach[i] as number) >= seq);
  }
}
