import { setTimeout as sleep } from 'node:timers/promises';
import { Peer } from '../../../src/index.ts';
import { buildKey, parseWriteNumber } from '../victim/protocol.ts';

/** Time allowed for salvage after a start, in milliseconds. */
const WITHIN_MS = 10_000;
const POLL_MS = 50;

/**
 * Starts a peer on a store after a fault, and returns the numbers of the missing writes.
 * @param wanted write numbers; each must be present, or superseded by a later write of its key
 */
export async function missingAfterRestart(directory: string, wanted: Iterable<number>): Promise<number[]> {
  const peer = await Peer.open({ port: 0, dataDir: directory, log: { level: 'fatal' } });
  try {
    const until = performance.now() + WITHIN_MS;
    for (;;) {
      const held = new Map<string, number>();
      for await (const { key, value } of peer.entries()) held.set(key, parseWriteNumber(value));
      const isKept = (n: number): boolean => (held.get(buildKey(n)) ?? -1) >= n;
      const missing = [...wanted].filter((n) => !isKept(n));
      if (missing.length === 0 || performance.now() > until) return missing;
      await sleep(POLL_MS);
    }
  } finally {
    await peer.close();
  }
}
