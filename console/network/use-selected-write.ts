import { useEffect, useState } from 'preact/hooks';
import type { ClusterStatus, Trace, TracedArrival, WriteId } from '../../src/contract/schemas/diagnostics.js';
import { useLatest, usePoll } from '../base/hooks.js';
import { type PageProps, updateQuery } from '../base/route.js';
import type { MapArrival } from '../visualization/types.js';
import { type Playhead, useAutoplay } from '../visualization/playhead.js';

/** So long a write is shown at least before a newer one takes its place, milliseconds. */
const DWELL_MS = 4_000;

/** As the address has it. */
export const formatWriteId = ({ bucket, version }: WriteId): string => `${bucket}.${version}`;

const isEverywhere = ({ bucket, arrivals }: Trace, { peers }: ClusterStatus): boolean =>
  peers.every(({ id, status }) => !status?.buckets[bucket] || arrivals.some(({ peer }) => peer === id));

/** On one machine several hops fit into a millisecond. They are drawn one after the other, within what is rounded away. */
const toArrival = ({ via, ms, ...arrival }: TracedArrival): MapArrival => ({
  ...arrival,
  ms: ms === null ? null : ms + 0.49 * (1 - 0.6 ** (arrival.hops ?? 0)),
  isLate: via === 'delta' || via === 'repair',
});

interface SelectedWrite {
  readonly trace: Trace | undefined;
  readonly arrivals: readonly MapArrival[];
  readonly error: Error | undefined;
  /** Plays this one now, and goes on with those that come later. */
  readonly show: (write: WriteId) => void;
}

/** The write that is played: the one in the address, else the latest, as soon as the one before has been played to its end. */
export function useSelectedWrite({ client, clusterStatus, route }: PageProps, head: Playhead): SelectedWrite {
  const latest = clusterStatus.writes[0] && formatWriteId(clusterStatus.writes[0]);
  const [followed, setFollowed] = useState({ id: latest, since: performance.now() });
  useEffect(() => {
    const isOver =
      followed.id === undefined || (head.position === 1 && performance.now() - followed.since > DWELL_MS);
    if (isOver && latest !== undefined && latest !== followed.id)
      setFollowed({ id: latest, since: performance.now() });
  }, [clusterStatus]);
  const id = route.query['write'] ?? followed.id;
  const { value, error } = usePoll(
    async (): Promise<Trace | undefined> => {
      if (id === undefined) return undefined;
      const known = last.current;
      if (known && formatWriteId(known) === id && isEverywhere(known, clusterStatus)) return known;
      const parts = id.split('.');
      return client.call<Trace>('trace', parts.slice(-2).join('.'), { bucket: parts.slice(0, -2).join('.') });
    },
    400,
    [id],
  );
  const trace = error && value && formatWriteId(value) !== id ? undefined : value;
  const last = useLatest(trace);
  const arrivals = trace?.arrivals.map(toArrival) ?? [];
  // Again when it has come further, as after a cut.
  useAutoplay(
    head,
    trace && `${formatWriteId(trace)} ${trace.replicas}`,
    arrivals.flatMap(({ ms }) => ms ?? []),
  );
  const show = (write: WriteId): void => {
    setFollowed({ id: formatWriteId(write), since: performance.now() });
    updateQuery({ write: undefined });
    // On a phone the form is far below it.
    document.querySelector('.map')?.scrollIntoView({ block: 'nearest' });
  };
  return { trace, arrivals, error, show };
}
