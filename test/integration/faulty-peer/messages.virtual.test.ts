import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { BucketName, WriterId, PeerId } from '../../../src/model/base/ids.ts';
import { STAMP_ZERO } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { encodeMessage } from '../../../src/protocol/codec.ts';
import { packList } from '../../../src/protocol/codec/msgpack.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  BUCKET,
  FAST_GOSSIP,
  MAX_SEQ,
  FaultyPeerFixture,
  buildWrite,
  buildPush,
  buildVector,
} from '../../tools/faulty-peer-fixture.ts';
import type { Cluster, TestPeer } from '../../tools/test-peer.ts';
import {
  buildBlock,
  buildCompare,
  buildMemberVersion,
  buildValidMessages,
} from '../../tools/sample-messages.ts';
import type { Ack } from '../../tools/socket-client.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { createRandom, drawBytes } from '../../tools/seeds.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const CARTS = 'carts' as BucketName;
const HOUR = 3_600_000;
const WRITER_ID_LENGTH = 21;

const getWriterId = (version: string): string => version.slice(0, WRITER_ID_LENGTH);

/** Encodes a push with one write of an unknown writer. */
function encodePush(seq: number, key: string): Uint8Array {
  const write = buildWrite(nanoid<WriterId>(), seq, key);
  return encodeMessage(buildPush([write]));
}

describe('a faulty peer', () => {
  let fixture: FaultyPeerFixture;
  let cluster: Cluster;
  let victim: TestPeer;
  let friend: TestPeer;
  let writerId: WriterId;
  let raw: RawPeer;
  const newLog = (): string => fixture.newLog;
  const hasPong = (id: number): boolean =>
    raw.received.some((message) => message.type === 'pong' && message.id === id);

  beforeAll(async () => {
    fixture = await FaultyPeerFixture.open();
    ({ cluster, victim, friend } = fixture);
  });
  afterAll(() => cluster.stop());

  beforeEach(async () => {
    await fixture.begin();
    ({ writerId, raw } = fixture);
  });
  afterEach(async () => {
    raw.destroy();
    await fixture.end();
  });

  // In MessagePack, 0xc1 is unused, 0xdd starts a list with a 32-bit length, and 0x91 a list of one item.
  const malformedMessages: [string, () => Uint8Array, RegExp][] = [
    ['random bytes', () => Buffer.concat([Buffer.from([0xc1]), drawBytes(200)]), /malformed/],
    ['an empty message', () => new Uint8Array(0), /truncated/],
    [
      'a name with terminal escape codes',
      () => {
        const addresses = [{ url: 'http://127.0.0.1:9', id: nanoid<PeerId>(), name: '\u001b[31mred' }];
        return encodeMessage({ type: 'peers', addresses });
      },
      /control characters/,
    ],
    [
      'a list of four billion items',
      () => Buffer.from([0xdd, 0xff, 0xff, 0xff, 0xff]),
      /too many elements|truncated/,
    ],
    ['excessive nesting', () => Buffer.alloc(100_000, 0x91), /nested too deep/],
    ['an unknown message type', () => packList([99, 1]), /unknown message type 99/],
    ['a message with missing fields', () => packList([7, 1, 'default']), /a field is missing/],
    ['a second HELLO', () => encodeMessage(raw.hello()), /duplicate hello/],
    [
      'a block that does not exist',
      () => {
        const block = buildBlock(nanoid<WriterId>());
        return encodeMessage(buildCompare([{ ...block, level: 3 }]));
      },
      /block level or index is out of range/,
    ],
    [
      'a duplicate block',
      () => encodeMessage(buildCompare([buildBlock(writerId), buildBlock(writerId)])),
      /a block is listed twice/,
    ],
    [
      'a repair response with a duplicate version',
      () => {
        const frame = Frame.of(BUCKET, [buildWrite(writerId, 1, 'k')]);
        const frames = [frame, frame];
        return encodeMessage({ type: 'answer', request: 1, n: 1, drop: [], frames, answered: 1 });
      },
      /out of order/,
    ],
    [
      'a context with too many intervals',
      () => {
        const context = new VersionVector();
        // Odd sequence numbers are not adjacent, so each is an interval of its own.
        for (let i = 0; i < 4097; i++) {
          const oddSeq = 2 * i + 1;
          context.add(writerId, oddSeq, oddSeq);
        }
        const write = buildWrite(nanoid<WriterId>(), 1, 'cart', { context });
        return encodeMessage(buildPush([write], CARTS));
      },
      /context has too many intervals/,
    ],
    [
      'a duplicate member',
      () => {
        const twice = buildMemberVersion();
        return encodeMessage({ type: 'roster', full: true, members: [twice, twice] });
      },
      /a member is listed twice/,
    ],
    [
      'a push out of order',
      () => {
        const stranger = nanoid<WriterId>();
        const writes = [1, 5, 4].map((seq, counter) => buildWrite(stranger, seq, 'a', { counter }));
        return encodeMessage(buildPush(writes));
      },
      /out of order/,
    ],
    [
      'a push with decreasing timestamps',
      () => {
        const later = buildWrite(nanoid<WriterId>(), 1, 'a', { counter: 1 });
        const earlier = buildWrite(nanoid<WriterId>(), 2, 'b', { ms: 5 });
        return encodeMessage(buildPush([later, earlier]));
      },
      /out of order/,
    ],
    ['a truncated push', () => encodePush(1, 'a').subarray(0, -1), /a wrong length/],
    ['an empty key', () => encodePush(1, ''), /invalid keys/],
    ['an oversized key', () => encodePush(1, 'k'.repeat(8193)), /invalid keys/],
    ['a seq of zero', () => encodePush(0, 'a'), /an invalid sequence number/],
  ];
  test.each(malformedMessages)('%s closes the link with a reason', async (_name, bytes, reason) => {
    raw.sendBytes(bytes());
    await raw.waitForClose();
    expect(await raw.waitFor('goodbye')).toMatchObject({
      code: 'PROTOCOL_MISMATCH',
      reason: expect.stringMatching(reason),
    });
    await eventually('the rejection is logged', () => newLog().includes('malformed message'));
  });

  test('truncated or bit-flipped messages do no harm beyond closing the link', async () => {
    const random = createRandom();
    let links = 1;
    for (let round = 0; round < 150; round++) {
      for (const message of buildValidMessages()) {
        const bytes = Buffer.from(encodeMessage(message));
        const at = random.integer(0, bytes.length - 1);
        const flippedBit = random.integer(0, 7);
        bytes[at] = (bytes[at] ?? 0) ^ (1 << flippedBit);
        const damaged = round % 3 === 0 ? bytes.subarray(0, at) : bytes;
        raw.sendBytes(damaged);
      }
      // Every fifth round waits for the victim, and reconnects if the victim has closed the link.
      if (round % 5 > 0) continue;
      raw.send({ type: 'ping', id: round, clock: Date.now() });
      await eventually('the victim has processed the messages', () => raw.closed || hasPong(round));
      if (!raw.closed) continue;
      raw = await RawPeer.join(victim.url);
      links++;
    }
    expect(links).toBeGreaterThan(10);
  });

  test('messages before HELLO are rejected', async () => {
    const write = buildWrite(nanoid<WriterId>(), 1, 'too early');
    for (const message of [buildPush([write]), ...buildValidMessages()]) {
      const early = await RawPeer.dial(victim.url);
      early.send(message);
      await early.waitForClose();
      expect(await early.waitFor('goodbye')).toMatchObject({
        reason: expect.stringContaining('before hello'),
      });
    }
    expect(await victim.call('get', 'too early')).toMatchObject({ found: false });
  });

  test('unsolicited responses are ignored', async () => {
    const stranger = nanoid<WriterId>();
    const frames = [Frame.of(BUCKET, [buildWrite(stranger, 7, 'unsolicited')])];
    raw.send({
      type: 'chunk',
      request: 7,
      n: 0,
      frames,
      claims: buildVector([stranger, 1, MAX_SEQ]),
      exact: false,
      last: true,
      deferredUntil: 0,
      seenUpTo: STAMP_ZERO,
    });
    raw.send({ type: 'same', round: 99 });
    raw.send({ type: 'pong', id: 99, clock: 0 });
    raw.send({ type: 'credit', request: 99, chunks: 5 });
    raw.send({ type: 'cancel', request: 99, reason: 'never' });
    raw.send({ type: 'repairRequired', request: 99 });
    raw.send({ type: 'differ', request: 99, n: 0, blocks: [], start: null });
    raw.send({ type: 'answer', request: 99, n: 0, drop: [0], frames, answered: 1 });
    await fixture.drain();
    expect(await victim.call('get', 'unsolicited')).toMatchObject({ found: false });
    expect((await victim.status()).buckets['default']?.vector).not.toHaveProperty([stranger]);
    expect(raw.closed).toBe(false);
  });

  test('an out-of-order delta chunk closes the link', async () => {
    const stranger = nanoid<WriterId>();
    raw.send({ type: 'vectors', reply: false, buckets: [[BUCKET, buildVector([stranger, 1, 9])]] });
    const { request } = await raw.waitFor('deltaRequest');
    raw.send({
      type: 'chunk',
      request,
      n: 3,
      frames: [Frame.of(BUCKET, [buildWrite(stranger, 9, 'k')])],
      claims: buildVector([stranger, 1, 9]),
      exact: false,
      last: false,
      deferredUntil: 0,
      seenUpTo: STAMP_ZERO,
    });
    await raw.waitForClose();
    expect(await victim.call('get', 'k')).toMatchObject({ found: false });
  });

  test('sequence numbers up to 2^53 - 1 and timestamps from 1970 are accepted', async () => {
    const stranger = nanoid<WriterId>();
    const oldest = buildWrite(stranger, 1, 'before', { json: '"from 1970"', ms: 0 });
    raw.send(buildPush([oldest]));
    const last = buildWrite(stranger, MAX_SEQ, 'last seq', { json: '"yes"' });
    raw.send(buildPush([last]));
    await eventually(
      'both peers have the write',
      async () => (await victim.get('last seq')) === 'yes' && (await friend.get('last seq')) === 'yes',
    );
  });

  test('timestamps from the far future are deferred', async () => {
    for (const ms of [Date.now() + HOUR, 2 ** 48 - 1]) {
      const stranger = nanoid<WriterId>();
      const write = buildWrite(stranger, 1, 'before', { json: '"from the future"', ms, counter: 65_535 });
      raw.send(buildPush([write]));
    }
    raw.send({ type: 'ping', id: 1, clock: Date.now() });
    await eventually('the victim has processed the messages', () => hasPong(1));
    expect(await victim.get('before')).toBe('whole');
  });

  test('timestamps at the clock drift limit block local writes only briefly', async () => {
    const stranger = nanoid<WriterId>();
    const responses: Promise<Ack>[] = [];
    for (let seq = 1; seq <= 300; seq++) {
      // From 2 ms below the limit of one minute to 1 ms above it, with the largest counter.
      const at = { ms: Date.now() + 60_000 - 2 + (seq % 4), counter: 65_535 };
      raw.send(buildPush([buildWrite(stranger, seq, 'edge', at)]));
      responses.push(victim.call('set', 'mine', seq));
      if (seq % 10 === 0) await Promise.all(responses);
    }
    const acks = await Promise.all(responses);
    const codes = acks.map(({ ok, error }) => (ok ? 'ok' : error?.code));
    expect(codes).toContain('ok');
    expect(codes.filter((code) => code !== 'ok' && code !== 'CLOCK_DRIFT')).toEqual([]);
    await eventually(
      'writes are accepted again',
      async () => (await victim.call('set', 'mine', 'passed')).ok,
    );
  });

  const claims: [string, () => void | Promise<void>][] = [
    ['a push', () => raw.send(buildPush([buildWrite(writerId, 500, 'lost')]))],
    ['a push at 2^53 - 1', () => raw.send(buildPush([buildWrite(writerId, MAX_SEQ, 'lost')]))],
    [
      'vectors',
      () => raw.send({ type: 'vectors', reply: false, buckets: [[BUCKET, buildVector([writerId, 1, 500])]] }),
    ],
    [
      'a delta',
      async () => {
        const stranger = nanoid<WriterId>();
        raw.send({ type: 'vectors', reply: false, buckets: [[BUCKET, buildVector([stranger, 1, 1])]] });
        const { request } = await raw.waitFor('deltaRequest');
        const claimed = buildVector([stranger, 1, 1]);
        claimed.add(writerId, 7, 500);
        raw.send({
          type: 'chunk',
          request,
          n: 0,
          frames: [Frame.of(BUCKET, [buildWrite(stranger, 1, 'lure')])],
          claims: claimed,
          exact: false,
          last: true,
          deferredUntil: 0,
          seenUpTo: STAMP_ZERO,
        });
      },
    ],
  ];
  test.each(claims)(
    "news (in %s) of more of the victim's own writes makes the victim rewrite its data under a new writer id",
    async (_name, claim) => {
      await claim();
      await eventually('the new writer id is logged', () => newLog().includes('switched to a new writer id'));
      const { version } = await victim.set('next', 1);
      expect(getWriterId(version)).not.toBe(writerId);
      const rows = (await victim.value('entries', { prefix: 'before' })) as { version: string }[];
      expect(rows).toHaveLength(6);
      for (const row of rows) expect(getWriterId(row.version)).toBe(getWriterId(version));
    },
  );

  test('after all faults, a new peer receives everything and the victim restarts with all its data', async () => {
    const late = await cluster.start('late', { port: 0, peers: [friend.url], gossip: FAST_GOSSIP });
    raw.destroy();
    const hash = await cluster.converged();
    expect(await late.get('last seq')).toBe('yes');
    expect(await late.get('before')).toBe('whole');
    await victim.kill('SIGTERM');
    await victim.start();
    expect((await victim.status()).buckets['default']?.hash).toBe(hash);
    expect(newLog()).not.toContain('not closed cleanly');
    await friend.value('addPeer', victim.url);
  });
});
