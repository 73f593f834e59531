import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.js';
import { amend } from '../base/route.js';
import { duration } from '../base/format.js';
import { PeerMap } from '../visualization/peer-map.js';
import { type Playhead, useMoves, usePlay, usePlayhead } from '../visualization/playhead.js';
import { TimeLine } from '../visualization/timeline.js';
import { copies, type Side, viewOf } from './view-model.js';

const PLAYS_MS = 5_000;

const KINDS = [
  ['flood', 'Flooding', 'each passes it on over all its other links'],
  ['tree', 'Trees', 'learned from earlier writes, as Rumeur does'],
] as const;

interface Props {
  readonly result: BroadcastComparison;
  /** Which of the two the time line shows. */
  readonly lanes: 'flood' | 'tree';
}

export function SideBySide({ result, lanes }: Props): VNode {
  const view = useMemo(() => viewOf(result), [result]);
  const { peers, places, healedMs } = view;
  const head = usePlayhead(PLAYS_MS);
  const isCut = (): boolean => head.place < head.scale.placeOf(healedMs);
  // It listens before the handle is set to its start.
  useMoves(head, isCut);
  usePlay(head, view, view.moments);
  const links = view.linksWhile(isCut());
  return (
    <>
      <div class="side-by-side">
        {KINDS.map(([kind, title, how]) => (
          <section key={kind} aria-label={title}>
            <h2>
              {title} <small>{how}</small>
            </h2>
            <Tally side={view[kind]} of={peers.length} head={head} />
            <PeerMap {...{ peers, links, places, head }} {...view[kind]} open={peers[0]?.id} />
          </section>
        ))}
      </div>
      <p class="map-key">
        <small class="writer">writer</small>
        <small class="first">first copy</small>
        <small class="fetched">missed, and asked for</small>
        <small class="again">needless copy</small>
        {healedMs > 0 && (
          <small class={isCut() ? 'severed' : ''}>
            {isCut() ? 'cut for' : 'healed after'} {duration(healedMs)}
          </small>
        )}
      </p>
      <TimeLine peers={peers} arrivals={view[lanes].arrivals} head={head}>
        <select
          aria-label="Time line of"
          value={lanes}
          onChange={({ currentTarget }) => amend({ lanes: currentTarget.value })}
        >
          {KINDS.map(([kind, title]) => (
            <option key={kind} value={kind}>
              {title}
            </option>
          ))}
        </select>
      </TimeLine>
    </>
  );
}

/** What has come up to the handle. */
function Tally({
  side,
  of,
  head,
}: {
  readonly side: Side;
  readonly of: number;
  readonly head: Playhead;
}): VNode {
  const count = (): number[] => {
    const now = head.scale.timeAt(head.place);
    return [side.arrivals, side.needless].map((all) => all.findLastIndex(({ ms }) => (ms ?? 0) <= now) + 1);
  };
  useMoves(head, () => count().join());
  const [reached = 1, needless = 0] = count();
  return (
    <p class="tally">
      <b>
        {copies(reached - 1 + needless)}, {needless} needless
      </b>{' '}
      <span class="soft">
        minimum {of - 1} · reached {reached} of {of}
      </span>
    </p>
  );
}
