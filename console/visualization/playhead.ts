import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { TimeScale } from './time-scale.js';

/** The one handle that moves maps and time lines. Only what listens to it is drawn anew in each frame. */
export class Playhead {
  /** How long the whole line is played, milliseconds. */
  readonly lastsMs: number;
  scale = new TimeScale([]);
  /** From 0 to 1. */
  position = 1;
  #frame: number | undefined;
  readonly #listeners = new Set<() => void>();

  constructor(lastsMs: number) {
    this.lastsMs = lastsMs;
  }

  get isPlaying(): boolean {
    return this.#frame !== undefined;
  }

  /** Stops there. */
  seek(position: number): void {
    if (this.#frame !== undefined) cancelAnimationFrame(this.#frame);
    this.#frame = undefined;
    this.#move(position);
  }

  /** Who wants no motion is shown the end, and steps. */
  play(from: number): void {
    if (matchMedia('(prefers-reduced-motion: reduce)').matches) return this.seek(1);
    this.seek(from);
    const begunAt = performance.now();
    const advance = (now: number): void => {
      const position = Math.min(1, from + Math.max(0, now - begunAt) / this.lastsMs);
      this.#frame = position < 1 ? requestAnimationFrame(advance) : undefined;
      this.#move(position);
    };
    advance(begunAt);
  }

  readonly toggle = (): void => (this.isPlaying ? this.seek(this.position) : this.play(this.position % 1));
  readonly back = (): void =>
    this.seek(
      this.scale.positions.findLast(
        (position) => position < Math.min(this.position, this.scale.positions.at(-1) ?? 1),
      ) ?? 0,
    );
  readonly on = (): void => this.seek(this.scale.positions.find((position) => position > this.position) ?? 1);

  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #move(position: number): void {
    this.position = position;
    for (const listener of this.#listeners) listener();
  }
}

export function usePlayhead(lastsMs: number): Playhead {
  const head = useMemo(() => new Playhead(lastsMs), [lastsMs]);
  useLayoutEffect(() => () => head.seek(1), [head]);
  return head;
}

/** Lays these moments out, and plays them whenever `subject` is another. */
export function useAutoplay(head: Playhead, subject: unknown, moments: readonly number[]): void {
  head.scale = useMemo(() => new TimeScale(moments), [moments.join()]);
  useLayoutEffect(() => (moments.length > 1 ? head.play(0) : head.seek(1)), [subject]);
}

/** Has a component drawn anew whenever the handle moves, or only when `watched` tells something else. */
export function usePlayheadPosition(head: Playhead, watched: () => unknown = () => head.position): void {
  const [, setWatched] = useState<unknown>(undefined);
  useLayoutEffect(() => head.listen(() => setWatched(watched())));
}
