import { withoutShadowed } from '../../model/amendment.js';
import { getOrMake } from '../../model/base/get-or-make.js';
import type { BucketName, LinkId, OriginId, PeerId } from '../../model/base/ids.js';
import { type Cell, hasLive, isLive, standing, without } from '../../model/cell.js';
import { type Entry, isSameWrite } from '../../model/entry.js';
import { isIdempotencyRecordKey } from '../../model/idempotency.js';
import { hasValue } from '../../model/ttl.js';
import type { Intervals } from '../../model/vector/intervals.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { encodeMessage } from '../../protocol/codec.js';
import type { Frame } from '../../protocol/frame/frame.js';
import { PUSH_WINDOW_BYTES } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { MemberRecord } from '../../protocol/member-records.js';
import type { Message } from '../../protocol/messages.js';
import { compress, hasLargeVector, LinkPatches, mapVectors } from '../../protocol/vector-patches.js';
import type { Stamp } from '../../model/timestamp.js';
import type { Batch, Put, VectorRow } from '../state/batch.js';
import type { Bucket } from './bucket.js';
import type { Counters } from './core.js';
import type { Fact } from './facts.js';
import type { Change, Delivery, Note, Now, Reply, Source, Step, Written } from './step.js';
import type { View } from './store-view.js';
import type { LedgerRow } from './hard-state.js';

/** Entries of a cell from which on not every change of it is told to watchers. */
const MANY = 64;
/** Messages that may wait on a link for the bases of patches. */
const MAX_QUEUED = 256;

/** Tells the other parts. */
export type Tell = (turn: Turn, fact: Fact) => void;

type OpenPut = Omit<Put, 'after'> & { after: Cell };
const noPuts = (): Map<string, OpenPut> => new Map();

/**
 * One call of `handle`: what it reads (the store and what this turn itself has written) and the step that it
 * builds up. Vectors and sums change in memory at once; the batch makes the store follow.
 */
export class Turn {
  /** Monotonic, for whatever is due: milliseconds since some moment. */
  readonly now: number;
  /** The wall clock, for stamps: milliseconds since 1970. It may jump. */
  readonly wall: number;
  readonly #view: View;
  readonly #counters: Counters;
  readonly #tell: Tell;
  // Most turns change little or nothing: what collects changes is made with the first of them.
  /** What this turn has put, one for each key; the cell may change once more. */
  #puts: Map<BucketName, Map<string, OpenPut>> | undefined;
  #vectors: Map<Bucket, Set<OriginId>> | undefined;
  #floors: Map<Bucket, Set<OriginId>> | undefined;
  /** Buckets whose `droppedUpTo` has changed. */
  #dropped: Set<Bucket> | undefined;
  /** Records that changed; `undefined` where one is taken out. */
  #members: Map<PeerId, MemberRecord | undefined> | undefined;
  readonly #sends: { link: LinkId; bytes: Uint8Array }[] = [];
  readonly #closes: { link: LinkId; reason: string }[] = [];
  readonly #dials: string[] = [];
  readonly #replies: Reply[] = [];
  #written: Written[] | undefined;
  #ledgers: LedgerRow[] | undefined;
  #deliveries: Delivery[] | undefined;
  /** What watchers are told. */
  readonly changes: Change[] = [];
  readonly #notes: Note[] = [];
  /** Frames of which all writes were applied, and how many those are. */
  readonly #frames: Frame[] = [];
  #framed = 0;
  /** Writes under keys without any, and those that took the whole place of what stood there. */
  #inserted = 0;
  #replaced = 0;
  /** Other changes of cells, and writes that did not come to stand. */
  #others = 0;
  #flushMark: number | undefined;
  /** How what is applied from here on came to us; `undefined`: written here. */
  source: Source | undefined;

  constructor(now: Now, view: View, counters: Counters, tell: Tell = () => undefined) {
    this.now = now.mono;
    this.wall = Math.max(0, Math.floor(now.wall));
    this.#view = view;
    this.#counters = counters;
    this.#tell = tell;
  }

  tell(fact: Fact): void {
    this.#tell(this, fact);
  }

  /** Takes note of a misdeed of a link's other side. @param weight a hundred at once are too much */
  suspect(link: Link, what: string, weight = 1): void {
    this.tell({ kind: 'misdeed', link, what, weight });
  }

  /** What stands under a key, this turn's own writes included. */
  get(bucket: Bucket, key: string): Cell {
    return this.#puts?.get(bucket.name)?.get(key)?.after ?? this.#view.get(bucket.name, key);
  }

  /**
   * Takes `entry` into its cell if the bucket's policy says that it stands; the dot is not covered by this.
   * @param before what stands under its key, for callers who have just got it
   */
  apply(bucket: Bucket, entry: Entry, before = this.get(bucket, entry.key)): boolean {
    const after = bucket.policy.admit(before, entry);
    if (!after) {
      this.#others++;
      return false;
    }
    this.#replace(bucket, entry, before, after);
    return true;
  }

  /** Takes exactly this entry out, with nothing in its place; the dot stays covered. */
  remove(bucket: Bucket, entry: Entry): boolean {
    const before = this.get(bucket, entry.key);
    const held = standing(before, entry);
    if (!held || !isSameWrite(held, entry)) return false;
    this.#replace(
      bucket,
      entry,
      before,
      before.filter((other) => other !== held),
    );
    return true;
  }

  #replace(bucket: Bucket, entry: Entry, before: Cell, after: Cell): void {
    const gone = without(before, after);
    const come = without(after, before);
    for (const old of gone) count(bucket, old, -1);
    for (const now of come) count(bucket, now, 1);
    if (come.length !== 1 || after.length !== 1) this.#others++;
    else if (before.length === 0) this.#inserted++;
    else this.#replaced++;
    this.#put(bucket, entry.key, before, after);
    if (isIdempotencyRecordKey(entry.key))
      return this.tell({ kind: 'recorded', bucket, key: entry.key, cell: after });
    if (bucket.policy.isReserved?.(entry.key) === true) return;
    const [was, is] = [withoutShadowed(before), withoutShadowed(after)];
    bucket.keys += Number(hasLive(is)) - Number(hasLive(was));
    bucket.conflicts?.changed(before, after);
    // Readers do not see shadowed entries come and go.
    const isUnshadowed = was === before && is === after;
    const [lost, gained] = isUnshadowed ? [gone, come] : [without(was, is), without(is, was)];
    if (lost.some(hasValue) || gained.some(hasValue))
      this.#noteChange({ bucket: bucket.name, entry, before: was, cell: is, from: this.source });
  }

  #put(bucket: Bucket, key: string, before: Cell, after: Cell): void {
    this.#puts ??= new Map();
    const puts = getOrMake(this.#puts, bucket.name, noPuts);
    const former = puts.get(key);
    if (former) former.after = after;
    else puts.set(key, { bucket: bucket.name, key, before, after });
  }

  /** Of a cell that has become large only its last change is told: each would hold all of it. */
  #noteChange(change: Change): void {
    const last = this.changes.at(-1);
    const isSame = last?.entry.key === change.entry.key && last.bucket === change.bucket;
    const { before } = (isSame && change.cell.length > MANY ? this.changes.pop() : undefined) ?? change;
    this.changes.push(before === change.before ? change : { ...change, before });
  }

  /** All writes of this frame have been applied in this turn: the store may keep it as it is. */
  keep(frame: Frame): void {
    this.#frames.push(frame);
    this.#framed += frame.count;
  }

  cover(bucket: Bucket, origin: OriginId, set: Intervals): void {
    bucket.vector.addAll(origin, set);
    this.#vectorChanged(bucket, origin);
  }

  coverAll(bucket: Bucket, dots: VersionVector): void {
    for (const [origin, set] of dots.entries()) this.cover(bucket, origin, set);
  }

  /** For dots whose content this store does not hold although it covers them: an origin that was used twice. */
  uncover(bucket: Bucket, origin: OriginId, set: Intervals): void {
    bucket.vector.removeAll(origin, set);
    this.#counters.vectorRollbacks++;
    this.#vectorChanged(bucket, origin);
  }

  #vectorChanged(bucket: Bucket, origin: OriginId): void {
    bucket.recentWriters.add(origin);
    this.#vectors ??= new Map();
    noteOrigin(this.#vectors, bucket, origin);
  }

  /** Tombstones of these dots may be gone from here on (rule 11). */
  raiseFloor(bucket: Bucket, dots: VersionVector): void {
    for (const [origin, set] of dots.minus(bucket.floor).entries()) {
      bucket.floor.addAll(origin, set);
      this.#floors ??= new Map();
      noteOrigin(this.#floors, bucket, origin);
    }
  }

  /** Tombstones up to this stamp have been dropped. */
  setDropped(bucket: Bucket, upTo: Stamp): void {
    bucket.droppedUpTo = upTo;
    (this.#dropped ??= new Set()).add(bucket);
  }

  putMember(record: MemberRecord): void {
    (this.#members ??= new Map()).set(record.peer, record);
  }

  putLedger(row: LedgerRow): void {
    (this.#ledgers ??= []).push(row);
  }

  forgetMember(peer: PeerId): void {
    (this.#members ??= new Map()).set(peer, undefined);
  }

  /** @returns the mark with which the input `flushed` is to come once everything up to this turn is on the disk */
  requestFlush(core: { flushes: number }): number {
    return (this.#flushMark ??= ++core.flushes);
  }

  /** Whoever listens at this peer is to hear of it. */
  deliver(delivery: Delivery): void {
    (this.#deliveries ??= []).push(delivery);
  }

  /** Whether this turn has written entries: the store is behind until the step has been performed. */
  get wrote(): boolean {
    return this.#puts !== undefined;
  }

  send(link: Link, message: Message): void {
    if (message.type === 'pastWriters' || message.type === 'goodbye')
      this.#transmit(link, encodeMessage(message));
    else if (!hasLargeVector(message)) this.sendBytes(link, encodeMessage(message));
    else {
      const patches = (link.patches ??= new LinkPatches());
      (patches.queue ??= []).push(mapVectors(message, (_, vector) => vector.clone()));
      this.releaseQueue(link);
    }
  }

  sendBytes(link: Link, bytes: Uint8Array): void {
    if (!link.patches?.queue) return this.#transmit(link, bytes);
    link.patches.queue.push(bytes);
    link.patches.queuedBytes += bytes.length;
    this.releaseQueue(link);
  }

  /** Sends the messages that wait for the bases of patches, if the bases are agreed or the queue is full. */
  releaseQueue(link: Link): void {
    const { patches, hello } = link;
    if (!patches?.queue) return;
    const { queue, pending, queuedBytes, sent } = patches;
    if (pending.size > 0 && queue.length < MAX_QUEUED && queuedBytes < PUSH_WINDOW_BYTES) return;
    [patches.queue, patches.queuedBytes] = [undefined, 0];
    const receiverHas = (name: BucketName): boolean =>
      hello?.buckets.some(({ bucket }) => bucket === name) === true;
    for (const item of queue)
      this.#transmit(
        link,
        item instanceof Uint8Array ? item : encodeMessage(compress(item, sent, receiverHas)),
      );
  }

  #transmit(link: Link, bytes: Uint8Array): void {
    if (link.closing) return;
    link.flow.sent += bytes.length;
    this.#counters.bytesSent += bytes.length;
    this.#sends.push({ link: link.id, bytes });
  }

  close(link: Link, reason: string): void {
    if (link.closing) return;
    link.closing = true;
    this.#closes.push({ link: link.id, reason });
  }

  dial(url: string): void {
    this.#dials.push(url);
  }

  /** What the next write of the input has come to. */
  answerWrite(written: Written): void {
    (this.#written ??= []).push(written);
  }

  reply(request: number, outcome: Reply['outcome']): void {
    this.#replies.push({ request, outcome });
  }

  note(level: Note['level'], event: string, message: string, fields?: Note['fields']): void {
    this.#notes.push({ level, event, message, ...(fields ? { fields } : {}) });
  }

  /** @param more what else has changed */
  finish(wakeAt: number, more: Pick<Batch, 'clock' | 'origin' | 'addresses'> = {}): Step {
    return {
      persist: this.#batch(more),
      sends: this.#sends,
      closes: this.#closes,
      dials: this.#dials,
      replies: this.#replies,
      written: this.#written,
      changes: this.changes,
      deliveries: this.#deliveries,
      notes: this.#notes,
      flushMark: this.#flushMark,
      wakeAt,
    };
  }

  #batch(more: Pick<Batch, 'clock' | 'origin' | 'addresses'>): Batch | undefined {
    const puts = this.#puts;
    const changed = [puts, this.#vectors, this.#floors, this.#dropped, this.#members, this.#ledgers];
    const isIdle = changed.every((part) => part === undefined);
    if (isIdle && (more.clock ?? more.origin ?? more.addresses) === undefined) return undefined;
    const members = [...(this.#members ?? [])];
    // What the puts say, where frames say the same.
    const isWhole = this.#others === 0 && this.#inserted + this.#replaced === this.#framed;
    return {
      // Where there are frames nobody asks.
      get puts() {
        return [...(puts?.values() ?? [])].flatMap((ofBucket) => [...ofBucket.values()]);
      },
      frames: isWhole ? this.#frames : undefined,
      areNew: isWhole && this.#replaced === 0,
      vectors: rowsOf(this.#vectors, (bucket) => bucket.vector),
      floors: rowsOf(this.#floors, (bucket) => bucket.floor),
      dropped: [...(this.#dropped ?? [])].map(({ name, droppedUpTo }) => ({
        bucket: name,
        upTo: droppedUpTo,
      })),
      members: members.flatMap(([, record]) => record ?? []),
      forgotten: members.flatMap(([peer, record]) => (record ? [] : [peer])),
      clock: more.clock,
      origin: more.origin,
      addresses: more.addresses,
      ledgers: this.#ledgers,
    };
  }
}

function count(bucket: Bucket, entry: Entry, by: 1 | -1): void {
  if (isLive(entry)) {
    if (by > 0) bucket.sums.add(entry);
    else bucket.sums.remove(entry);
  } else if (!isIdempotencyRecordKey(entry.key)) {
    bucket.tombstones += by;
    bucket.sums.ttl.update(by > 0 ? 'add' : 'remove', entry);
  }
}

function noteOrigin(changed: Map<Bucket, Set<OriginId>>, bucket: Bucket, origin: OriginId): void {
  getOrMake(changed, bucket, () => new Set()).add(origin);
}

const rowsOf = (
  changed: ReadonlyMap<Bucket, ReadonlySet<OriginId>> | undefined,
  vectorOf: (bucket: Bucket) => VersionVector,
): VectorRow[] =>
  [...(changed ?? [])].flatMap(([bucket, origins]) =>
    [...origins].map((origin) => ({ bucket: bucket.name, origin, intervals: vectorOf(bucket).get(origin) })),
  );
