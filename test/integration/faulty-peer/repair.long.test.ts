import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { MAX_BLOCKS } from '../../../src/protocol/limits.ts';
import type { CompareMessage, DifferMessage, PeerMessage } from '../../../src/protocol/messages.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  BUCKET,
  FAST_GOSSIP,
  MAX_SEQ,
  FaultyPeerFixture,
  buildVector,
} from '../../tools/faulty-peer-fixture.ts';
import { longTest } from '../../tools/long.ts';

/**
 * The maximum memory growth that a flood may cause. This is a small fraction of the data that the flood
 * sends.
 */
const MAX_RETAINED_BYTES = 16 * 2 ** 20;
/** Other peers must be served within this time during a flood, even on a busy machine. */
const TIMEOUT_MS = 15_000;

describe('a faulty peer during repair', () => {
  let fixture: FaultyPeerFixture;
  beforeAll(async () => {
    fixture = await FaultyPeerFixture.open();
  });
  afterAll(() => fixture.cluster.stop());
  beforeEach(() => fixture.begin());
  afterEach(() => fixture.end());

  /** A version vector that advertises writes which no real peer has. */
  const covered = buildVector([nanoid<WriterId>(), 1, 9]);

  /** Makes the victim request a delta, and returns the request id. */
  async function triggerDeltaRequest(): Promise<number> {
    fixture.raw.send({ type: 'vectors', reply: false, buckets: [[BUCKET, covered]] });
    return (await fixture.raw.waitFor('deltaRequest')).request;
  }

  /**
   * Makes the victim start a repair. The scripted peer claims that it has already garbage-collected
   * tombstones that the victim has not received.
   */
  async function triggerCompare(): Promise<CompareMessage> {
    const request = await triggerDeltaRequest();
    fixture.raw.send({ type: 'repairRequired', request });
    return fixture.raw.waitFor('compare');
  }

  const differ = ({ request }: CompareMessage, changes: Partial<DifferMessage> = {}): PeerMessage => ({
    type: 'differ',
    request,
    n: 0,
    blocks: [],
    start: { vector: new VersionVector(), gcWatermark: new VersionVector() },
    ...changes,
  });

  test('a GC watermark above all writes removes no data, and a new peer receives everything', async () => {
    const { victim, friend, cluster, writerId } = fixture;
    const everything = buildVector([writerId, 1, MAX_SEQ], [nanoid<WriterId>(), 1, MAX_SEQ]);
    const compare = await triggerCompare();
    fixture.raw.send(differ(compare, { start: { vector: everything, gcWatermark: everything } }));
    await fixture.drain();
    await victim.set('then', 'written');
    await friend.set('then too', 'written');
    await friend.value('delete', 'before 4');
    const late = await cluster.start('late', { port: 0, peers: [friend.url], gossip: FAST_GOSSIP });
    for (const key of ['then', 'then too']) {
      await eventually(`the new peer has ${key}`, async () => (await late.get(key)) === 'written');
    }
    expect(await late.get('before')).toBe('whole');
    await late.kill('SIGTERM');
    await victim.set('before 4', { i: 4 });
  });

  test('reporting blocks that were not compared closes the link', async () => {
    const compare = await triggerCompare();
    fixture.raw.send(differ(compare, { blocks: [MAX_BLOCKS - 1] }));
    await fixture.raw.waitForClose();
    expect(await fixture.raw.waitFor('goodbye')).toMatchObject({
      reason: expect.stringMatching(/not queried/),
    });
  });

  test('a response of the wrong type to a comparison closes the link', async () => {
    const { request } = await triggerCompare();
    fixture.raw.send({ type: 'answer', request, n: 0, drop: [], frames: [], answered: 1 });
    await fixture.raw.waitForClose();
    expect(await fixture.raw.waitFor('goodbye')).toMatchObject({
      reason: expect.stringMatching(/does not match the query/),
    });
  });

  test('a response that asks to drop an entry that the victim did not list closes the link and removes nothing', async () => {
    const compare = await triggerCompare();
    fixture.raw.send(
      differ(compare, {
        blocks: [...compare.blocks.keys()],
        start: { vector: buildVector([fixture.writerId, 1, MAX_SEQ]), gcWatermark: new VersionVector() },
      }),
    );
    // Report that every block differs, at every level of the hash tree.
    let lastAnswered = 0;
    const answerOnce = (query: CompareMessage): void => {
      if (query.n === lastAnswered) return;
      lastAnswered = query.n;
      fixture.raw.send(differ(query, { n: query.n, blocks: [...query.blocks.keys()], start: null }));
    };
    const listing = await eventually('the victim sends a listing', () => {
      const last = fixture.raw.received.findLast(({ type }) => type === 'compare' || type === 'listing');
      if (last?.type === 'listing') return last;
      if (last?.type === 'compare') answerOnce(last);
      return undefined;
    });
    if (!listing) throw new Error('nothing was listed');
    const { request } = listing;
    const answered = listing.items.length;
    const unlistedIndex = listing.items.length;
    fixture.raw.send({ type: 'answer', request, n: listing.n, drop: [unlistedIndex], frames: [], answered });
    await fixture.raw.waitForClose();
    expect(await fixture.raw.waitFor('goodbye')).toMatchObject({
      reason: expect.stringMatching(/not listed/),
    });
  });

  longTest(
    'requests with huge version vectors retain little memory, and other peers are served',
    async () => {
      const before = await fixture.retainedMemory();
      // The bounds of disjoint intervals: 1-5, 7-11, and so on.
      const starts = Array.from({ length: 200_000 }, (_, i) => 1 + 6 * i);
      const bounds = starts.flatMap((start) => [start, start + 4]);
      const huge = new VersionVector([[nanoid<WriterId>(), bounds]]);
      const request = (i: number): PeerMessage => ({
        type: 'deltaRequest',
        request: i,
        bucket: BUCKET,
        vector: huge,
        gcWatermark: new VersionVector(),
        horizon: MAX_SEQ,
        credit: MAX_SEQ,
      });
      const flood = fixture.flood(request, 20);
      expect(await fixture.timeReplication()).toBeLessThan(TIMEOUT_MS);
      await flood;
      await fixture.drain();
      const growth = (await fixture.retainedMemory()) - before;
      expect(growth).toBeLessThan(MAX_RETAINED_BYTES);
    },
  );
});
