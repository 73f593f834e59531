import type { ComponentChildren, VNode } from 'preact';
import { useKeys, useWidth } from '../base/hooks.ts';
import { formatDuration, formatNumber, pluralize } from '../../src/reporting/format.ts';
import { buildHopSegments, type HopSegment, type TimeScale } from './time-scale.ts';
import { MAX_NAMED_PEERS, MAX_NUMBERED_PEERS, MAX_LARGE_PEERS } from './peer-map.tsx';
import type { MapArrival, MapPeer } from './types.ts';
import { type Playhead, usePlayheadPosition } from './playhead.ts';

/** The minimum distance between two axis labels, in pixels. */
const LABEL_WIDTH = 72;
const HANDLE_STEPS = 1000;
/** The names take at most this share of the width. */
const MAX_NAMES_SHARE = 1 / 3;

/* The following sizes are in pixels. */
const LARGE_LANE_HEIGHT = 22;
const SMALL_LANE_HEIGHT = 18;
/** The height of all lanes together, if they have no names. */
const DENSE_HEIGHT = 96;
const MARGIN = 8;
const CHARACTER_WIDTH = 7;
const NAME_PADDING = 24;
const ARRIVAL_TIME_WIDTH = 56;
const MAX_STROKE_WIDTH = 3;
const AXIS_HEIGHT = 28;
const AXIS_BASELINE = 22;
const GAP_LABEL_WIDTH = 180;
/** A centred label further to the left would be cut off. */
const MIN_LABEL_X = 20;

interface Props {
  readonly peers: readonly MapPeer[];
  /** Sorted by time. */
  readonly arrivals: readonly MapArrival[];
  readonly head: Playhead;
  /** The caption that identifies the write. */
  readonly children?: ComponentChildren;
  /** A paragraph below the caption. */
  readonly remark?: ComponentChildren;
}

/** Shows when each peer received a write, with one lane per peer in order of arrival. */
export function Timeline({ peers, arrivals, head, children, remark }: Props): VNode {
  const [box, width] = useWidth();
  useKeys({ ' ': head.toggle, ArrowLeft: head.stepBack, ArrowRight: head.stepForward });
  const names = new Map(peers.map(({ id, name }) => [id, name]));
  const segments = buildHopSegments(
    arrivals.filter(({ peer }) => names.has(peer)),
    head.scale,
  );
  const reached = segments.map(({ peer }) => peer);
  // The reached peers come first, so `segments[i]` is the arrival at `order[i]`.
  const order = [...new Set([...reached, ...names.keys()])];
  const isFew = order.length <= MAX_NAMED_PEERS;
  const { lane, left, right } = computeSizes(peers, width);
  const length = Math.max(1, width - left - right);
  const bottom = order.length * lane + MARGIN;
  const x = (position: number): number => left + position * length;
  const y = (id: string): number => order.indexOf(id) * lane + lane / 2;
  const routes = { pushed: '', late: '' };
  for (const { from, peer, start, end, isLate } of segments) {
    if (from === null || !names.has(from)) continue;
    const kind = isLate ? 'late' : 'pushed';
    routes[kind] += `M${x(start)} ${y(from)}L${x(end)} ${y(peer)}`;
  }
  return (
    <div class={isFew ? 'timeline' : 'timeline dense'}>
      <div class="caption">
        <p>
          {children} <Count segments={segments} of={peers.length} head={head} />
        </p>
        <small>{formatNote(head, peers.length)} </small>
        <Buttons head={head} />
      </div>
      {remark}
      <div ref={box} class="lanes">
        <svg height={bottom + AXIS_HEIGHT} aria-hidden="true">
          <Axis scale={head.scale} x={x} bottom={bottom} />
          <path class="lane" d={order.map((id) => `M${left} ${y(id)}h${length}`).join('')} />
          <path
            class="held"
            stroke-width={Math.min(MAX_STROKE_WIDTH, lane / 2)}
            d={segments.map(({ peer, end }) => `M${x(end)} ${y(peer)}H${x(1)}`).join('')}
          />
          <path class="route" d={routes.pushed} />
          <path class="route late" d={routes.late} />
          {isFew &&
            order.map((id, i) => (
              <g key={id} transform={`translate(0 ${y(id)})`}>
                <text dy=".35em">{names.get(id)}</text>
                <text class={segments[i] ? 'when' : 'when missing'} x={width} dy=".35em">
                  {segments[i] ? formatArrivalTime(segments[i]) : explainAbsence(id, peers)}
                </text>
                {segments[i] && (
                  <g class="disc" transform={`translate(${x(segments[i].end)})`}>
                    <circle r="8" />
                    <text dy=".35em">{segments[i].hops}</text>
                  </g>
                )}
              </g>
            ))}
        </svg>
        <div class="track" style={{ left: `${left}px`, width: `${length}px`, height: `${bottom}px` }}>
          <Handle segments={segments} of={peers.length} head={head} />
        </div>
      </div>
      <ArrivalList {...{ order, names, segments, peers }} />
    </div>
  );
}

interface ArrivalListProps {
  /** The peer ids, beginning with those of `segments`. */
  readonly order: readonly string[];
  readonly names: ReadonlyMap<string, string>;
  readonly segments: readonly HopSegment[];
  readonly peers: readonly MapPeer[];
}

/** The text alternative to the lanes, for screen readers. */
const ArrivalList = ({ order, names, segments, peers }: ArrivalListProps): VNode => (
  <ol class="visually-hidden" aria-label="Arrival at each peer">
    {order.map((id, i) => (
      <li key={id}>
        {names.get(id)}: {segments[i] ? describeArrival(segments[i], names) : explainAbsence(id, peers)}
      </li>
    ))}
  </ol>
);

/** Returns the height of a lane, and the margins on both sides of the lanes. */
function computeSizes(
  peers: readonly MapPeer[],
  width: number,
): { lane: number; left: number; right: number } {
  if (peers.length > MAX_NAMED_PEERS) {
    return { lane: DENSE_HEIGHT / peers.length, left: MARGIN, right: MARGIN };
  }
  const longestName = Math.max(...peers.map(({ name }) => name.length));
  return {
    lane: peers.length > MAX_LARGE_PEERS ? SMALL_LANE_HEIGHT : LARGE_LANE_HEIGHT,
    left: Math.min(width * MAX_NAMES_SHARE, NAME_PADDING + CHARACTER_WIDTH * longestName),
    right: ARRIVAL_TIME_WIDTH,
  };
}

function formatNote({ durationMs, scale }: Playhead, peers: number): string {
  const notes: string[] = [];
  const slowdown = durationMs / scale.length;
  if (slowdown > 2) notes.push(`shown ${formatNumber(Math.round(slowdown))} times slower`);
  if (peers <= MAX_NUMBERED_PEERS) notes.push('numbers show hop counts');
  return notes.join('; ');
}

/**
 * Returns the label for a peer that is not known to have received the write. An unresponsive peer may in fact
 * have the write, so it is labelled "unknown" instead of "not yet".
 */
export function explainAbsence(id: string, peers: readonly MapPeer[]): string {
  const peer = peers.find((candidate) => candidate.id === id);
  return peer?.absence ?? (peer?.state === 'down' ? 'unknown' : 'not yet');
}

const formatArrivalTime = (segment: MapArrival): string => {
  if (segment.ms === null) return 'has it';
  if (segment.from === null) return '';
  return formatDuration(segment.ms);
};

/** Describes how a write reached one peer. */
export function describeArrival(arrival: MapArrival, names: ReadonlyMap<string, string>): string {
  const { from, hops, ms, isLate } = arrival;
  if (from === null) return hops === 0 ? 'written here' : 'received (route unknown)';
  const sender = names.get(from) ?? 'an unknown peer';
  let text = isLate ? `fetched from ${sender}` : `from ${sender}`;
  if (ms !== null) text += ` after ${formatDuration(ms)}`;
  if (hops !== null) text += `, in ${pluralize(hops, 'hop')}`;
  return text;
}

function Axis({
  scale,
  x,
  bottom,
}: {
  readonly scale: TimeScale;
  readonly x: (position: number) => number;
  readonly bottom: number;
}): VNode {
  const toWholeMs = (position: number): number => Math.round(scale.toTime(position));
  const labelled = [0];
  for (const position of scale.positions) {
    const previous = labelled.at(-1) ?? 0;
    const hasRoom = x(position) - x(previous) >= LABEL_WIDTH;
    if (hasRoom && toWholeMs(position) !== toWholeMs(previous)) labelled.push(position);
  }
  return (
    <g class="axis">
      {scale.gaps.map(({ from, to, ms }) => (
        <g key={from}>
          <rect x={x(from)} width={x(to) - x(from)} height={bottom} />
          {x(to) - x(from) > GAP_LABEL_WIDTH && (
            <text x={x((from + to) / 2)} y={bottom + AXIS_BASELINE}>
              {formatDuration(ms)} (compressed)
            </text>
          )}
        </g>
      ))}
      {labelled.map((position) => (
        <text key={position} x={Math.max(MIN_LABEL_X, x(position))} y={bottom + AXIS_BASELINE}>
          {position === 0 ? 'written' : `${formatNumber(toWholeMs(position))} ms`}
        </text>
      ))}
    </g>
  );
}

interface PlaybackProps {
  readonly segments: readonly HopSegment[];
  readonly of: number;
  readonly head: Playhead;
}

const listReached = ({ segments, head }: PlaybackProps): HopSegment[] =>
  segments.filter(({ end }) => end <= head.position);

function Count(props: PlaybackProps): VNode {
  usePlayheadPosition(props.head, () => listReached(props).length);
  const reached = listReached(props);
  const ms = reached.at(-1)?.ms ?? null;
  return (
    <span class="soft count">
      {reached.length} of {props.of}
      {ms === null || reached.length === 1 ? '' : ` after ${formatDuration(ms)}`}
    </span>
  );
}

/** The playhead slider. An overlay dims the part of the timeline that has not been played yet. */
function Handle(props: PlaybackProps): VNode {
  const { head, of } = props;
  usePlayheadPosition(head);
  return (
    <>
      <div class="future">
        <div style={{ transform: `translateX(${100 * head.position}%)` }} />
      </div>
      <input
        type="range"
        max={HANDLE_STEPS}
        value={Math.round(HANDLE_STEPS * head.position)}
        aria-label="Time since the write"
        aria-valuetext={`${formatDuration(head.scale.toTime(head.position))} after the write: ${listReached(props).length} of ${of} peers have it`}
        onInput={({ currentTarget }) => head.seek(currentTarget.valueAsNumber / HANDLE_STEPS)}
      />
    </>
  );
}

function Buttons({ head }: { readonly head: Playhead }): VNode {
  usePlayheadPosition(head, () => head.isPlaying);
  const pause = { label: 'Pause', onClick: head.toggle, iconPath: 'M3 2h3v10H3zm5 0h3v10H8z' };
  const play = { label: 'Play', onClick: head.toggle, iconPath: 'M3 1v12l9-6z' };
  const buttons = [
    { label: 'Previous arrival', onClick: head.stepBack, iconPath: 'M9 2 4 7l5 5 1-1-4-4 4-4z' },
    head.isPlaying ? pause : play,
    { label: 'Next arrival', onClick: head.stepForward, iconPath: 'm5 2 5 5-5 5-1-1 4-4-4-4z' },
  ];
  return (
    <span class="buttons">
      {buttons.map(({ label, onClick, iconPath }, i) => (
        <button key={i} class="icon" aria-label={label} onClick={onClick}>
          <svg width="14" height="14" aria-hidden="true">
            <path d={iconPath} />
          </svg>
        </button>
      ))}
    </span>
  );
}
