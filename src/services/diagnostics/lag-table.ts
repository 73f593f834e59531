import { getOrMake } from '../../model/base/get-or-make.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import { ownClockOffset } from '../../replica/core/clock-offset.js';
import { NUMBERS_A_FOUNDING } from '../../replica/consensus/raft-log.js';
import type { Heard } from './peer-response.js';
import type { ClusterPeer } from '../../contract/types/diagnostics.js';

/** Status queries that are remembered for a peer that has not caught up with them: the first, and the last ones. */
const MOST_MARKS = 8;
/** A status query that is older says nothing of how long somebody has been silent, milliseconds. */
const FRESH_MS = 10_000;

/** All that anybody had in one status query, by kind of bucket, and how many writes that is. */
interface Mark {
  readonly at: number;
  readonly all: ReadonlyMap<string, { readonly dots: VersionVector; readonly count: number }>;
}

/** Somebody who should answer. */
export interface Expected {
  readonly id: string;
  readonly name: string | null;
  readonly url: string | null;
  /** How long ago our link to it has ended, where that is known. */
  readonly goneMs: number;
  readonly lastError?: string;
}

interface Row {
  readonly last: Heard | undefined;
  readonly silentSince: number | undefined;
  readonly marks: readonly Mark[];
}

/** The roll call: who has answered, and how far each is behind all the others together. */
export class Roll {
  #rows = new Map<string, Row>();
  #calledAt = -Infinity;

  /** @param heard our own report first. @param now on the monotonic clock */
  call(heard: readonly Heard[], expected: readonly Expected[], now: number): ClusterPeer[] {
    const former = now - this.#calledAt < FRESH_MS ? this.#rows : new Map<string, Row>();
    [this.#rows, this.#calledAt] = [new Map<string, Row>(), now];
    const mark = { at: now, all: unionOf(heard) };
    const median = ownClockOffset(heard.slice(1).map(({ lead }) => lead));
    const present = heard.map((last): ClusterPeer => {
      const { id, name, url, status, lead } = last;
      const marks = [...(former.get(id)?.marks ?? []), mark].filter((one) => !covers(last, one));
      this.#rows.set(id, {
        last,
        silentSince: undefined,
        marks: marks.toSpliced(1, marks.length - MOST_MARKS),
      });
      const [lag, behindMs] = [
        Object.fromEntries(lacksOf(last, mark)),
        Math.round(now - (marks[0]?.at ?? now)),
      ];
      return {
        id,
        name,
        url: url || null,
        status,
        unresponsiveMs: 0,
        lag,
        behindMs,
        clockAheadMs: lead - median,
      };
    });
    const absent = missing(heard, expected).map(({ id, name, url, goneMs, ...why }): ClusterPeer => {
      const { last, silentSince = now - goneMs, marks = [] } = former.get(id) ?? {};
      this.#rows.set(id, { last, silentSince, marks });
      const [lag, unresponsiveMs] = [
        Object.fromEntries(last ? lacksOf(last, mark) : []),
        Math.round(now - silentSince),
      ];
      return {
        id,
        name: name ?? last?.name ?? url ?? id,
        url,
        status: null,
        ...why,
        unresponsiveMs,
        lag,
        behindMs: 0,
        clockAheadMs: 0,
      };
    });
    return toldApart([...present, ...absent]).sort((a, b) => BY_NAME.compare(a.name, b.name));
  }
}

const BY_NAME = new Intl.Collator('en', { numeric: true });

/** Each once. Who answers at the address of another has taken its place. */
export function missing(heard: readonly Heard[], expected: readonly Expected[]): Expected[] {
  const seen = new Set(heard.flatMap(({ id, url }) => [id, url]));
  return expected.filter(({ id, url }) => {
    const isNew = !seen.has(id) && !seen.has(url ?? id);
    seen.add(id).add(url ?? id);
    return isNew;
  });
}

/** Under another policy, or another founding, it is another bucket. */
function kindOf({ status }: Heard, bucket: string): string {
  const { policy, leadership } = status.buckets[bucket] ?? {};
  return `${bucket} ${policy} ${Math.floor((leadership?.commitIndex ?? 0) / NUMBERS_A_FOUNDING)}`;
}

function unionOf(heard: readonly Heard[]): Mark['all'] {
  const all = new Map<string, VersionVector>();
  for (const one of heard)
    for (const [bucket, vector] of one.vectors)
      getOrMake(all, kindOf(one, bucket), () => new VersionVector()).merge(vector);
  return new Map([...all].map(([kind, dots]) => [kind, { dots, count: dots.count() }]));
}

const covers = (peer: Heard, { all }: Mark): boolean =>
  [...peer.vectors].every(([bucket, own]) => all.get(kindOf(peer, bucket))?.dots.within(own) ?? true);

/** It costs what this peer has told, however much another one has. */
const lacksOf = (peer: Heard, { all }: Mark): [bucket: string, writes: number][] =>
  [...peer.vectors].flatMap(([bucket, own]) => {
    const whole = all.get(kindOf(peer, bucket));
    const lag = whole ? whole.count - own.intersect(whole.dots).count() : 0;
    return lag > 0 ? [[bucket, lag]] : [];
  });

function toldApart(peers: readonly ClusterPeer[]): ClusterPeer[] {
  const bearers = new Map<string, number>();
  for (const { name } of peers) bearers.set(name, (bearers.get(name) ?? 0) + 1);
  return peers.map((peer) =>
    bearers.get(peer.name) === 1 ? peer : { ...peer, name: `${peer.name} ${peer.id.slice(0, 4)}` },
  );
}
