import type { VNode } from 'preact';
import type { HopSegment } from './time-scale.js';
import type { Point } from './types.js';
import { type Playhead, usePlayheadPosition } from './playhead.js';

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
  const size = 2 + radius / 3;
  let trails = '';
  let dots = '';
  for (const { from, peer, start, end } of segments) {
    if (head.position <= start) continue;
    const [x0, y0] = where(from ?? peer);
    const [x1, y1] = where(peer);
    const endFraction = Math.max(0.5, 1 - (radius + 2 + size) / Math.hypot(x1 - x0, y1 - y0));
    const share = endFraction * Math.min(1, (head.position - start) / (end - start));
    const tip = `M${x0 + share * (x1 - x0)} ${y0 + share * (y1 - y0)}`;
    trails += `${tip}L${x0} ${y0}`;
    dots += `${tip}h0`;
  }
  return (
    <svg class="overlay duplicates">
      <path d={trails} />
      <path class="dots" stroke-width={size} d={dots} />
    </svg>
  );
}
