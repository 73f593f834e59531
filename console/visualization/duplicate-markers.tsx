import type { VNode } from 'preact';
import type { HopSegment } from './time-scale.ts';
import type { Point } from './types.ts';
import { type Playhead, usePlayheadPosition } from './playhead.ts';

/** A dot grows by one pixel for this many pixels of a peer's radius. */
const RADIUS_PER_DOT_PIXEL = 3;
/** On a short link, a dot still travels this fraction of the way. */
const MIN_END_FRACTION = 0.5;

interface Props {
  readonly segments: readonly HopSegment[];
  readonly head: Playhead;
  readonly where: (id: string) => Point;
  /** The radius of a peer's circle on the map. */
  readonly radius: number;
}

/**
 * Draws each duplicate as a dot next to the peer that received it, so that the user can count them. All the
 * markers are combined into two SVG paths.
 */
export function DuplicateMarkers({ segments, head, where, radius }: Props): VNode {
  usePlayheadPosition(head);
  const size = 2 + radius / RADIUS_PER_DOT_PIXEL;
  let trails = '';
  let dots = '';
  for (const { from, peer, start, end } of segments) {
    if (head.position <= start) continue;
    const [x0, y0] = where(from ?? peer);
    const [x1, y1] = where(peer);
    const linkLength = Math.hypot(x1 - x0, y1 - y0);
    // The dot stops just outside the circle of the receiving peer.
    const clearance = radius + 2 + size;
    const endFraction = Math.max(MIN_END_FRACTION, 1 - clearance / linkLength);
    const progress = Math.min(1, (head.position - start) / (end - start));
    const share = endFraction * progress;
    const tip = `M${x0 + share * (x1 - x0)} ${y0 + share * (y1 - y0)}`;
    trails += `${tip}L${x0} ${y0}`;
    // A line of length zero with round caps is drawn as a dot.
    dots += `${tip}h0`;
  }
  return (
    <svg class="overlay duplicates">
      <path d={trails} />
      <path class="dots" stroke-width={size} d={dots} />
    </svg>
  );
}
