import { Buffer } from 'node:buffer';
import type { WriterId, BucketName } from '../model/base/ids.ts';
import { validateFrame } from './frame/validate.ts';
import { Frame } from './frame/frame.ts';
import {
  MAX_OPERATIONS,
  MAX_ADDRESSES,
  MAX_BLOCKS,
  MAX_BUCKETS,
  MAX_GRAFT_DOTS,
  MAX_KNOWN_PEER_HASHES,
  MAX_LABELS,
  MAX_SENT_TRUST_RECORDS,
  MAX_LISTED_ENTRIES,
  MAX_MEMBER_WRITER_IDS,
  MAX_MEMBERS,
  MAX_WRITER_IDS,
  MAX_SUMMARY_BYTES,
  MAX_SENDERS,
  MAX_SHUFFLE_ADDRESSES,
  MAX_TRACED_WRITES,
  MAX_VOTERS,
} from './limits.ts';
import {
  MalformedMessage,
  bytes,
  type Field,
  type FieldReader,
  listOf,
  ackLevel,
  bucket,
  checked,
  content,
  copyState,
  flag,
  hash,
  inList,
  key,
  compactStamp,
  orElse,
  writerId,
  orNull,
  pair,
  peer,
  indexList,
  reason,
  record,
  seq,
  session,
  uniqueList,
  stamp,
  text,
  uint,
  vector,
  vectorField,
  withOptional,
  withWriterIds,
  uint32,
} from './codec/fields.ts';
import { dotToText } from '../model/vector/dot.ts';
import { count } from '../model/base/intervals.ts';
import { MAX_REMOVALS, type RemovalList } from '../model/removal.ts';
import { generation } from './generation.ts';
import { blockList } from './hash-tree-blocks.ts';
import type { MemberRecord } from './member-records.ts';
import { command, commandResponse } from './forwarded-command-codec.ts';
import { bootstrapConfig } from './bootstrap-config.ts';
import type { VersionVector } from '../model/vector/version-vector.ts';

/**
 * A list of encoded frames. The frames of each writer id must be sorted by sequence number, which ensures
 * that no write occurs twice.
 */
const frames: Field<readonly Frame[]> = {
  write: (list, to) => to.push(list.map((frame) => frame.bytes)),
  read(from) {
    const latest = new Map<WriterId, number>();
    let count = 0;
    const readFrame = (list: FieldReader): Frame => {
      const opened = Frame.open(bytes.read(list));
      validateFrame(opened);
      count += opened.count;
      if (count > MAX_OPERATIONS) throw new MalformedMessage('message has too many writes');
      const previousSeq = latest.get(opened.writerId) ?? 0;
      if (opened.first <= previousSeq) {
        throw new MalformedMessage('frames are out of order');
      }
      latest.set(opened.writerId, opened.last);
      return opened;
    };
    // This field is only read, so it needs no encoder.
    const frame: Field<Frame> = { write: () => undefined, read: readFrame };
    return listOf(frame, MAX_OPERATIONS).read(from);
  },
};

const eachBucket = <T extends { readonly bucket: string }>(item: Field<T>): Field<readonly T[]> =>
  uniqueList(item, MAX_BUCKETS, 'a bucket', ({ bucket: name }) => name);
const byBucket = <T>(item: Field<T>): Field<readonly (readonly [BucketName, T])[]> =>
  uniqueList(pair(bucket, item), MAX_BUCKETS, 'a bucket', ([name]) => name);
const eachMember = <T extends { readonly peer: string }>(item: Field<T>): Field<readonly T[]> =>
  uniqueList(item, MAX_MEMBERS, 'a member', (member) => member.peer);
const eachWriterId = (idField: Field<WriterId>, max: number): Field<readonly WriterId[]> =>
  uniqueList(idField, max, 'a writer id', (id) => id);

const vectors = byBucket(vector);
/** The state of a bucket at the start of a repair. */
export interface RepairStart {
  readonly vector: VersionVector;
  readonly gcWatermark: VersionVector;
  /**
   * Leader buckets only. Set if the bucket has already removed values whose deletes are not in `vector`. The
   * bucket is then consistent only from this log index onwards.
   */
  readonly consistentFrom?: number | undefined;
}

const repairStart = inList(
  record<RepairStart>({ vector, gcWatermark: vector, consistentFrom: orElse(uint, undefined) }),
);

/** Marks one vector in a message as a patch against the previous vector sent on the link. */
export interface PatchRef {
  /** The zero-based index of the vector within the message. */
  readonly index: number;
  /** The hash of the previous vector. */
  readonly base: Uint8Array;
  readonly removed: readonly WriterId[];
}

const patches = listOf(
  record<PatchRef>({ index: uint, base: hash, removed: eachWriterId(writerId, MAX_WRITER_IDS) }),
  MAX_WRITER_IDS,
);
const withPatches = <T extends object>(fields: Field<T>) => withOptional(fields, { patches });

const digest = record({ bucket, vectorHash: hash, stateHash: orNull(hash) });
const address = record({ url: text, id: peer, name: text });
const listedEntry = (idField: Field<WriterId>) =>
  record({ writerId: idField, seq, stamp, key, check: uint32 });

const removal = (idField: Field<WriterId>) => record({ writerId: idField, seq, stamp, key, expiredAt: uint });
const removalList = inList(
  record<RemovalList>({
    removals: withWriterIds((idField) => listOf(removal(idField), MAX_REMOVALS)),
    forgotten: record({ dots: vector, expiredUpTo: uint }),
  }),
);

/** The status fields of a member, which other peers set. */
const statusStamps = {
  evictedUpTo: compactStamp,
  downUpTo: compactStamp,
  bannedAt: compactStamp,
  readmittedAt: compactStamp,
};

const memberRecord = (idField: Field<WriterId>): Field<MemberRecord> =>
  withOptional(
    record<Omit<MemberRecord, 'copies' | 'labels' | 'isVacating' | 'borrowedUpTo'>>({
      peer,
      name: text,
      number: stamp,
      writerIds: eachWriterId(idField, MAX_MEMBER_WRITER_IDS),
      vectors: byBucket(vectorField(idField)),
      url: orNull(text),
      ...statusStamps,
    }),
    { copies: byBucket(copyState), labels: listOf(text, MAX_LABELS), isVacating: flag, borrowedUpTo: stamp },
  );

/**
 * The header of a transient message: the sending peer, its session, a sequence number and a hop count. `Flood`
 * forwards each message with a field `sender`, and routes each message with a field `to` back to that session.
 */
const transientHeader = { peer, sender: session, n: seq, hops: uint };
/** It has no `peer`, because `host` includes that id. The heartbeats of 100 hosts must fit a slow link. */
const hostHeartbeat = record({ sender: session, n: seq, hops: uint, host: text });

/** Each item selects the writes that one writer made in one bucket, starting at a sequence number. */
const requestedWrites = uniqueList(
  record({ bucket, writerId, from: seq }),
  MAX_BUCKETS,
  'a writer id of a bucket',
  (row) => `${row.bucket} ${row.writerId}`,
);

const peers = listOf(peer, MAX_MEMBERS);
const namedPeer = record({ peer, name: text });

/** The versions requested by a graft. Their number is limited, because the receiver reads them from disk. */
const graftDots = checked(vectors, (buckets) => {
  for (const [, dots] of buckets) {
    for (const [, set] of dots.entries()) {
      if (count(set) > MAX_GRAFT_DOTS) throw new MalformedMessage('graft requests too many writes');
    }
  }
});

const idleWriter = record({ writerId, stamp, lastSeqs: byBucket(seq) });

/** What a member had written `ageMs` ago. `peer` is `null` for the sender itself. */
const progressReport = record({ peer: orNull(peer), number: stamp, ageMs: uint, unannounced: vectors });

const groupHeartbeat = record({ bucket, term: uint, round: uint, commitIndex: uint });

const traced = record({ bucket, writerId, seq });
const statusText = checked(content, (json) => {
  if (Buffer.byteLength(json) > MAX_SUMMARY_BYTES) throw new MalformedMessage('status response is too large');
});

/** The lowest and highest version that a peer supports. It is the first field of `hello` in every version. */
export const protocolRange = inList(pair(uint, uint));

/**
 * The type number and the ordered fields of every message except `push`. docs/internals/protocol.md describes
 * the messages. Never reuse a type number.
 */
export const MESSAGE_TABLE = {
  hello: [
    1,
    withOptional(
      record({
        protocol: protocolRange,
        cluster: text,
        peer,
        session,
        name: text,
        url: orNull(text),
        clock: uint,
        version: text,
        buckets: eachBucket(record({ bucket, policy: text, vectorHash: hash, stateHash: orNull(hash) })),
        links: uint,
        partialViewPeers: uint,
      }),
      {
        large: uniqueList(bucket, MAX_BUCKETS, 'a bucket', (name) => name),
        temporary: flag,
        generation,
        emptyAt: uint,
        // The buckets whose copy is not `serving`.
        copies: byBucket(copyState),
        zone: text,
        onDemand: flag,
        // Since protocol 19.
        knownPeers: listOf(uint32, MAX_KNOWN_PEER_HASHES),
        expectsMember: flag,
      },
    ),
  ],
  goodbye: [2, record({ code: text, reason })],
  digest: [
    4,
    withOptional(record({ round: uint, buckets: eachBucket(digest), membersHash: hash }), {
      ttl: record({ cutoff: uint, hashes: eachBucket(record({ bucket, hash })) }),
    }),
  ],
  same: [5, record({ round: uint })],
  vectors: [6, withPatches(record({ reply: flag, buckets: vectors }))],
  deltaRequest: [
    7,
    withOptional(
      record({ request: uint, bucket, vector, gcWatermark: vector, horizon: uint, credit: uint }),
      {
        patches,
        // Since protocol 19.
        needed: uint,
      },
    ),
  ],
  chunk: [
    8,
    withOptional(
      record({
        request: uint,
        n: uint,
        frames,
        claims: vector,
        exact: flag,
        last: flag,
        deferredUntil: uint,
        seenUpTo: stamp,
      }),
      {
        history: removalList,
        bucket,
        patches,
        // Since protocol 19.
        paused: flag,
      },
    ),
  ],
  credit: [
    9,
    withOptional(record({ request: uint, chunks: uint }), {
      // Since protocol 19.
      received: vector,
    }),
  ],
  cancel: [10, record({ request: uint, reason })],
  repairRequired: [11, record({ request: uint })],
  ping: [
    12,
    withOptional(record({ id: uint, clock: uint }), {
      newHops: uint,
      // Since protocol 19.
      wantsRelayed: flag,
    }),
  ],
  pong: [
    13,
    withOptional(record({ id: uint, clock: uint }), {
      // Since protocol 19.
      progress: listOf(progressReport, MAX_MEMBERS),
    }),
  ],
  peers: [14, record({ addresses: listOf(address, MAX_ADDRESSES) })],
  ack: [15, record({ bytes: uint })],
  compare: [16, record({ request: uint, n: uint, bucket, blocks: withWriterIds(blockList) })],
  differ: [
    17,
    withOptional(
      record({
        request: uint,
        n: uint,
        blocks: indexList(MAX_BLOCKS),
        start: orNull(repairStart),
      }),
      { bucket, patches },
    ),
  ],
  listing: [
    18,
    record({
      request: uint,
      n: uint,
      bucket,
      items: withWriterIds((idField) =>
        uniqueList(listedEntry(idField), MAX_LISTED_ENTRIES, 'a dot', dotToText),
      ),
    }),
  ],
  answer: [
    19,
    record({ request: uint, n: uint, drop: indexList(MAX_LISTED_ENTRIES), frames, answered: uint }),
  ],
  roster: [
    20,
    record({
      full: flag,
      members: eachMember(record({ peer, number: stamp, ...statusStamps })),
    }),
  ],
  members: [
    21,
    withPatches(record({ records: withWriterIds((idField) => eachMember(memberRecord(idField))) })),
  ],
  have: [22, record({ buckets: vectors, onRequest: flag })],
  graft: [23, record({ buckets: graftDots, eager: flag })],
  prune: [24, withOptional(record({ writerIds: eachWriterId(writerId, MAX_WRITER_IDS) }), { bucket })],
  probe: [25, record({ id: uint, peer })],
  probed: [26, record({ id: uint, peer, heardMsAgo: orNull(uint) })],
  shuffle: [
    27,
    record({
      id: uint,
      hops: uint,
      partialViewPeers: uint,
      addresses: listOf(address, MAX_SHUFFLE_ADDRESSES),
    }),
  ],
  shuffled: [
    28,
    record({ id: uint, partialViewPeers: uint, addresses: listOf(address, MAX_SHUFFLE_ADDRESSES) }),
  ],
  topic: [29, record({ ...transientHeader, seq, topic: key, message: content })],
  ackRequest: [
    30,
    withOptional(record({ ...transientHeader, level: ackLevel, writes: requestedWrites, timeoutMs: uint }), {
      zone: text,
      skipped: peers,
      exempt: peers,
    }),
  ],
  ackResponse: [
    31,
    withOptional(record({ to: session, peer, level: ackLevel, buckets: vectors }), {
      holders: byBucket(eachMember(namedPeer)),
      far: peers,
    }),
  ],
  seenSeqs: [
    32,
    record({ senders: uniqueList(pair(session, seq), MAX_SENDERS, 'a sender', ([name]) => name) }),
  ],
  subscribeSender: [
    33,
    record({ senders: uniqueList(session, MAX_SENDERS, 'a sender', (name) => name), wanted: flag }),
  ],
  voterHello: [
    34,
    withOptional(
      record({
        bucket,
        voterId: text,
        proposedVoters: listOf(peer, MAX_VOTERS),
        bootstrapConfig: orNull(bootstrapConfig),
        isLeader: flag,
      }),
      { awaitsSeed: flag },
    ),
  ],
  requestVote: [35, record({ bucket, term: uint, preVote: flag, logTerm: uint, last: uint })],
  vote: [36, record({ bucket, term: uint, preVote: flag, granted: flag })],
  append: [37, record({ bucket, term: uint, round: uint, commitIndex: uint, base: uint, frames })],
  appendAck: [38, record({ bucket, term: uint, round: uint, last: uint })],
  forward: [39, record({ bucket, request: uint, withinMs: uint, command })],
  forwardResult: [40, record({ bucket, request: uint, upTo: uint, response: commandResponse })],
  statusRequest: [
    41,
    withOptional(record({ ...transientHeader, round: uint, traced: listOf(traced, MAX_TRACED_WRITES) }), {
      checkupFor: peer,
      maxClients: uint,
    }),
  ],
  statusResponse: [42, record({ to: session, round: uint, text: statusText })],
  pastWriters: [43, record({ bucket, hash: orNull(hash), except: eachWriterId(writerId, MAX_WRITER_IDS) })],
  hostAlive: [44, record({ heartbeats: listOf(hostHeartbeat, MAX_SENDERS) })],
  bucketHeld: [45, record({ bucket, policy: text, copy: copyState })],
  bucketClosed: [46, record({ bucket, isAck: flag })],
  copyQuery: [47, record({ bucket, round: uint })],
  copyReport: [48, record({ bucket, round: uint, isServing: flag, vector })],
  relay: [49, record({ payload: bytes })],
  trust: [50, record({ records: listOf(content, MAX_SENT_TRUST_RECORDS) })],
  bootstrapQuery: [51, record({ ...transientHeader, bucket, holders: peers })],
  bootstrapReply: [
    52,
    record({
      to: session,
      query: seq,
      peer,
      bucket,
      objection: orNull(reason),
      neighbours: peers,
      seeds: peers,
      unmetSeed: orNull(reason),
      holders: peers,
    }),
  ],
  writerOffer: [53, record({ count: orNull(uint) })],
  writerRequest: [54, record({})],
  writerTransfer: [55, record({ isReply: flag, writer: orNull(inList(idleWriter)) })],
  heartbeats: [56, record({ groups: eachBucket(groupHeartbeat), wantsAck: flag })],
  heartbeatAcks: [57, record({ groups: eachBucket(record({ bucket, term: uint })) })],
  vectorPart: [
    63,
    record({ vectors: withWriterIds((idField) => listOf(vectorField(idField), MAX_BUCKETS)) }),
  ],
  topicSeqs: [64, record({ senders: listOf(record({ sender: session, seq, ageMs: uint }), MAX_SENDERS) })],
  joinView: [65, record({})],
  vectorQuery: [66, record({ ...transientHeader, hashes: byBucket(hash), except: peers })],
  vectorReport: [
    67,
    record({
      to: session,
      query: seq,
      peer,
      name: text,
      neighbours: eachMember(namedPeer),
      copies: orNull(eachBucket(record({ bucket, policy: text, copy: copyState }))),
      buckets: vectors,
    }),
  ],
  // Since protocol 19.
  routes: [68, record({ changes: eachMember(record({ peer, hops: orNull(uint) })) })],
} satisfies Record<string, [typeNumber: number, fields: unknown]>;

type Table = typeof MESSAGE_TABLE;
/** The type of the value that a field encodes. */
type FieldValue<F> = F extends Field<infer T> ? T : never;
/** A row of the table is `[type number, fields]`. */
type FieldsOf<T extends keyof Table> = Table[T][1];
/** A decoded message, such as `{ type: 'ping'; id: number; clock: number }`. */
type MessageOfType<T extends keyof Table> = { readonly type: T } & FieldValue<FieldsOf<T>>;
type MessagesByType = { [T in keyof Table]: MessageOfType<T> };

/** Every message except `push`, which is sent as raw frames. */
export type PackedMessage = MessagesByType[keyof Table];

/** New writes from one writer, sorted by sequence number. */
export interface Push {
  readonly type: 'push';
  /**
   * The number of links that the push message has crossed. It is 1 if the message comes directly from the
   * writer, and 0 if the receiver requested the writes.
   */
  readonly hops: number;
  /**
   * The frame, which is not validated yet. The receiver calls `validateFrame` if the frame has new writes.
   */
  readonly frame: Frame;
  /** The frames that follow `frame`, if an atomic batch spans several frames. */
  readonly moreFrames?: readonly Frame[];
}

export type PeerMessage = PackedMessage | Push;

export type Hello = MessageOfType<'hello'>;
export type BucketHeld = MessageOfType<'bucketHeld'>;
export type CopyQuery = MessageOfType<'copyQuery'>;
export type CopyReport = MessageOfType<'copyReport'>;
export type Goodbye = MessageOfType<'goodbye'>;
export type BucketDigest = FieldValue<typeof digest>;
export type Digest = MessageOfType<'digest'>;
export type SameMessage = MessageOfType<'same'>;
export type Vectors = MessageOfType<'vectors'>;
export type VectorPart = MessageOfType<'vectorPart'>;
export type Credit = MessageOfType<'credit'>;
export type DeltaRequest = MessageOfType<'deltaRequest'>;
export type Chunk = MessageOfType<'chunk'>;
export type CompareMessage = MessageOfType<'compare'>;
export type DifferMessage = MessageOfType<'differ'>;
export type ListedEntry = FieldValue<ReturnType<typeof listedEntry>>;
export type ListingMessage = MessageOfType<'listing'>;
export type AnswerMessage = MessageOfType<'answer'>;
export type RosterMessage = MessageOfType<'roster'>;
export type MembersMessage = MessageOfType<'members'>;
export type Have = MessageOfType<'have'>;
export type Graft = MessageOfType<'graft'>;
export type Prune = MessageOfType<'prune'>;
export type Ping = MessageOfType<'ping'>;
export type Pong = MessageOfType<'pong'>;
export type ProgressReport = FieldValue<typeof progressReport>;
export type Routes = MessageOfType<'routes'>;
export type Probe = MessageOfType<'probe'>;
export type Probed = MessageOfType<'probed'>;
export type PeerAddress = FieldValue<typeof address>;
export type Shuffle = MessageOfType<'shuffle'>;
export type Shuffled = MessageOfType<'shuffled'>;
export type AckRequest = MessageOfType<'ackRequest'>;
export type AckResponse = MessageOfType<'ackResponse'>;
export type AckLevel = FieldValue<typeof ackLevel>;
export type VectorQuery = MessageOfType<'vectorQuery'>;
export type VectorReport = MessageOfType<'vectorReport'>;
export type NamedPeer = FieldValue<typeof namedPeer>;
export type VoterHello = MessageOfType<'voterHello'>;
export type BootstrapQuery = MessageOfType<'bootstrapQuery'>;
export type BootstrapReply = MessageOfType<'bootstrapReply'>;
export type RequestVote = MessageOfType<'requestVote'>;
export type Vote = MessageOfType<'vote'>;
export type Append = MessageOfType<'append'>;
export type AppendAck = MessageOfType<'appendAck'>;
export type GroupHeartbeat = FieldValue<typeof groupHeartbeat>;
export type Heartbeats = MessageOfType<'heartbeats'>;
export type HeartbeatAcks = MessageOfType<'heartbeatAcks'>;
export type Forward = MessageOfType<'forward'>;
export type ForwardResult = MessageOfType<'forwardResult'>;
export type TracedWrite = FieldValue<typeof traced>;
export type StatusRequest = MessageOfType<'statusRequest'>;
export type StatusResponse = MessageOfType<'statusResponse'>;
export type PastWritersMessage = MessageOfType<'pastWriters'>;
/** A writer id that no peer uses. None of its writes is later than `stamp`. */
export type IdleWriter = FieldValue<typeof idleWriter>;
export type WriterTransfer = MessageOfType<'writerTransfer'>;
export type HostHeartbeat = MessageOfType<'hostAlive'>['heartbeats'][number];
export type Topic = MessageOfType<'topic'>;
export type TopicSeqs = MessageOfType<'topicSeqs'>;
export type TransientHeader = Pick<AckRequest, keyof typeof transientHeader>;
