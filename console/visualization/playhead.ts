import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { TimeScale } from './time-scale.ts';

/**
 * The playback position, shared by the maps and timelines. On each animation frame, only the components that
 * listen to it are redrawn.
 */
export class Playhead {
  /** The duration of a full playback. */
  readonly durationMs: number;
  scale = new TimeScale([]);
  /** The current position, from 0 to 1. */
  position = 1;
  #frame: number | undefined;
  readonly #listeners = new Set<() => void>();

  constructor(durationMs: number) {
    this.durationMs = durationMs;
  }

  get isPlaying(): boolean {
    return this.#frame !== undefined;
  }

  /** Pauses at the given position. */
  seek(position: number): void {
    if (this.#frame !== undefined) cancelAnimationFrame(this.#frame);
    this.#frame = undefined;
    this.#move(position);
  }

  /** Plays from the given position. If the user prefers reduced motion, jumps to the end instead. */
  play(from: number): void {
    if (matchMedia('(prefers-reduced-motion: reduce)').matches) {
      this.seek(1);
      return;
    }
    this.seek(from);
    const begunAt = performance.now();
    const advance = (now: number): void => {
      const elapsedMs = Math.max(0, now - begunAt);
      const position = Math.min(1, from + elapsedMs / this.durationMs);
      this.#frame = position < 1 ? requestAnimationFrame(advance) : undefined;
      this.#move(position);
    };
    advance(begunAt);
  }

  readonly toggle = (): void => {
    if (this.isPlaying) this.seek(this.position);
    else if (this.position === 1) this.play(0);
    else this.play(this.position);
  };

  readonly stepBack = (): void => {
    const { positions } = this.scale;
    // The margin after the last arrival looks the same as that arrival, so it does not count as a step.
    const current = Math.min(this.position, positions.at(-1) ?? 1);
    const previous = positions.findLast((position) => position < current);
    this.seek(previous ?? 0);
  };

  readonly stepForward = (): void => {
    const next = this.scale.positions.find((position) => position > this.position);
    this.seek(next ?? 1);
  };

  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #move(position: number): void {
    this.position = position;
    for (const listener of this.#listeners) listener();
  }
}

export function usePlayhead(durationMs: number): Playhead {
  const head = useMemo(() => new Playhead(durationMs), [durationMs]);
  // The cleanup function stops the animation when the component unmounts.
  useLayoutEffect(() => () => head.seek(1), [head]);
  return head;
}

/** Builds the time scale from `moments`, and restarts playback whenever `subject` changes. */
export function useAutoplay(head: Playhead, subject: unknown, moments: readonly number[]): void {
  head.scale = useMemo(() => new TimeScale(moments), [moments.join()]);
  useLayoutEffect(() => (moments.length > 1 ? head.play(0) : head.seek(1)), [subject]);
}

/**
 * Re-renders the component whenever the playhead moves. If `watched` is given, re-renders only when its
 * result changes.
 */
export function usePlayheadPosition(head: Playhead, watched: () => unknown = () => head.position): void {
  const [, setWatched] = useState<unknown>(undefined);
  useLayoutEffect(() => head.listen(() => setWatched(watched())));
}
