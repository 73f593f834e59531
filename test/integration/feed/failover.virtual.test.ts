import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { isLong } from '../../tools/long.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const WRITES = isLong ? 100_000 : 10_000;
const KEYS = 1000;
const BATCH_SIZE = 100;

let cluster: Cluster;
let peers: TestPeer[];
beforeAll(async () => {
  cluster = new Cluster();
  const ports = await findFreePorts(3);
  const all = ports.map((port) => `127.0.0.1:${port}`);
  const starting = ports.map((port, i) => {
    const seeds = all.toSpliced(i, 1);
    return cluster.start(`p${i}`, { port, peers: seeds, log: { level: 'warn' } });
  });
  peers = await Promise.all(starting);
  await Promise.all(peers.map((peer) => peer.connected(2)));
});
afterAll(() => cluster.stop());

interface Line {
  readonly key?: string;
  readonly value?: unknown;
  readonly deleted?: true;
  readonly upToDate?: true;
  readonly cursor?: string;
  readonly code?: string;
}

/** A feed reader's copy of the data, and its cursor. */
class Mirror {
  readonly state = new Map<string, unknown>();
  lines = 0;
  resets = 0;
  #cursor = 'start';

  /** Reads from a peer until `isDone` returns true or the feed ends. Returns whether it is done. */
  async read(url: string, isDone: (line: Line) => boolean): Promise<boolean> {
    const ending = new AbortController();
    try {
      if (this.#cursor === 'start') this.state.clear();
      const response = await fetch(`${url}/changes?since=${this.#cursor}`, { signal: ending.signal });
      if (response.status === 410) {
        this.#reset();
        return false;
      }
      let rest = '';
      for await (const chunk of response.body ?? []) {
        const lines = (rest + Buffer.from(chunk).toString()).split('\n');
        rest = lines.pop() ?? '';
        for (const text of lines) {
          const line = JSON.parse(text) as Line;
          if (line.code === 'CURSOR_EXPIRED') {
            this.#reset();
            return false;
          }
          this.#apply(line);
          if (isDone(line)) return true;
        }
      }
    } catch (error) {
      // `fetch` throws a TypeError when the peer is killed, which is expected here.
      if ((error as Error).name !== 'TypeError') throw error;
    } finally {
      ending.abort();
    }
    return false;
  }

  #apply({ key, value, deleted, cursor }: Line): void {
    this.lines++;
    if (deleted) this.state.delete(key ?? '');
    else if (key !== undefined) this.state.set(key, value);
    this.#cursor = cursor ?? this.#cursor;
  }

  #reset(): void {
    this.resets++;
    this.state.clear();
    this.#cursor = 'start';
  }
}

test('a reader that switches peers each time one is killed sees the last value of every key', async () => {
  const mirror = new Mirror();
  let written = 0;
  const write = async (): Promise<void> => {
    while (written < WRITES) {
      const changes = Array.from({ length: BATCH_SIZE }, () => {
        const key = `k${written % KEYS}`;
        written++;
        return written % 7 === 0 ? { key, deleted: true } : { key, value: written };
      });
      // The first peer is never killed, so none of its writes are lost.
      expect(await peers[0]?.call('batch', changes)).toMatchObject({ ok: true });
    }
  };
  const read = async (): Promise<void> => {
    for (let i = 0; written < WRITES; i++) {
      // Alternate between the second and the third peer.
      const peer = peers[1 + (i % 2)] as TestPeer;
      const until = mirror.lines + 300;
      const reading = mirror.read(peer.url, () => false);
      while (mirror.lines < until && written < WRITES) await new Promise((resolve) => setTimeout(resolve, 5));
      await peer.kill('SIGKILL');
      await reading;
      const hasReadEnough = () => mirror.lines > until + 100 || written >= WRITES;
      await mirror.read(peers[0]?.url ?? '', hasReadEnough);
      await peer.start();
    }
  };
  await Promise.all([write(), read()]);
  await cluster.converged();
  for (const { url } of peers.toReversed()) {
    // The feed reports upToDate only after it has sent all pending changes.
    let isUpToDate = false;
    while (!isUpToDate) isUpToDate = await mirror.read(url, ({ upToDate }) => upToDate === true);
    const response = await fetch(`${url}/entries`, { headers: { accept: 'application/x-ndjson' } });
    const lines = await response.text();
    const entries = lines
      .split('\n')
      .filter(Boolean)
      .map((line) => JSON.parse(line) as { key: string; value: unknown });
    expect(Object.fromEntries(mirror.state)).toEqual(
      Object.fromEntries(entries.map(({ key, value }) => [key, value])),
    );
  }
  expect(mirror.state.size).toBeGreaterThan(KEYS / 2);
  // Restarting the feed from the beginning is allowed, but should be rare.
  expect(mirror.resets).toBeLessThan(3);
}, 120_000);
