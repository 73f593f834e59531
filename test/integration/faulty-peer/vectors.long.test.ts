import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { STAMP_ZERO } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  BUCKET,
  FAST_GOSSIP,
  MAX_SEQ,
  FaultyPeerFixture,
  buildVector,
} from '../../tools/faulty-peer-fixture.ts';

const TIMEOUT_MS = 15_000;
/**
 * The number of intervals in each damaged response. After five such responses, the merged version vector would
 * be too large for one message.
 */
const INTERVALS_PER_RESPONSE = 200_000;
const RESPONSES = 6;

/** Builds a version vector for an unknown writer, with many gaps in its sequence numbers. */
function buildFragmentedVector(count: number): VersionVector {
  // The bounds of disjoint intervals: 1-3, 7-9, and so on.
  const starts = Array.from({ length: count }, (_, i) => 1 + 6 * i);
  const bounds = starts.flatMap((start) => [start, start + 2]);
  return new VersionVector([[nanoid<WriterId>(), bounds]]);
}

describe('a faulty peer that sends fragmented version vectors', () => {
  let fixture: FaultyPeerFixture;
  beforeAll(async () => {
    fixture = await FaultyPeerFixture.open();
  });
  afterAll(() => fixture.cluster.stop());
  beforeEach(() => fixture.begin());
  afterEach(() => fixture.end());

  /**
   * Checks that a new peer can sync with the victim. Syncing works only if each of the following still fits
   * in one message: the victim's delta request, its version vector and its GC watermark.
   */
  async function expectNewPeerSyncs(name: string): Promise<void> {
    const late = await fixture.cluster.start(name, {
      port: 0,
      peers: [fixture.victim.url],
      gossip: FAST_GOSSIP,
    });
    await eventually('the new peer has the data', async () => (await late.get('before')) === 'whole');
    await late.set('by the newcomer', name);
    await eventually(
      'the victim has the write',
      async () => (await fixture.victim.get('by the newcomer')) === name,
    );
    await late.kill('SIGTERM');
  }

  /** Makes the victim request a delta. Forgets the messages received so far. */
  function advertiseNewWriter(): void {
    const vector = buildVector([nanoid<WriterId>(), 1, MAX_SEQ]);
    fixture.raw.received.length = 0;
    fixture.raw.send({ type: 'vectors', reply: false, buckets: [[BUCKET, vector]] });
  }

  test('delta responses that advertise many gaps do not stop the victim from syncing with new peers', async () => {
    for (let i = 0; i < RESPONSES && !fixture.raw.closed; i++) {
      advertiseNewWriter();
      const { request } = await fixture.raw.waitFor('deltaRequest');
      fixture.raw.send({
        type: 'chunk',
        request,
        n: 0,
        frames: [],
        claims: buildFragmentedVector(INTERVALS_PER_RESPONSE),
        exact: false,
        last: true,
        deferredUntil: 0,
        seenUpTo: STAMP_ZERO,
      });
      await fixture.drain();
    }
    expect(await fixture.timeReplication()).toBeLessThan(TIMEOUT_MS);
    await expectNewPeerSyncs('after claims');
  });

  test('GC watermarks with many gaps do not stop the victim from syncing with new peers', async () => {
    for (let i = 0; i < RESPONSES && !fixture.raw.closed; i++) {
      advertiseNewWriter();
      const delta = await fixture.raw.waitFor('deltaRequest');
      fixture.raw.send({ type: 'repairRequired', request: delta.request });
      const { request } = await fixture.raw.waitFor('compare');
      const start = {
        vector: new VersionVector(),
        gcWatermark: buildFragmentedVector(INTERVALS_PER_RESPONSE),
      };
      fixture.raw.send({ type: 'differ', request, n: 0, blocks: [], start });
      await fixture.drain();
      fixture.raw.send({ type: 'cancel', request: delta.request, reason: '' });
    }
    expect(await fixture.timeReplication()).toBeLessThan(TIMEOUT_MS);
    await expectNewPeerSyncs('after watermarks');
  });
});
