import {
  DEFAULT_BUCKET,
  type LinkId,
  type WriterId,
  type PeerId,
  type PeerSessionId,
} from '../../../src/model/base/ids.ts';
import { type Entry, type UnsealedEntry, sealEntry } from '../../../src/model/entry.ts';
import { hashEntry } from '../../tools/hash-entry.ts';
import { STAMP_ZERO, createStamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { decodeMessage, encodeMessage } from '../../../src/protocol/codec.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import { collectEntries, buildFrames } from '../../../src/protocol/frame/frame-builder.ts';
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../../src/protocol/limits.ts';
import type {
  AnswerMessage,
  Chunk,
  DeltaRequest,
  Hello,
  PeerMessage,
  Push,
} from '../../../src/protocol/messages.ts';
import { listFrames } from '../../../src/protocol/push-message-codec.ts';
import type { BucketState } from '../../../src/replica/core/bucket-state.ts';
import { activeLinks } from '../../../src/replica/core/replica-core.ts';
import { Replica, type ReplicaSettings } from '../../../src/replica/replica.ts';
import type { LocalOp } from '../../../src/model/write-op.ts';
import type {
  ReplicaInput,
  ReplicaReply,
  Effects,
  WriteOutcome,
} from '../../../src/replica/core/inputs-and-effects.ts';
import { TestStore } from './store.ts';

/** The wall clock at the beginning of every test. */
export const EPOCH = 1_700_000_000_000;
export const BUCKET = DEFAULT_BUCKET;

/** Builds a readable id: `id('a')` is `a` repeated 21 times. */
export const id = (letter: string): string => letter.repeat(21);
export const writerId = (letter: string): WriterId => id(letter) as WriterId;
export const peerId = (letter: string): PeerId => id(letter) as PeerId;

/** Builds a write by `writer`, timestamped `at` ms after `EPOCH`. A `null` value makes it a delete. */
export function op(
  writer: string,
  seq: number,
  at: number,
  key: string,
  value: string | null = key,
): UnsealedEntry {
  return {
    writerId: writerId(writer),
    seq,
    stamp: createStamp(EPOCH + at),
    key,
    value: value === null ? null : JSON.stringify(value),
  };
}

/** Parses a vector such as `'a:1-3,5-5 b:2-2'`. */
export function vector(text: string): VersionVector {
  const result = new VersionVector();
  for (const row of text.split(' ').filter((part) => part !== '')) {
    const [writer, list] = row.split(':') as [string, string];
    for (const range of list.split(',')) {
      const [lo, hi] = range.split('-').map(Number) as [number, number];
      result.add(writerId(writer), lo, hi);
    }
  }
  return result;
}

/** Formats a vector in the syntax that `vector()` parses, with one letter per writer id. */
export function formatVector(covered: VersionVector): string {
  const rows = covered
    .toText()
    .split(';')
    .filter((row) => row !== '');
  const idLength = 21;
  return rows.map((row) => row.charAt(0) + row.slice(idLength)).join(' ');
}

/** Formats the versions of entries in order, such as `a1 b2`. */
export const formatDots = (list: readonly { writerId: WriterId; seq: number }[]): string =>
  list.map((dot) => `${dot.writerId[0] as string}${dot.seq}`).join(' ');

/**
 * Builds a frame. The writes must all have the same writer id, and be in ascending order of sequence number.
 */
export const buildFrame = (...ops: UnsealedEntry[]): Frame => Frame.of(BUCKET, ops.map(sealEntry));

export const push = (...ops: UnsealedEntry[]): Push => ({ type: 'push', hops: 1, frame: buildFrame(...ops) });

/** Formats the versions in each message, such as `['a1 b2']`. */
export const formatMessageDots = (messages: readonly (Push | Chunk | AnswerMessage)[]): string[] =>
  messages.map((message) => {
    const frames = message.type === 'push' ? listFrames(message) : message.frames;
    return formatDots(collectEntries(frames));
  });

export const request = (overrides: Partial<DeltaRequest> = {}): DeltaRequest => ({
  type: 'deltaRequest',
  request: 1,
  bucket: BUCKET,
  vector: new VersionVector(),
  gcWatermark: new VersionVector(),
  horizon: EPOCH + 60_000,
  credit: 8,
  ...overrides,
});

/** The fields to override in a chunk or answer. `entries` is a shorthand for `frames`. */
export type Overrides<T> = Partial<T> & { readonly entries?: readonly UnsealedEntry[] };

export const chunk = ({ entries = [], ...overrides }: Overrides<Chunk>): Chunk => ({
  type: 'chunk',
  request: 1,
  n: 0,
  frames: buildFrames(BUCKET, entries.map(sealEntry)),
  claims: new VersionVector(),
  exact: false,
  last: false,
  deferredUntil: 0,
  seenUpTo: STAMP_ZERO,
  ...overrides,
});

export const answer = ({ entries = [], ...overrides }: Overrides<AnswerMessage>): AnswerMessage => ({
  type: 'answer',
  request: 1,
  n: 0,
  drop: [],
  frames: buildFrames(BUCKET, entries.map(sealEntry)),
  answered: 1,
  ...overrides,
});

const SETTINGS: ReplicaSettings = {
  name: 'subject',
  version: 'test',
  url: 'http://subject:1',
  discovery: true,
  fullMeshMaxPeers: 50,
  activeViewSize: 8,
  antiEntropyMs: [1000, 15_000],
  maxClockDriftMs: 60_000,
  pingMs: 5000,
  pingTimeoutMs: 15_000,
  leader: { heartbeatMs: 50, electionTimeoutMs: 200 },
  lazyPushIntervalMs: 100,
  links: 4,
  deltaChunkBytes: 1,
  idempotencyBytes: 2 ** 20,
  cluster: 'test',
  buckets: { [BUCKET]: { policy: 'lww' } },
  peers: [],
  addresses: 8,
  dialBackoffMs: [200, 5000],
  durable: false,
  durableWatermarkIntervalMs: 5000,
  evictAfterMs: 7 * 24 * 3_600_000,
};

interface LinkOptions {
  /** The remote network address. The default is not an IP address. */
  readonly remote?: string;
  readonly direction?: 'in' | 'out';
  readonly url?: string;
  readonly hello?: Partial<Hello>;
}

/** A replica with an in-memory store. The test plays the role of its neighbours. */
export class TestReplica {
  readonly storage: TestStore;
  readonly replica: Replica;
  /** The monotonic time in ms. The wall clock is `EPOCH + now + skew`. */
  now = 0;
  skew = 0;
  /** The messages that the replica has sent and that `sent()` has not returned yet, oldest first. */
  #outbox: { link: LinkId; message: PeerMessage }[] = [];
  readonly closes: LinkId[] = [];
  readonly dials: string[] = [];
  readonly replies: ReplicaReply[] = [];
  readonly logEvents: string[] = [];
  /** The logged messages above debug level. */
  readonly logMessages: string[] = [];
  wakeAt = 0;
  #lastLink = 0;

  constructor(settings: Partial<ReplicaSettings> = {}, storage = new TestStore()) {
    this.storage = storage;
    this.replica = new Replica(
      { ...SETTINGS, ...settings },
      this.storage.initial,
      this.storage,
      [1, 2, 3, 4],
    );
  }

  get bucket(): BucketState {
    const bucket = this.replica.core.buckets.get(BUCKET);
    if (!bucket) throw new Error('no bucket');
    return bucket;
  }

  get covered(): string {
    return formatVector(this.bucket.vector);
  }

  /** Returns the replica's estimate of a neighbour's vector, or an empty vector if it has none. */
  getRemoteVector(link: LinkId): VersionVector {
    const state = this.replica.core.links.get(link);
    return state?.vectors.get(BUCKET) ?? new VersionVector();
  }

  handle(input: ReplicaInput): Effects {
    const step = this.replica.handle(input, { mono: this.now, wall: EPOCH + this.now + this.skew });
    if (step.persist) this.storage.commit(step.persist);
    for (const { link, bytes } of step.sends) this.#outbox.push({ link, message: decodeMessage(bytes) });
    this.closes.push(...step.closes.map(({ link }) => link));
    this.dials.push(...step.dials);
    this.replies.push(...step.replies);
    for (const { event, level, message } of step.logEvents) {
      this.logEvents.push(event);
      if (level !== 'debug') this.logMessages.push(message);
    }
    this.wakeAt = step.wakeAt;
    if (step.flushMark !== undefined) this.handle({ kind: 'flushed', mark: step.flushMark });
    return step;
  }

  /** Advances time and wakes the replica when due. Throws after `limit` wake-ups, to detect busy loops. */
  advance(millis: number, limit = 1000): void {
    const until = this.now + millis;
    for (let i = 0; this.wakeAt <= until; i++) {
      if (i >= limit) {
        throw new Error(`the replica woke up ${limit} times within ${millis} ms, which suggests a busy loop`);
      }
      this.now = Math.max(this.now, this.wakeAt);
      this.handle({ kind: 'wake' });
    }
    this.now = until;
  }

  /** Opens a link, but does not deliver the neighbour's `hello` message. */
  open({ direction = 'in', url, remote = 'remote' }: LinkOptions = {}): LinkId {
    const link = ++this.#lastLink as LinkId;
    this.handle({
      kind: 'linkOpened',
      link,
      direction,
      remote,
      ...(url === undefined ? {} : { url }),
    });
    return link;
  }

  /** Opens a link and completes the handshake. The remote buckets are empty unless `hello` overrides them. */
  connect(letter: string, options: LinkOptions = {}): LinkId {
    const link = this.open(options);
    const buckets = [...this.replica.core.buckets.values()].map(({ name, policy }) => ({
      ...buildDigest(''),
      bucket: name,
      policy: policy.name,
    }));
    this.receive(
      link,
      buildHello(letter, { clock: EPOCH + this.now + this.skew, buckets, ...options.hello }),
    );
    return link;
  }

  receive(link: LinkId, ...messages: PeerMessage[]): Effects {
    const received = messages.map((message) => ({ link, bytes: encodeMessage(message) }));
    return this.handle({ kind: 'received', messages: received });
  }

  write(...ops: (readonly [key: string, value: string | null])[]): WriteOutcome {
    const list = ops.map(([key, value]): LocalOp => {
      return { key, value: value === null ? null : JSON.stringify(value) };
    });
    const wrote = this.handle({
      kind: 'writes',
      writes: [{ bucket: BUCKET, ops: list }],
    });
    return wrote.writeOutcomes?.[0] as WriteOutcome;
  }

  /**
   * Submits several independent writes in a single call to the replica. In contrast, `write()` submits one
   * atomic batch.
   */
  writeEach(...ops: (readonly [key: string, value: string])[]): void {
    const writes = ops.map(([key, value]) => ({
      bucket: BUCKET,
      ops: [{ key, value: JSON.stringify(value) }],
    }));
    this.handle({ kind: 'writes', writes });
  }

  /** Delivers each write in a `push` message from the neighbour. */
  receiveWrites(link: LinkId, ...ops: UnsealedEntry[]): void {
    for (const write of ops) this.receive(link, push(write));
  }

  /** Removes and returns the sent messages of one type, optionally for one link only. */
  sent<T extends PeerMessage['type']>(type: T, link?: LinkId): Extract<PeerMessage, { type: T }>[] {
    const onLink = this.#outbox.filter((sent) => link === undefined || sent.link === link);
    const wanted = onLink.filter(({ message }) => message.type === type);
    this.#outbox = this.#outbox.filter((sent) => !wanted.includes(sent));
    return wanted.map(({ message }) => message as Extract<PeerMessage, { type: T }>);
  }

  /** Discards the sent messages. */
  clear(): void {
    this.#outbox = [];
  }

  /** Returns the current entry of a key in a single-value bucket. */
  get(key: string): Entry | undefined {
    return this.storage.get(BUCKET, key)[0];
  }

  /** The live keys and their values. */
  get data(): Record<string, unknown> {
    const live = [...this.storage.cells(BUCKET, {})].flat().filter(({ value }) => value !== null);
    return Object.fromEntries(live.map(({ key, value }) => [key, JSON.parse(value ?? 'null') as unknown]));
  }
}

/** Builds the `hello` message of a peer with empty buckets. */
export const buildHello = (letter: string, overrides: Partial<Hello> = {}): Hello => ({
  type: 'hello',
  protocol: [PROTOCOL_MIN, PROTOCOL_MAX],
  cluster: 'test',
  peer: peerId(letter),
  session: id(letter.toLowerCase()) as PeerSessionId,
  name: letter,
  url: null,
  clock: EPOCH,
  version: 'test',
  buckets: [buildDigest('')],
  links: 0,
  partialViewPeers: 0,
  ...overrides,
});

/** Builds the digest of a peer that has this vector and these entries. */
export function buildDigest(
  covered: string,
  entries: readonly UnsealedEntry[] = [],
): Hello['buckets'][number] {
  const remote = new TestReplica();
  for (const entry of entries) remote.bucket.stateHash.add(hashEntry(sealEntry(entry)));
  const stateHash = remote.bucket.stateHash.toBytes();
  return { bucket: BUCKET, policy: 'lww', vectorHash: vector(covered).hash(), stateHash };
}

export const takeGoodbyeCodes = (subject: TestReplica, link?: LinkId): string[] =>
  subject.sent('goodbye', link).map(({ code }) => code);

/** Returns the names of the replica's neighbours. */
export const listNeighbours = (subject: TestReplica): string[] =>
  activeLinks(subject.replica.core).map((link) => link.hello?.name ?? '?');
