import { expect } from '@jest/globals';
import type { BucketName, WriterId } from '../../src/model/base/ids.ts';
import { type Entry, sealEntry } from '../../src/model/entry.ts';
import type { Stamp } from '../../src/model/timestamp.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';
import type { ConfigInput } from '../../src/index.ts';
import { Frame } from '../../src/protocol/frame/frame.ts';
import type { PeerMessage, Push } from '../../src/protocol/messages.ts';
import { eventually } from './eventually.ts';
import { measureRetainedMemory, WITH_INSPECTOR } from './retained-memory.ts';
import { Cluster, type TestPeer } from './test-peer.ts';
import { RawPeer } from './raw-peer.ts';

export const BUCKET = 'default' as BucketName;
export const MAX_SEQ = Number.MAX_SAFE_INTEGER;

export const FAST_GOSSIP: ConfigInput['gossip'] = {
  antiEntropyMs: [50, 200],
  dialBackoffMs: [20, 100],
  durableWatermarkIntervalMs: 100,
};

const BUCKETS: ConfigInput['buckets'] = {
  default: { policy: 'lww' },
  carts: { policy: 'siblings' },
  sums: { policy: 'counter' },
  tags: { policy: 'set' },
};
const MIB = 1024 * 1024;
const CARTS = { bucket: 'carts' };

/** Builds a write. Pass `json: null` to build a tombstone. */
export function buildWrite(
  writerId: WriterId,
  seq: number,
  key: string,
  {
    json = '1',
    ms = Date.now(),
    counter = 0,
    context,
  }: { json?: string | null; ms?: number; counter?: number; context?: VersionVector } = {},
): Entry {
  // The low 16 bits of a timestamp hold its counter.
  const stamp = ((BigInt(ms) << 16n) + BigInt(counter)) as Stamp;
  return sealEntry({ writerId, seq, stamp, key, value: json, context });
}

/** Builds a PUSH message. All `writes` must have the same writer id. */
export const buildPush = (writes: readonly Entry[], bucket = BUCKET): Push => ({
  type: 'push',
  hops: 1,
  frame: Frame.of(bucket, writes),
});

export function buildVector(...intervals: readonly [WriterId, lo: number, hi: number][]): VersionVector {
  const covered = new VersionVector();
  for (const [writerId, lo, hi] of intervals) covered.add(writerId, lo, hi);
  return covered;
}

/**
 * A fixture with three peers. `victim` is a healthy peer with data, `friend` is its neighbour, and
 * `raw` is a scripted peer that sends the victim damaged, oversized or wrongly dated input.
 */
export class FaultyPeerFixture {
  readonly cluster = new Cluster();
  victim!: TestPeer;
  friend!: TestPeer;
  raw!: RawPeer;
  /** The writer id of the victim's latest write. */
  writerId = '' as WriterId;
  #logOffset = 0;
  #testCount = 0;

  static async open(): Promise<FaultyPeerFixture> {
    const fixture = new FaultyPeerFixture();
    const config = { port: 0, gossip: FAST_GOSSIP, buckets: BUCKETS } as const;
    fixture.victim = fixture.cluster.configure('victim', config);
    fixture.victim.env = WITH_INSPECTOR;
    await fixture.victim.start();
    fixture.friend = await fixture.cluster.start('friend', { ...config, peers: [fixture.victim.url] });
    await fixture.friend.connected(1);
    for (let i = 0; i < 5; i++) await fixture.victim.set(`before ${i}`, { i });
    return fixture;
  }

  /** The victim's log output since the test began. */
  get newLog(): string {
    return this.victim.log.slice(this.#logOffset);
  }

  async begin(): Promise<void> {
    const { version } = await this.victim.set('before', 'whole');
    this.writerId = version.slice(0, version.indexOf('.')) as WriterId;
    await this.victim.value('set', 'cart', ['whole'], CARTS);
    this.#logOffset = this.victim.log.length;
    this.#testCount++;
    this.raw = await RawPeer.join(this.victim.url);
  }

  /**
   * Asserts that the victim and the friend are still running, accept writes, converge and have lost no data.
   */
  async end(expectedErrors: readonly string[] = []): Promise<void> {
    this.raw.destroy();
    await this.victim.set('after', this.#testCount);
    await this.friend.set('after that', this.#testCount);
    await eventually(
      'the friend has the write',
      async () => (await this.friend.get('after')) === this.#testCount,
    );
    await this.converged();
    for (const peer of [this.victim, this.friend]) await this.#expectIntact(peer, expectedErrors);
  }

  async #expectIntact(peer: TestPeer, expectedErrors: readonly string[]): Promise<void> {
    expect(await peer.get('before')).toBe('whole');
    expect(await peer.get('before 3')).toEqual({ i: 3 });
    expect(await peer.value('get', 'cart', CARTS)).toEqual(['whole']);
    expect(await peer.get('after')).toBe(this.#testCount);
    expect(await peer.get('after that')).toBe(this.#testCount);
    expect((await peer.status()).readOnly).toBe(false);
    const errors = peer.log.split('\n').filter((line) => /"level":(50|60)/.test(line));
    const unexpected = errors.filter((line) => !expectedErrors.some((event) => line.includes(event)));
    expect(unexpected).toEqual([]);
  }

  /** Waits until both peers have the same data in all buckets. */
  async converged(): Promise<void> {
    await eventually('both peers have the same data', async () => {
      const states = await Promise.all(
        [this.victim, this.friend].map(async (peer) => {
          const { buckets } = await peer.status();
          return JSON.stringify(Object.values(buckets).map(({ hash, keys }) => [hash, keys]));
        }),
      );
      return new Set(states).size === 1;
    });
  }

  /** Waits until the victim has processed all messages sent so far, or has closed the link. */
  async drain(raw = this.raw): Promise<void> {
    const id = raw.received.length + 1_000_000;
    raw.send({ type: 'ping', id, clock: Date.now() });
    await eventually(
      'the victim has processed all messages',
      () => raw.closed || raw.received.some((m) => m.type === 'pong' && m.id === id),
    );
  }

  /** Sends up to `count` messages. Stops early if the victim closes the link. */
  async flood(messages: (i: number) => PeerMessage, count: number): Promise<void> {
    for (let i = 0; i < count && !this.raw.closed; i++) {
      this.raw.send(messages(i));
      const isBacklogged = this.raw.backlog > 4 * MIB;
      const endsBatch = (i + 1) % 100 === 0;
      if (isBacklogged || endsBatch) {
        await eventually('the send buffer drains', () => this.raw.closed || this.raw.backlog < MIB);
      }
    }
  }

  /**
   * Checks that a new write on the victim is still replicated to the friend.
   * @returns the replication time in milliseconds
   */
  async timeReplication(): Promise<number> {
    const from = performance.now();
    await this.victim.set('meanwhile', from);
    await eventually('the friend has the write', async () => (await this.friend.get('meanwhile')) === from);
    return performance.now() - from;
  }

  /** Returns the victim's memory usage after a full garbage collection, in bytes. */
  retainedMemory(): Promise<number> {
    return measureRetainedMemory(this.victim);
  }
}
