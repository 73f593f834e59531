import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.ts';
import { updateQuery } from '../base/route.ts';
import { formatDuration } from '../../src/reporting/format.ts';
import { PeerMap } from '../visualization/peer-map.tsx';
import { type Playhead, usePlayheadPosition, useAutoplay, usePlayhead } from '../visualization/playhead.ts';
import { Timeline } from '../visualization/timeline.tsx';
import { formatCopies, type StrategyView, buildViewModel } from './view-model.ts';

const PLAYBACK_MS = 5_000;

const STRATEGIES = [
  ['flood', 'Flooding', 'each peer forwards the write over all its other links'],
  ['tree', 'Trees', 'learned from earlier writes, as in Rumeur'],
] as const;

interface Props {
  readonly result: BroadcastComparison;
  /** The strategy that the timeline shows. */
  readonly lanes: 'flood' | 'tree';
}

export function SideBySide({ result, lanes }: Props): VNode {
  const view = useMemo(() => buildViewModel(result), [result]);
  const { peers, layout, healedMs } = view;
  const head = usePlayhead(PLAYBACK_MS);
  const isCut = (): boolean => head.position < head.scale.toPosition(healedMs);
  // Subscribe before `useAutoplay` moves the playhead to the start.
  usePlayheadPosition(head, isCut);
  useAutoplay(head, view, view.moments);
  const links = view.linksWhile(isCut());
  return (
    <>
      <div class="side-by-side">
        {STRATEGIES.map(([kind, title, how]) => (
          <section key={kind} aria-label={title}>
            <h2>
              {title} <small>{how}</small>
            </h2>
            <Tally side={view[kind]} of={peers.length} head={head} />
            <PeerMap {...{ peers, links, layout, head }} {...view[kind]} open={peers[0]?.id} />
          </section>
        ))}
      </div>
      <p class="map-key">
        <small class="writer">writer</small>
        <small class="first">first copy</small>
        <small class="fetched">missed, then requested</small>
        <small class="duplicate">duplicate</small>
        {healedMs > 0 && (
          <small class={isCut() ? 'partitioned' : ''}>
            {isCut() ? 'partitioned for' : 'healed after'} {formatDuration(healedMs)}
          </small>
        )}
      </p>
      <Timeline peers={peers} arrivals={view[lanes].arrivals} head={head}>
        <select
          aria-label="Timeline strategy"
          value={lanes}
          onChange={({ currentTarget }) => updateQuery({ lanes: currentTarget.value })}
        >
          {STRATEGIES.map(([kind, title]) => (
            <option key={kind} value={kind}>
              {title}
            </option>
          ))}
        </select>
      </Timeline>
    </>
  );
}

/** Counts the copies received up to the playhead. */
function Tally({
  side,
  of,
  head,
}: {
  readonly side: StrategyView;
  readonly of: number;
  readonly head: Playhead;
}): VNode {
  const countArrived = (copies: StrategyView['arrivals']): number => {
    const now = head.scale.toTime(head.position);
    const lastIndex = copies.findLastIndex(({ ms }) => (ms ?? 0) <= now);
    return lastIndex + 1;
  };
  usePlayheadPosition(head, () => countArrived(side.arrivals) + countArrived(side.duplicates));
  const reached = countArrived(side.arrivals);
  const duplicates = countArrived(side.duplicates);
  // The writer counts as reached, but receives no first copy.
  const firstCopies = reached - 1;
  return (
    <p class="tally">
      <b>
        {formatCopies(firstCopies + duplicates)}, {duplicates} redundant
      </b>{' '}
      <span class="soft">
        minimum {of - 1} · reached {reached} of {of}
      </span>
    </p>
  );
}
