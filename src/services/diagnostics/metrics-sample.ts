import process from 'node:process';
import type { Reading } from './metrics-recorder.js';
import { awayFrom, type Present } from './report.js';
import type { Expected } from './lag-table.js';

/** What a peer can tell without asking anybody. Behind is who fetches, takes no more or does not answer: all else is on its way. */
export function readingOf(present: Present): Reading {
  const { engine, clock, diskBytes } = present;
  const { inspector } = engine;
  return {
    at: clock,
    received: inspector.counters.pushesReceived,
    duplicates: inspector.counters.pushesDuplicate,
    links: inspector.linkCount,
    behind: inspector.lagByName(),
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
export function expectedBy({ engine, clock }: Present): Expected[] {
  return engine.inspector.knownPeers().map(({ id, name, url, state, direction, disconnectedAt }) => {
    const isGone = id !== null && direction === null && state !== 'alive';
    const goneAt = (isGone ? disconnectedAt : undefined) ?? clock;
    return { id: id ?? url ?? '', name, url, goneMs: Math.max(0, clock - goneAt) };
  });
}
