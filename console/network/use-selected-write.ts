import { useEffect, useState } from 'preact/hooks';
import type { ClusterStatus, Trace, TracedArrival, WriteId } from '../../src/contract/schemas/diagnostics.ts';
import { getNamesById } from '../../src/reporting/health/peer-conditions.ts';
import { useLatest, usePoll } from '../base/hooks.ts';
import { type PageProps, updateQuery } from '../base/route.ts';
import type { Outcome } from '../data/conflicts.ts';
import { useOutcome } from './use-outcome.ts';
import type { MapArrival } from '../visualization/types.ts';
import { type Playhead, useAutoplay } from '../visualization/playhead.ts';

/** The minimum time that a write stays on screen before a newer one replaces it. */
const DWELL_MS = 4_000;
const POLL_INTERVAL_MS = 400;
/** The offset of an arrival approaches this limit. Each hop leaves `OFFSET_DECAY` of the remaining distance. */
const MAX_OFFSET_MS = 0.49;
const OFFSET_DECAY = 0.6;

/** Formats a write id for the URL. */
export const formatWriteId = ({ bucket, shard, version }: WriteId): string =>
  shard === undefined ? `${bucket}.${version}` : `${bucket}.${shard}.${version}`;

/** Pins a write, or follows the latest ones. */
export const selectWrite = (id: string | undefined): void => updateQuery({ write: id, key: undefined });

function fetchTrace(client: PageProps['client'], writeId: string): Promise<Trace> {
  // The version is the last two parts: a writer id and a sequence number.
  const parts = writeId.split('.');
  const version = parts.slice(-2).join('.');
  const [bucket, shard] = parts.slice(0, -2);
  return client.call('trace', [version], { bucket, ...(shard && { shard: Number(shard) }) });
}

function isEverywhere({ bucket, arrivals }: Trace, { peers, placement }: ClusterStatus): boolean {
  const replicas = placement?.[bucket]?.replicas ?? Infinity;
  if (arrivals.length >= replicas) return true;
  const holders = peers.filter(({ status }) => status?.buckets[bucket]);
  return holders.every(({ id }) => arrivals.some(({ peer }) => peer === id));
}

/**
 * Converts a traced arrival to the form that the network map displays. On a single machine, a write can
 * travel several hops within one millisecond. To keep such arrivals in order, this function adds a small
 * offset based on the hop count. The offset is less than half a millisecond, so the rounded time does not
 * change.
 */
function toArrival({ via, ms, ...arrival }: TracedArrival): MapArrival {
  const hops = arrival.hops ?? 0;
  const offsetMs = MAX_OFFSET_MS * (1 - OFFSET_DECAY ** hops);
  const isLate = via === 'delta' || via === 'repair';
  return { ...arrival, ms: ms === null ? null : ms + offsetMs, isLate };
}

interface SelectedWrite {
  readonly trace: Trace | undefined;
  /** Omits the peers that had the winner first. */
  readonly arrivals: readonly MapArrival[];
  readonly outcome: Outcome | undefined;
  readonly error: Error | undefined;
  /** Plays this write's animation now, and then goes on to show newer writes. */
  readonly show: (write: WriteId) => void;
}

/**
 * Selects the write to animate. If the URL names a write, the hook selects that write. If the URL names none,
 * the hook switches to the latest write each time an animation finishes.
 */
export function useSelectedWrite(props: PageProps, head: Playhead): SelectedWrite {
  const { client, clusterStatus, route } = props;
  const latest = clusterStatus.writes[0] && formatWriteId(clusterStatus.writes[0]);
  const [followed, setFollowed] = useState({ id: latest, since: performance.now() });
  useEffect(() => {
    if (latest === undefined || latest === followed.id) return;
    const hasPlayedToEnd = head.position === 1;
    const shownMs = performance.now() - followed.since;
    const isOver = hasPlayedToEnd && shownMs > DWELL_MS;
    if (followed.id === undefined || isOver) {
      setFollowed({ id: latest, since: performance.now() });
    }
  }, [clusterStatus]);
  const id = route.query['write'] ?? followed.id;
  const { value, error } = usePoll(
    async (): Promise<Trace | undefined> => {
      if (id === undefined) return undefined;
      // Polls run after the render, so `shownTrace`, which is declared below, is initialized.
      const previous = shownTrace.current;
      const isSameWrite = previous !== undefined && formatWriteId(previous) === id;
      // A write that has reached every holder needs no further polls.
      if (isSameWrite && isEverywhere(previous, clusterStatus)) return previous;
      const fetched = await fetchTrace(client, id);
      // No peer may remember the key of a replaced write, so the history of a key names it in its links.
      return { ...fetched, key: fetched.key ?? route.query['key'] ?? null };
    },
    POLL_INTERVAL_MS,
    [id],
  );
  // After a failed poll, `value` can still be the trace of the write that was selected before.
  const isOfAnotherWrite = value !== undefined && formatWriteId(value) !== id;
  const trace = error && isOfAnotherWrite ? undefined : value;
  const shownTrace = useLatest(trace);
  // A finished trace is not fetched again, so it may list a peer that has left since.
  const names = getNamesById(clusterStatus);
  const outcome = useOutcome(props, trace);
  const hasApplied = ({ peer, via }: TracedArrival): boolean => names.has(peer) && (!outcome || via !== null);
  const arrivals = trace?.arrivals.filter(hasApplied).map(toArrival) ?? [];
  // Replay when the write reaches more peers, for example after a partition heals.
  const playbackKey = trace && `${formatWriteId(trace)} ${trace.replicas}`;
  const arrivalTimes = arrivals.flatMap(({ ms }) => ms ?? []);
  useAutoplay(head, playbackKey, arrivalTimes);
  const show = (write: WriteId): void => {
    setFollowed({ id: formatWriteId(write), since: performance.now() });
    selectWrite(undefined);
    // Scroll the map into view, because on a phone it is below the form.
    document.querySelector('.map')?.scrollIntoView({ block: 'nearest' });
  };
  return { trace, arrivals, outcome, error, show };
}
