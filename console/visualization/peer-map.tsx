import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { useWidth } from '../base/hooks.ts';
import { type HopSegment, buildHopSegments } from './time-scale.ts';
import type { MapArrival, MapLink, MapPeer, Point } from './types.ts';
import { DuplicateMarkers } from './duplicate-markers.tsx';
import { layOutByHops, segmentsIntersect, layOutRing, type GraphLayout } from './graph-layout.ts';
import { type Playhead, usePlayheadPosition } from './playhead.ts';

/** Above this many peers, the map hides names and arranges the peers by hop count. */
export const MAX_NAMED_PEERS = 16;
/** Above this many peers, the circles are too small to show hop counts. */
export const MAX_NUMBERED_PEERS = 40;
/** Above this many peers, circles and lanes are smaller. */
export const MAX_LARGE_PEERS = 8;
/** Above this many peers, a narrow map has no room for notes. */
const MAX_NARROW_NOTED_PEERS = 4;
/** The ratio of width to height of the ellipse grows by this much with each peer, up to `MAX_ASPECT`. */
const ASPECT_PER_PEER = 0.3;
const MAX_ASPECT = 2.3;
/** A label goes beside or above a peer that is this far from the centre of the unit circle. */
const MIN_OUTWARD = { x: 0.3, y: 0.01 };
/** The size of a write in transit, relative to a peer. */
const TRANSIT_SCALE = 0.4;

/* The following sizes are in pixels. */
const MIN_WIDE_WIDTH = 560;
const WIDE = { namedHeight: 412, denseHeight: 380, labelWidth: 150, largeRadius: 19, bareRadius: 6 };
const NARROW = { namedHeight: 320, denseHeight: 320, labelWidth: 60, largeRadius: 14, bareRadius: 4 };
const NAMED_RADIUS = 14;
const NUMBERED_RADIUS = 10;
const DENSE_MARGIN = 16;
const SELECTION_GAP = 7;
const LABEL_HEIGHT = 58;
const LABEL_GAP = { wide: 12, narrow: 6, tight: 6, above: 11, below: 20 };
const LINE_HEIGHT = 15;
/** The distance from the middle of a line of text to its baseline. */
const BASELINE_OFFSET = 4;

interface Props {
  readonly peers: readonly MapPeer[];
  readonly links: readonly MapLink[];
  readonly arrivals: readonly MapArrival[];
  readonly head: Playhead;
  /** Copies that reached a peer that already had the write. */
  readonly duplicates?: readonly MapArrival[];
  /**
   * The peer positions. By default, a small cluster is drawn as a ring and a large cluster is arranged by hop
   * count.
   */
  readonly layout?: GraphLayout | undefined;
  /** The id of the selected peer. */
  readonly open?: string | undefined;
  readonly onPeer?: (peer: MapPeer) => void;
  /** Called when the user clicks a link or drags across links. */
  readonly onLinks?: ((links: readonly MapLink[], by: 'click' | 'line') => void) | undefined;
}

type GetPosition = (id: string) => Point;

/**
 * Draws the peers, their links and the path of a write. The lists next to the map give the same information
 * to screen readers.
 */
export function PeerMap(props: Props): VNode {
  const { peers, links, arrivals, duplicates, head, open, onPeer, onLinks } = props;
  const [box, width] = useWidth();
  const { isFew, room, height, radius, rx, ry } = computeSizes(peers.length, width);
  const ids = peers.map(({ id }) => id);
  const layout = props.layout ?? (isFew ? layOutRing(ids) : layOutByHops(ids, arrivals));
  const where: GetPosition = (id) => {
    const [x, y] = layout.at.get(id) ?? [0, 0];
    return [width / 2 + x * rx, height / 2 + y * ry];
  };
  const line = ({ ends: [a, b] }: MapLink): string => `M${where(a).join()}L${where(b).join()}`;
  const buildEdgePath = (state: MapLink['state']): string =>
    links.map((link) => (link.state === state ? line(link) : '')).join('');
  const cut = (from: Point, to: Point): void =>
    onLinks?.(
      links.filter(({ ends: [a, b] }) => segmentsIntersect(from, to, where(a), where(b))),
      'line',
    );
  const segments = buildHopSegments(arrivals, head.scale).filter(({ peer }) => layout.at.has(peer));
  return (
    <div ref={box} class={isFew ? 'map' : 'map dense'} role="img" aria-label="Peers and their links">
      <svg height={height}>
        {onLinks && <CutGesture onCut={cut} />}
        <HopRings rings={layout.rings} middle={[width / 2, height / 2]} radii={[rx, ry]} />
        {(['up', 'slow', 'cut', 'gone'] as const).map((state) => (
          <path key={state} class={`edge is-${state}`} d={buildEdgePath(state)} />
        ))}
        {isFew &&
          links.map((link) => (
            <path
              key={link.ends.join()}
              class={onLinks ? 'hit-area clickable' : 'hit-area'}
              d={line(link)}
              onClick={() => onLinks?.([link], 'click')}
            >
              <title>{link.title}</title>
            </path>
          ))}
        {peers.map((peer) => (
          <g
            key={peer.id}
            class={`peer is-${peer.state}${onPeer ? ' clickable' : ''}`}
            transform={`translate(${where(peer.id).join()})`}
            onClick={() => onPeer?.(peer)}
          >
            <title>{peer.name}</title>
            {peer.id === open && <circle class="open" r={radius + SELECTION_GAP} />}
            <circle class="rim" r={radius + 2} pathLength={100} />
            {isFew && (
              <Label peer={peer} outward={layout.at.get(peer.id) ?? [0, 0]} radius={radius} room={room} />
            )}
          </g>
        ))}
      </svg>
      {duplicates && (
        <DuplicateMarkers segments={buildHopSegments(duplicates, head.scale)} {...{ head, where, radius }} />
      )}
      <WriteMarkers {...{ segments, peers, links, head, where, radius }} />
    </div>
  );
}

/**
 * Computes the map's sizes in pixels. `radius` is the radius of one peer. `rx` and `ry` are the radii of the
 * ellipse that contains all peers.
 */
function computeSizes(count: number, width: number) {
  const isFew = count <= MAX_NAMED_PEERS;
  const isNarrow = width < MIN_WIDE_WIDTH;
  const sizes = isNarrow ? NARROW : WIDE;
  const height = isFew ? sizes.namedHeight : sizes.denseHeight;
  const marginX = isFew ? sizes.labelWidth : DENSE_MARGIN;
  const marginY = isFew ? LABEL_HEIGHT : DENSE_MARGIN;
  const ry = height / 2 - marginY;
  const aspect = Math.min(MAX_ASPECT, ASPECT_PER_PEER * (count + 1));
  const maxRx = Math.max(1, width / 2 - marginX);
  const rx = Math.min(maxRx, ry * aspect);
  const narrowRoom = count > MAX_NARROW_NOTED_PEERS ? 'tight' : 'narrow';
  const room = isNarrow ? narrowRoom : 'wide';
  return { isFew, room, height, radius: pickRadius(count, sizes), rx, ry } as const;
}

function pickRadius(count: number, { largeRadius, bareRadius }: typeof WIDE): number {
  if (count <= MAX_LARGE_PEERS) return largeRadius;
  if (count <= MAX_NAMED_PEERS) return NAMED_RADIUS;
  if (count <= MAX_NUMBERED_PEERS) return NUMBERED_RADIUS;
  return bareRadius;
}

function HopRings(props: {
  readonly rings: readonly number[];
  readonly middle: Point;
  readonly radii: Point;
}): VNode {
  const { rings, middle, radii } = props;
  const [x, y] = middle;
  const [rx, ry] = radii;
  return (
    <>
      {rings.map((r, i) => (
        <g key={i} class="hop-ring">
          <ellipse cx={x} cy={y} rx={r * rx} ry={r * ry} />
          <text x={x} y={y - r * ry + BASELINE_OFFSET}>
            {i + 1}
            {i > 0 && i + 1 === rings.length && ' hops'}
          </text>
        </g>
      ))}
    </>
  );
}

function Label(props: {
  readonly peer: MapPeer;
  readonly outward: Point;
  readonly radius: number;
  /**
   * The space available for the label. With `narrow`, the label goes above or below the peer. With `tight`,
   * it shows only the name.
   */
  readonly room: 'wide' | 'narrow' | 'tight';
}): VNode {
  const {
    peer,
    outward: [dx, dy],
    radius,
    room,
  } = props;
  const note = room === 'tight' ? undefined : peer.note;
  const noteHeight = note === undefined ? 0 : LINE_HEIGHT;
  const isBeside = Math.abs(dx) > MIN_OUTWARD.x && room !== 'narrow';
  let x = 0;
  let y = radius + LABEL_GAP.below;
  let anchor = 'middle';
  if (isBeside) {
    x = Math.sign(dx) * (radius + LABEL_GAP[room]);
    y = BASELINE_OFFSET - noteHeight / 2;
    anchor = dx < 0 ? 'end' : 'start';
  } else if (dy < -MIN_OUTWARD.y) {
    y = -(radius + LABEL_GAP.above + noteHeight);
  }
  return (
    <text x={x} y={y} text-anchor={anchor}>
      {peer.name}
      <tspan x={x} dy={noteHeight}>
        {note}
      </tspan>
    </text>
  );
}

/** Returns the share of a hop that the write has travelled, and both ends of that part as SVG coordinates. */
function measureProgress(segment: HopSegment, position: number, where: GetPosition) {
  const { start, end, from, peer } = segment;
  const hasArrived = end <= position;
  const share = hasArrived ? 1 : (position - start) / (end - start);
  const [fromX, fromY] = where(from ?? peer);
  const [toX, toY] = where(peer);
  const tipX = fromX + share * (toX - fromX);
  const tipY = fromY + share * (toY - fromY);
  return { segment, share, origin: `${fromX} ${fromY}`, tip: `${tipX} ${tipY}` };
}

/** Draws the animated markers in a separate SVG, so that the static map is not repainted in each frame. */
function WriteMarkers(
  props: Pick<Props, 'peers' | 'links' | 'head'> & {
    readonly segments: readonly HopSegment[];
    readonly where: GetPosition;
    readonly radius: number;
  },
): VNode {
  const { segments, peers, links, head, where, radius } = props;
  usePlayheadPosition(head);
  const { position } = head;
  // Once playback has finished, hide the parts of the write's path that use a stopped peer or a cut link.
  // Otherwise the path would be drawn over those faults.
  const isFinished = position >= 1;
  const stopped = isFinished ? peers.filter(({ state }) => state === 'down') : [];
  const down = new Set<string | null>(stopped.map(({ id }) => id));
  const cuts = isFinished ? links.filter(({ state }) => state === 'cut') : [];
  const isBroken = ({ from, peer }: HopSegment): boolean => {
    if (down.has(from)) return true;
    const isEndOfHop = (id: string): boolean => id === from || id === peer;
    return cuts.some(({ ends }) => ends.every(isEndOfHop));
  };
  const begun = segments
    .filter(({ start, peer }) => start <= position && !down.has(peer))
    .map((segment) => measureProgress(segment, position, where))
    .filter(({ share }) => share > 0);
  const routes = { pushed: '', late: '' };
  for (const { segment, origin, tip } of begun) {
    if (isBroken(segment)) continue;
    const kind = segment.isLate ? 'late' : 'pushed';
    routes[kind] += `M${origin}L${tip}`;
  }
  return (
    <svg class="overlay">
      <path class="route" d={routes.pushed} />
      <path class="route late" d={routes.late} />
      {begun.map(({ segment, share, tip }) => (
        <g key={segment.peer} class={share < 1 ? 'disc' : 'disc has'} transform={`translate(${tip})`}>
          <circle r={share < 1 ? radius * TRANSIT_SCALE : radius - 1} />
          {share === 1 && radius >= NUMBERED_RADIUS && <text dy=".35em">{segment.hops}</text>}
        </g>
      ))}
    </svg>
  );
}

/** Lets the user drag across links to cut them. Touch input scrolls instead. */
function CutGesture({ onCut }: { readonly onCut: (from: Point, to: Point) => void }): VNode {
  const [stroke, setStroke] = useState<readonly [from: Point, to: Point] | undefined>(undefined);
  const toPoint = ({ offsetX, offsetY }: PointerEvent): Point => [offsetX, offsetY];
  return (
    <>
      <rect
        class="gesture-area"
        width="100%"
        height="100%"
        onPointerDown={(event) => {
          if (event.pointerType === 'touch' || event.button !== 0) return;
          event.currentTarget.setPointerCapture(event.pointerId);
          setStroke([toPoint(event), toPoint(event)]);
        }}
        onPointerMove={(event) => stroke && setStroke([stroke[0], toPoint(event)])}
        onPointerUp={(event) => stroke && onCut(stroke[0], toPoint(event))}
        onLostPointerCapture={() => setStroke(undefined)}
      />
      {stroke && <path class="cut-line" d={`M${stroke.join('L')}`} />}
    </>
  );
}
