import type { OriginId } from '../../model/base/ids.js';
import { dotToText } from '../../model/vector/dot.js';
import type { Intervals } from '../../model/vector/intervals.js';
import { splitMemberKey } from '../../model/policies/set.js';
import { isAhead } from '../../replica/core/bucket.js';
import type { Source } from '../../replica/core/step.js';
import type { TracedWrite } from '../../protocol/messages.js';
import type { History } from './provenance-log.js';
import { MOST_NAMED } from './metrics-recorder.js';
import type { PeerSummary, BucketSummary, RecentWrite } from '../../contract/types/diagnostics.js';
import type { Engine } from '../../runtime/engine.js';

/** Of its own writes a peer tells so many. */
const OWN_WRITES = 4;

/** When a write came to a peer, by its clock, and from whom; at its writer, its key instead. */
export interface WriteArrival {
  readonly at: number;
  readonly from?: { readonly peer: string; readonly via: Source['via'] } | undefined;
  readonly key?: string | undefined;
}

/** What a peer answers to a status query, as JSON. */
export interface NodeSummary {
  readonly id: string;
  readonly name: string;
  readonly url: string;
  readonly cluster: string;
  /** Milliseconds since 1970. */
  readonly clock: number;
  readonly status: PeerSummary;
  /** Whom it knows and does not reach: who asks may never have heard of them. */
  readonly unreachable: readonly {
    readonly id: string;
    readonly name: string | null;
    readonly url: string | null;
  }[];
  /** By bucket. */
  readonly vectors: Readonly<Record<string, readonly (readonly [OriginId, Intervals])[]>>;
  /** One for each write that was sought. */
  readonly arrivals: readonly (WriteArrival | null)[];
}

/** A peer as it is now. */
export interface Present
  extends Pick<NodeSummary, 'name' | 'url' | 'cluster' | 'clock'>, Pick<PeerSummary, 'version' | 'uptimeMs'> {
  readonly engine: Engine;
  readonly history: History;
  readonly failure: PeerSummary['failure'];
  readonly diskBytes: number | null;
  buckets(): Record<string, Omit<BucketSummary, 'hash'>>;
}

/** Nothing is recorded for this: all is what the peer keeps anyway. */
export function reportOf(present: Present, traced: readonly TracedWrite[]): NodeSummary {
  const { engine, name, url, cluster, clock, version, uptimeMs, failure, history } = present;
  const { inspector } = engine;
  const [infos, all] = [present.buckets(), engine.buckets()];
  const buckets = all.map((one) => {
    const [bucket, hash] = [one.name, isAhead(one) ? null : one.fingerprint.toText()];
    return [bucket, { ...infos[bucket], hash } as BucketSummary] as const;
  });
  return {
    id: engine.peerId,
    cluster,
    name,
    url,
    clock,
    status: {
      version,
      uptimeMs,
      ...(failure && { failure: { code: failure.code, message: failure.message } }),
      ...(inspector.memoryState !== 'ok' && { memory: inspector.memoryState }),
      buckets: Object.fromEntries(buckets),
      ...inspector.replacedMembers(),
      links: inspector.responsiveLinks(),
      writes: ownWrites(present),
    },
    unreachable: awayFrom(present),
    vectors: Object.fromEntries(all.map((bucket) => [bucket.name, [...bucket.vector.entries()]])),
    arrivals: traced.map((write) => {
      const arrival = history.arrivalOf(write.bucket, write);
      return arrival && !arrival.from ? { at: arrival.at, key: keyOf(present, write) } : (arrival ?? null);
    }),
  };
}

export const awayFrom = ({ engine }: Present): NodeSummary['unreachable'] =>
  engine.inspector
    .peers()
    .flatMap(({ id, name, url, state }) =>
      id !== null && (state === 'down' || state === 'suspect') ? { id, name, url } : [],
    )
    .slice(0, MOST_NAMED);

const ownWrites = (present: Present): RecentWrite[] =>
  present.history.madeLast(OWN_WRITES).flatMap((write) => {
    const key = keyOf(present, write);
    return key === undefined ? [] : { bucket: write.bucket, version: dotToText(write), key, at: write.at };
  });

/** Of a member, that of its set. */
function keyOf({ engine }: Present, { bucket, origin, seq }: TracedWrite): string | undefined {
  const { view, error } = engine.state;
  const [entry] = error ? [] : view.dots(bucket, origin, seq, seq, 'rising');
  return entry && engine.buckets().find(({ name }) => name === bucket)?.policy.storesMembers
    ? splitMemberKey(entry.key).key
    : entry?.key;
}
