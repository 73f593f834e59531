import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { MAX_CONTEXT_INTERVALS } from '../../../src/protocol/limits.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  BUCKET,
  MAX_SEQ,
  FaultyPeerFixture,
  buildWrite,
  buildPush,
  buildVector,
} from '../../tools/faulty-peer-fixture.ts';
import type { TestPeer } from '../../tools/test-peer.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import type { Ack } from '../../tools/socket-client.ts';
import { longTest } from '../../tools/long.ts';

const CARTS = 'carts' as BucketName;
const SUMS = 'sums' as BucketName;
const TAGS = 'tags' as BucketName;
const HOUR = 3_600_000;
/**
 * The maximum number of intervals allowed in the victim's version vector. The test checks this limit after
 * sending push messages with gaps in their sequence numbers. The limit includes some slack for other writers.
 */
const MAX_GAPS = 5000;

describe('a faulty peer that writes', () => {
  let fixture: FaultyPeerFixture;
  beforeAll(async () => {
    fixture = await FaultyPeerFixture.open();
  });
  afterAll(() => fixture.cluster.stop());
  beforeEach(() => fixture.begin());
  /**
   * Two errors are expected in the log: one for a version that arrives with two different contents, and one
   * for the divergence that results.
   */
  afterEach(() => fixture.end(['duplicate-write-id', 'divergence']));

  const readSiblings = async (key: string): Promise<unknown> =>
    fixture.victim.value('get', key, { bucket: CARTS, siblings: true });

  test('contexts that contain their own version or unknown versions remove no other sibling', async () => {
    const stranger = nanoid<WriterId>();
    const own = buildVector([stranger, 1, MAX_SEQ]);
    const unknown = buildVector([stranger, 1, 2], [nanoid<WriterId>(), 1, MAX_SEQ]);
    const ops = [
      buildWrite(stranger, 1, 'cart', { json: '"own"', context: own }),
      buildWrite(stranger, 2, 'cart', { json: '"own too"', context: own, counter: 1 }),
      buildWrite(stranger, 3, 'elsewhere', { json: '"unknown"', context: unknown, counter: 2 }),
    ];
    fixture.raw.send(buildPush(ops, CARTS));
    await eventually(
      'the write has arrived',
      async () => JSON.stringify(await readSiblings('elsewhere')) === '["unknown"]',
    );
    expect(await readSiblings('cart')).toEqual(expect.arrayContaining([['whole']]));
    await fixture.converged();
    // Restore the cart for the next test.
    const { context } = await fixture.victim.call('get', 'cart', { bucket: CARTS, siblings: true });
    await fixture.victim.value('set', 'cart', ['whole'], { bucket: CARTS, context });
  });

  test('deletes dated 1970 or far in the future remove nothing, even if their context includes every write', async () => {
    for (const ms of [0, Date.now() + HOUR]) {
      const context = buildVector([fixture.writerId, 1, MAX_SEQ]);
      for (const bucket of [BUCKET, CARTS, SUMS, TAGS]) {
        for (const key of ['before', 'cart']) {
          const tombstone = buildWrite(nanoid<WriterId>(), 1, key, { json: null, ms, context });
          fixture.raw.send(buildPush([tombstone], bucket));
        }
      }
    }
    await fixture.drain();
    expect(await readSiblings('cart')).toEqual([['whole']]);
    expect(await fixture.victim.get('before')).toBe('whole');
  });

  test('a key with an oversized context stays readable and writable', async () => {
    const bucket = CARTS;
    const stranger = nanoid<WriterId>();
    // The bounds of disjoint intervals: 1-3, 7-9, and so on.
    const starts = Array.from({ length: MAX_CONTEXT_INTERVALS }, (_, i) => 1 + 6 * i);
    const bounds = starts.flatMap((start) => [start, start + 2]);
    const context = new VersionVector([[stranger, bounds]]);
    await fixture.victim.value('set', 'basket', 'bread', { bucket });
    const damaged = buildWrite(nanoid<WriterId>(), 1, 'basket', { json: '"damaged"', context });
    fixture.raw.send(buildPush([damaged], bucket));
    const read = (peer: TestPeer): Promise<Ack> => peer.call('get', 'basket', { bucket, siblings: true });
    await eventually('the write has arrived', async () => {
      const { value } = await read(fixture.friend);
      return String(value).includes('damaged');
    });
    const ack = await read(fixture.victim);
    expect(ack).toMatchObject({ ok: true, value: expect.arrayContaining(['bread', 'damaged']) });
    await fixture.victim.value('set', 'basket', 'milk', { bucket, context: ack.context });
    expect((await read(fixture.victim)).value).toEqual(expect.not.arrayContaining(['bread']));
    await fixture.victim.value('set', 'basket', 'eggs', { bucket });
    const overwritten = await read(fixture.victim);
    expect(new Set(overwritten.value as string[])).toEqual(new Set(['damaged', 'eggs']));
    expect(await fixture.victim.call('delete', 'basket', { bucket })).toMatchObject({
      error: { code: 'INVALID_STATE' },
    });
    await fixture.converged();
  });

  test('invalid or overflowing counter totals leave the same valid sum on every peer', async () => {
    await fixture.victim.value('incr', 'sum', 5, { bucket: SUMS });
    const totals = [
      '"text"',
      '[1]',
      '[1e308,0]',
      `[${MAX_SEQ},0]`,
      `[-${MAX_SEQ},0]`,
      '[7,0,[["x",1,1]]]',
      '{"total":1}',
    ];
    for (const json of totals) {
      const write = buildWrite(nanoid<WriterId>(), 1, 'sum', { json });
      fixture.raw.send(buildPush([write], SUMS));
    }
    await fixture.drain();
    expect(await fixture.victim.value('get', 'sum', { bucket: SUMS })).toBe(5);
    await fixture.converged();
  });

  test('malformed set keys and members can still be read', async () => {
    const stranger = nanoid<WriterId>();
    const keys = ['no separator', '\u0000', 'key\u0000', '\u0000member', 'a\u0000b\u0000c'];
    const writes = keys.map((key, i) => buildWrite(stranger, i + 1, key, { counter: i }));
    fixture.raw.send(buildPush(writes, TAGS));
    await eventually('the write has arrived', async () => {
      const page = (await fixture.friend.value('entries', { bucket: TAGS })) as { key: string }[];
      return page.some(({ key }) => key === 'a');
    });
    expect(await fixture.victim.value('smembers', 'a', { bucket: TAGS })).toEqual(['b\u0000c']);
  });

  test('two peers that receive different contents for one version converge', async () => {
    const second = await RawPeer.join(fixture.friend.url);
    const stranger = nanoid<WriterId>();
    const ms = Date.now();
    const keys = Array.from({ length: 20 }, (_, i) => `twin ${i}`);
    for (const bucket of [BUCKET, CARTS]) {
      const twins = (json: string): ReturnType<typeof buildPush> =>
        buildPush(
          keys.map((key, i) => buildWrite(stranger, i + 1, key, { json, ms, counter: i })),
          bucket,
        );
      second.send(twins('"one"'));
      fixture.raw.send(twins('"two"'));
    }
    await Promise.all([fixture.drain(), fixture.drain(second)]);
    await fixture.converged();
    for (const key of keys) expect(await fixture.friend.get(key)).toBe(await fixture.victim.get(key));
    second.destroy();
  });

  test('damaged contents for versions that the victim already has are ignored', async () => {
    const { version } = await fixture.friend.set('of a friend', 'true');
    await eventually(
      'the victim has the write',
      async () => (await fixture.victim.get('of a friend')) === 'true',
    );
    const [friend = '', seq] = version.split('.');
    const asFriend = buildWrite(friend as WriterId, Number(seq), 'of a friend', { json: '"damaged"' });
    fixture.raw.send(buildPush([asFriend]));
    const asVictim = buildWrite(fixture.writerId, 1, 'before', { json: '"damaged"' });
    fixture.raw.send(buildPush([asVictim]));
    await fixture.drain();
    expect(await fixture.victim.get('of a friend')).toBe('true');
  });

  test('a peer that advertises many writes but delivers none does not block replication from other peers', async () => {
    const stranger = nanoid<WriterId>();
    let requests = 0;
    const from = performance.now();
    while (performance.now() - from < 1000) {
      fixture.raw.send({
        type: 'vectors',
        reply: false,
        buckets: [[BUCKET, buildVector([stranger, 1, MAX_SEQ])]],
      });
      await fixture.drain();
      for (const message of fixture.raw.received.splice(0)) {
        if (message.type !== 'deltaRequest') continue;
        requests++;
        const { request } = message;
        fixture.raw.send({ type: 'cancel', request, reason: 'nothing for you' });
      }
    }
    expect(requests).toBeGreaterThan(0);
    await fixture.friend.set('replicated', from);
    await eventually(
      'the victim has the write',
      async () => (await fixture.victim.get('replicated')) === from,
    );
  });

  longTest('a stream of only even sequence numbers leaves a bounded number of gaps', async () => {
    const stranger = nanoid<WriterId>();
    for (const alreadySent of [0, 5000]) {
      await fixture.flood((i) => {
        const seq = 2 * (alreadySent + i + 1);
        return buildPush([buildWrite(stranger, seq, 'gaps', { ms: 1, counter: seq })]);
      }, 5000);
    }
    await fixture.drain();
    const status = await fixture.victim.status();
    const intervals = status.buckets['default']?.vector[stranger] ?? '';
    expect(intervals.split(',').length).toBeGreaterThan(100);
    expect(intervals.split(',').length).toBeLessThan(MAX_GAPS);
  });
});
