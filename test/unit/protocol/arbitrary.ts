import fc, { anyCharacter } from '../../tools/properties.ts';
import { Buffer } from 'node:buffer';
import type { BucketName, WriterId, PeerId, PeerSessionId } from '../../../src/model/base/ids.ts';
import { sealEntry, type UnsealedEntry } from '../../../src/model/entry.ts';
import type { Stamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { COPY_STATES } from '../../../src/model/placement/copy-state.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import { buildFrames } from '../../../src/protocol/frame/frame-builder.ts';
import { type MemberRecord, STATUS_FIELDS } from '../../../src/protocol/member-records.ts';
import type {
  BucketDigest,
  CompareMessage,
  ListedEntry,
  PeerMessage,
} from '../../../src/protocol/messages.ts';
import { RANGE_SHIFTS } from '../../../src/protocol/hash-tree-blocks.ts';

const ALPHABET = Array.from('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-');
const id = fc.string({ unit: fc.constantFrom(...ALPHABET), minLength: 21, maxLength: 21 });
const writerId = id.map((text) => text as WriterId);
const peer = id.map((text) => text as PeerId);
const count = fc.maxSafeNat();
const seq = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
const stamp = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }).map((n) => n as Stamp);
/** Generates one line of printable text, because the codec rejects or sanitizes any other text. */
const text = fc.string({ unit: anyCharacter, maxLength: 40 }).filter((t) => !/[\p{Cc}\u2028\u2029]/u.test(t));
const key = fc
  .string({ unit: anyCharacter, maxLength: 40 })
  .filter((t) => t.length > 0 && Buffer.byteLength(t) <= 1024);
const value = fc.option(fc.json({ maxDepth: 2 }));
const hash = fc.uint8Array({ minLength: 16, maxLength: 16 });
const shortHash = fc.uint8Array({ minLength: 8, maxLength: 8 });
const bucket = fc.stringMatching(/^[a-z0-9][a-z0-9_-]{0,8}$/).map((t) => t as BucketName);

const intervals = fc
  .array(fc.tuple(fc.integer({ min: 2, max: 2 ** 40 }), fc.nat(2 ** 34)), { minLength: 1, maxLength: 5 })
  .map((steps) => {
    let last = -1;
    return steps.flatMap(([gap, length]) => {
      const first = last + gap;
      last = first + length;
      return [first, last];
    });
  });
const vector = fc
  .array(fc.tuple(writerId, intervals), { maxLength: 4 })
  .map((rows) => new VersionVector(rows));

const digests = fc.uniqueArray(
  fc.record({ bucket, vectorHash: hash, stateHash: hash }) as fc.Arbitrary<BucketDigest>,
  { selector: (d) => d.bucket, maxLength: 3 },
);

/**
 * Generates the causal context of a write. The context is missing, is empty, or lists some writer ids, which
 * may include `own`.
 */
const arbitraryContext = (own: WriterId): fc.Arbitrary<VersionVector | undefined> =>
  fc.option(
    fc.tuple(vector, fc.option(intervals)).map(([others, set]) => {
      if (set) others.addAll(own, set);
      return others;
    }),
    { nil: undefined },
  );

/** Generates writes from one writer, with ascending sequence numbers and timestamps. */
export const ops = writerId.chain((own) =>
  fc
    .uniqueArray(fc.tuple(seq, stamp, key, value, arbitraryContext(own)), {
      selector: ([writeSeq]) => writeSeq,
      maxLength: 6,
    })
    .map((list) => {
      const uniqueStamps = new Set(list.map(([, writeStamp]) => writeStamp));
      const stamps = [...uniqueStamps].sort((a, b) => (a < b ? -1 : 1));
      const seqs = list.map(([writeSeq]) => writeSeq).sort((a, b) => a - b);
      return stamps.map((writeStamp, i): UnsealedEntry => {
        const [, , writeKey, writeValue, context] = list[i] as (typeof list)[number];
        const op = {
          writerId: own,
          seq: seqs[i] as number,
          stamp: writeStamp,
          key: writeKey,
          value: writeValue,
        };
        return context === undefined ? op : { ...op, context };
      });
    }),
);

/** Generates frames from a few writers. The frames of each writer are ordered by sequence number. */
const frames = fc
  .tuple(bucket, fc.uniqueArray(ops, { selector: (list) => list[0]?.writerId, maxLength: 3 }))
  .map(([name, lists]) => buildFrames(name, lists.flat().map(sealEntry)));

/** Generates one frame. It contains as many of the generated writes as fit within `FRAME_SPAN`. */
export const frame = fc
  .tuple(
    bucket,
    ops.filter((list) => list.length > 0),
  )
  .map(([name, list]) => buildFrames(name, list.map(sealEntry))[0] as Frame);

const indexes = fc.uniqueArray(fc.nat(4095), { maxLength: 10 }).map((list) => list.sort((a, b) => a - b));

/** Generates groups of adjacent hash blocks. Some groups end at the highest valid block index. */
const blocks: fc.Arbitrary<CompareMessage['blocks']> = fc
  .array(
    fc.tuple(
      writerId,
      fc.nat(RANGE_SHIFTS.length - 1),
      fc.double({ min: 0, max: 1, noNaN: true }),
      fc.array(shortHash, { maxLength: 4 }),
    ),
    { maxLength: 4 },
  )
  .map((runs) =>
    runs.flatMap(([writer, level, at, sums]) => {
      const blockCount = 2 ** (53 - (RANGE_SHIFTS[level] as number));
      const longestRun = 4;
      const first = Math.floor(at * (blockCount - longestRun));
      return sums.map((sum, i) => ({ writerId: writer, level, index: first + i, sum }));
    }),
  );

const listed: fc.Arbitrary<ListedEntry[]> = fc.uniqueArray(
  fc.record({ writerId, seq, stamp, key, check: fc.nat(0xffff_ffff) }),
  { selector: (item) => `${item.writerId}.${item.seq}`, maxLength: 5 },
);

const statusStamps = { evictedUpTo: stamp, downUpTo: stamp, bannedAt: stamp, readmittedAt: stamp };

export const record: fc.Arbitrary<MemberRecord> = fc.record(
  {
    peer,
    name: text,
    url: fc.option(text),
    number: stamp,
    writerIds: fc.uniqueArray(writerId, { maxLength: 3 }),
    vectors: fc.uniqueArray(fc.tuple(bucket, vector), { selector: ([name]) => name, maxLength: 3 }),
    ...statusStamps,
    copies: fc.array(fc.tuple(bucket, fc.constantFrom('joining' as const, 'leaving' as const)), {
      maxLength: 1,
    }),
    labels: fc.array(text, { maxLength: 2 }),
    isVacating: fc.boolean(),
  },
  { requiredKeys: ['peer', 'name', 'url', 'number', 'writerIds', 'vectors', ...STATUS_FIELDS] },
);

const addresses = fc.array(fc.record({ url: text, id: peer, name: text }), { maxLength: 3 });

const messageOf = <T extends PeerMessage['type']>(
  type: T,
  fields: {
    [K in keyof Omit<Extract<PeerMessage, { type: T }>, 'type'>]: fc.Arbitrary<
      Extract<PeerMessage, { type: T }>[K]
    >;
  },
): fc.Arbitrary<PeerMessage> =>
  fc.record({ type: fc.constant(type), ...fields }) as unknown as fc.Arbitrary<PeerMessage>;

const rows = <T>(value: fc.Arbitrary<T>): fc.Arbitrary<(readonly [BucketName, T])[]> =>
  fc.uniqueArray(fc.tuple(bucket, value), { selector: ([name]) => name, maxLength: 3 });

/** Generates a vector that is small enough to fit in a `graft` message. */
const fewDots = fc
  .uniqueArray(fc.tuple(writerId, seq), { selector: ([name]) => name, maxLength: 3 })
  .map((dots) => VersionVector.fromDots(dots.map(([name, at]) => ({ writerId: name, seq: at }))));

const peerSession = id.map((t) => t as PeerSessionId);
const requestedWrites = fc.uniqueArray(fc.record({ bucket, writerId, from: seq }), {
  selector: (each) => `${each.bucket} ${each.writerId}`,
  maxLength: 3,
});
const bootstrapConfig = fc.record({
  writerId,
  voters: fc.uniqueArray(fc.record({ peer, voterId: id, name: id, url: fc.option(id) }), {
    selector: (voter) => voter.peer,
    minLength: 1,
    maxLength: 3,
  }),
  recoveries: fc.array(fc.record({ id, upTo: count }), { maxLength: 2 }),
});
const command = fc.record({
  do: fc.constant('write' as const),
  ops: fc.array(fc.record({ key, increment: count }), { maxLength: 3 }),
  leaderOnlyAck: fc.boolean(),
});
const ackLevel = fc.constantFrom('applied' as const, 'flushed' as const);
const namedPeers = fc.array(fc.record({ peer, name: fc.constant('web1') }), { maxLength: 1 });
const transientHeader = { peer, sender: peerSession, n: seq, hops: fc.nat(127) };

/** A generator of valid messages for each type. */
export const MESSAGES: Readonly<Record<PeerMessage['type'], fc.Arbitrary<PeerMessage>>> = {
  hello: messageOf('hello', {
    protocol: fc.tuple(count, count),
    cluster: text,
    peer,
    session: peerSession,
    name: text,
    url: fc.option(text),
    clock: count,
    version: text,
    buckets: digests.map((list) => list.map((d) => ({ ...d, policy: 'lww' }))),
    links: count,
    partialViewPeers: count,
  }),
  goodbye: messageOf('goodbye', { code: text, reason: text }),
  push: messageOf('push', { hops: fc.nat(127), frame }),
  have: messageOf('have', { buckets: rows(vector), onRequest: fc.boolean() }),
  graft: messageOf('graft', { buckets: rows(fewDots), eager: fc.boolean() }),
  prune: messageOf('prune', { writerIds: fc.uniqueArray(writerId, { maxLength: 3 }) }),
  digest: fc.oneof(
    messageOf('digest', { round: count, buckets: digests, membersHash: hash }),
    messageOf('digest', {
      round: count,
      buckets: digests,
      membersHash: hash,
      ttl: fc.record({ cutoff: count, hashes: fc.array(fc.record({ bucket, hash }), { maxLength: 1 }) }),
    }),
  ),
  same: messageOf('same', { round: count }),
  vectors: messageOf('vectors', {
    reply: fc.boolean(),
    buckets: rows(vector),
  }),
  deltaRequest: messageOf('deltaRequest', {
    request: count,
    bucket,
    vector,
    gcWatermark: vector,
    horizon: count,
    credit: count,
  }),
  chunk: messageOf('chunk', {
    request: count,
    n: count,
    frames,
    claims: vector,
    exact: fc.boolean(),
    last: fc.boolean(),
    deferredUntil: count,
    seenUpTo: stamp,
  }),
  credit: messageOf('credit', { request: count, chunks: count }),
  cancel: messageOf('cancel', { request: count, reason: text }),
  repairRequired: messageOf('repairRequired', { request: count }),
  ping: messageOf('ping', { id: count, clock: count }),
  pong: messageOf('pong', { id: count, clock: count }),
  peers: messageOf('peers', { addresses }),
  ack: messageOf('ack', { bytes: count }),
  compare: messageOf('compare', { request: count, n: count, bucket, blocks }),
  differ: messageOf('differ', {
    request: count,
    n: count,
    blocks: indexes,
    start: fc.option(fc.record({ vector, gcWatermark: vector })),
  }),
  listing: messageOf('listing', { request: count, n: count, bucket, items: listed }),
  answer: messageOf('answer', { request: count, n: count, drop: indexes, frames, answered: count }),
  roster: messageOf('roster', {
    full: fc.boolean(),
    members: fc.uniqueArray(fc.record({ peer, number: stamp, ...statusStamps }), {
      selector: (member) => member.peer,
      maxLength: 3,
    }),
  }),
  members: messageOf('members', {
    records: fc.uniqueArray(record, { selector: (member) => member.peer, maxLength: 3 }),
  }),
  probe: messageOf('probe', { id: count, peer }),
  shuffle: messageOf('shuffle', { id: count, hops: count, partialViewPeers: count, addresses }),
  shuffled: messageOf('shuffled', { id: count, partialViewPeers: count, addresses }),
  probed: messageOf('probed', { id: count, peer, heardMsAgo: fc.option(count) }),
  joinView: messageOf('joinView', {}),
  routes: messageOf('routes', {
    changes: fc.uniqueArray(fc.record({ peer, hops: fc.option(count) }), {
      selector: (row) => row.peer,
      maxLength: 3,
    }),
  }),
  topicSeqs: messageOf('topicSeqs', {
    senders: fc.array(fc.record({ sender: peerSession, seq, ageMs: count }), { maxLength: 3 }),
  }),
  topic: messageOf('topic', {
    ...transientHeader,
    seq,
    topic: key,
    message: fc.string({ unit: anyCharacter }),
  }),
  ackRequest: messageOf('ackRequest', {
    ...transientHeader,
    writes: requestedWrites,
    timeoutMs: count,
    level: ackLevel,
    zone: fc.constant('eu'),
    skipped: fc.array(peer, { maxLength: 3 }),
    exempt: fc.array(peer, { maxLength: 3 }),
  }),
  vectorQuery: messageOf('vectorQuery', {
    ...transientHeader,
    hashes: rows(hash),
    except: fc.array(peer, { maxLength: 3 }),
  }),
  vectorReport: messageOf('vectorReport', {
    to: peerSession,
    query: seq,
    peer,
    name: fc.constant('web1'),
    neighbours: namedPeers,
    copies: fc.option(
      fc.constant([{ bucket: 'default' as BucketName, policy: 'lww', copy: 'serving' } as const]),
    ),
    buckets: rows(vector),
  }),
  vectorPart: messageOf('vectorPart', { vectors: fc.array(vector, { maxLength: 3 }) }),
  ackResponse: messageOf('ackResponse', {
    to: peerSession,
    peer,
    level: ackLevel,
    buckets: rows(vector),
    holders: rows(namedPeers),
    far: fc.array(peer, { maxLength: 3 }),
  }),
  statusRequest: messageOf('statusRequest', {
    ...transientHeader,
    round: count,
    traced: requestedWrites.map((all) => all.map(({ from, ...about }) => ({ ...about, seq: from }))),
  }),
  statusResponse: messageOf('statusResponse', {
    to: peerSession,
    round: count,
    text: fc.string({ unit: anyCharacter }),
  }),
  bootstrapQuery: messageOf('bootstrapQuery', { ...transientHeader, bucket, holders: fc.array(peer) }),
  bootstrapReply: messageOf('bootstrapReply', {
    to: peerSession,
    query: seq,
    peer,
    bucket,
    objection: fc.option(text),
    neighbours: fc.array(peer),
    seeds: fc.array(peer),
    unmetSeed: fc.option(text),
    holders: fc.array(peer),
  }),
  writerOffer: messageOf('writerOffer', { count: fc.option(count) }),
  writerRequest: messageOf('writerRequest', {}),
  writerTransfer: messageOf('writerTransfer', {
    isReply: fc.boolean(),
    writer: fc.option(
      fc.record({
        writerId,
        stamp,
        lastSeqs: fc.uniqueArray(fc.tuple(bucket, seq), { selector: ([name]) => name }),
      }),
    ),
  }),
  copyQuery: messageOf('copyQuery', { bucket, round: count }),
  copyReport: messageOf('copyReport', { bucket, round: count, isServing: fc.boolean(), vector }),
  trust: messageOf('trust', { records: fc.array(fc.json(), { maxLength: 3 }) }),
  relay: messageOf('relay', { payload: fc.uint8Array() }),
  hostAlive: messageOf('hostAlive', {
    heartbeats: fc.array(fc.record({ sender: peerSession, n: seq, hops: fc.nat(127), host: text }), {
      maxLength: 3,
    }),
  }),
  bucketHeld: messageOf('bucketHeld', { bucket, policy: text, copy: fc.constantFrom(...COPY_STATES) }),
  bucketClosed: messageOf('bucketClosed', { bucket, isAck: fc.boolean() }),
  pastWriters: messageOf('pastWriters', {
    bucket,
    hash: fc.option(hash),
    except: fc.uniqueArray(writerId, { maxLength: 4 }),
  }),
  voterHello: messageOf('voterHello', {
    bucket,
    voterId: id,
    proposedVoters: fc.array(peer, { maxLength: 3 }),
    bootstrapConfig: fc.option(bootstrapConfig),
    isLeader: fc.boolean(),
  }),
  requestVote: messageOf('requestVote', {
    bucket,
    term: count,
    preVote: fc.boolean(),
    logTerm: count,
    last: count,
  }),
  vote: messageOf('vote', { bucket, term: count, preVote: fc.boolean(), granted: fc.boolean() }),
  append: messageOf('append', { bucket, term: count, round: count, commitIndex: count, base: count, frames }),
  appendAck: messageOf('appendAck', { bucket, term: count, round: count, last: count }),
  heartbeats: messageOf('heartbeats', {
    groups: fc.uniqueArray(fc.record({ bucket, term: count, round: count, commitIndex: count }), {
      selector: (group) => group.bucket,
    }),
    wantsAck: fc.boolean(),
  }),
  heartbeatAcks: messageOf('heartbeatAcks', {
    groups: fc.uniqueArray(fc.record({ bucket, term: count }), { selector: (group) => group.bucket }),
  }),
  forward: messageOf('forward', { bucket, request: count, withinMs: count, command }),
  forwardResult: messageOf('forwardResult', {
    bucket,
    request: count,
    upTo: count,
    response: fc.record({ held: fc.record({ fencingToken: count, ttlMs: count }) }),
  }),
  seenSeqs: messageOf('seenSeqs', {
    senders: fc.uniqueArray(fc.tuple(peerSession, seq), { selector: ([name]) => name, maxLength: 3 }),
  }),
  subscribeSender: messageOf('subscribeSender', {
    senders: fc.uniqueArray(peerSession, { maxLength: 3 }),
    wanted: fc.boolean(),
  }),
};

export const message = fc.oneof(...Object.values(MESSAGES));

/** Copies the fields of a write into a plain object. */
export const plainWrite = ({ writerId, seq, stamp, key, value, context }: UnsealedEntry): UnsealedEntry => ({
  writerId,
  seq,
  stamp,
  key,
  context,
  value,
});

/** Converts a message to plain data for comparison. Vectors and bytes become text. */
export const toPlainData = (decoded: unknown): unknown =>
  JSON.parse(
    JSON.stringify(decoded, (_, field: unknown) => {
      if (field instanceof VersionVector) return field.toText();
      if (field instanceof Frame) return { bucket: field.bucket, writes: field.entries.map(plainWrite) };
      if (field instanceof Uint8Array) return `bytes ${[...field].join(',')}`;
      return typeof field === 'bigint' ? field.toString() : field;
    }),
  );
