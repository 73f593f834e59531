import type { TestPeer } from '../../tools/test-peer.js';

/** Counts the events that the peers log from the moment this object is created. */
export class LogEvents {
  readonly #from: ReadonlyMap<TestPeer, number>;

  constructor(peers: readonly TestPeer[]) {
    this.#from = new Map(peers.map((peer) => [peer, peer.log.length]));
  }

  /** Returns the number of times that each event was logged. */
  counts(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const [peer, from] of this.#from) {
      for (const line of peer.log.slice(from).split('\n')) {
        const event = parseEvent(line);
        if (event !== undefined) counts[event] = (counts[event] ?? 0) + 1;
      }
    }
    return counts;
  }

  /** Returns error-level lines and non-JSON output. */
  static findErrors(peers: readonly TestPeer[]): string[] {
    return peers.flatMap(({ name, log }) =>
      log
        .split('\n')
        .filter(isErrorLine)
        .map((line) => `${name}: ${line}`),
    );
  }
}

function isErrorLine(line: string): boolean {
  if (line === '') return false;
  if (!line.startsWith('{')) return true;
  // Level 50 is `error`, and level 60 is `fatal`.
  return /"level":[56]0/.test(line);
}

function parseEvent(line: string): string | undefined {
  try {
    return (JSON.parse(line) as { event?: string }).event;
  } catch {
    // The last line may still be incomplete, or kill -9 may have truncated it.
    return undefined;
  }
}
