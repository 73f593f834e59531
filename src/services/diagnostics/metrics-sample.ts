import process from 'node:process';
import { unconfirmedOn } from '../../replica/sync/unconfirmed.js';
import { aheadOf, behindOf } from '../cluster/replication-lag.js';
import { peersOf } from '../status/status.js';
import type { Reading } from './metrics-recorder.js';
import { awayFrom, type Present } from './report.js';
import type { Expected } from './lag-table.js';
import { shownBuckets } from '../status/user-buckets.js';

/** What a peer can tell without asking anybody. Behind is who fetches, takes no more or does not answer: all else is on its way. */
export function readingOf(present: Present): Reading {
  const { replica, links, name, clock, diskBytes } = present;
  const { core } = replica;
  const buckets = shownBuckets(core);
  const own = buckets.reduce(
    (sum, bucket) => sum + (bucket.occupancy ? behindOf(bucket, bucket.occupancy.link) : 0),
    0,
  );
  const others = links.map((link) => {
    const unsent = link.flow.lagging ? buckets.reduce((sum, bucket) => sum + aheadOf(bucket, link), 0) : 0;
    return [link.hello?.name ?? '', unsent + unconfirmedOn(core, link)] as const;
  });
  return {
    at: clock,
    received: core.counters.pushesReceived,
    duplicates: core.counters.pushesDuplicate,
    links: links.length,
    behind: Object.fromEntries([[name, own] as const, ...others].filter(([, writes]) => writes > 0)),
    unreachable: awayFrom(present).flatMap((peer) => peer.name ?? peer.url ?? []),
    memoryBytes: residentBytes(),
    diskBytes,
  };
}

/** 0 where the process has no file left to ask the system with. */
function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return 0;
  }
}

/** Those whose addresses are known here, and the members behind them. */
export function expectedBy({ replica, links, clock }: Present): Expected[] {
  const { core, liveness, members, partings } = replica;
  return peersOf(core, links, { liveness, members, isCrowded: true }).map(
    ({ id, name, url, state, direction }) => {
      const isGone = id !== null && direction === null && state !== 'alive';
      const goneAt = (isGone ? partings.get(id)?.at : undefined) ?? clock;
      return { id: id ?? url ?? '', name, url, goneMs: Math.max(0, clock - goneAt) };
    },
  );
}
