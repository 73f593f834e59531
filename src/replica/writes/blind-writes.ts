import { assert } from '../../model/base/errors.ts';
import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { computeChecksum } from '../../model/entry-checksum.ts';
import { buildMeta, type EntryMeta } from '../../model/entry-metadata.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { filterVisible, withLiveHosts } from '../../model/ttl.ts';
import { type StoredValue, toValueText } from '../../model/base/stored-value.ts';
import type { LocalOp, RawPutOp, RawLocalOp } from '../../model/write-op.ts';
import { estimateSize } from '../../protocol/atomic-batch-size.ts';
import { packValues } from '../../protocol/frame/encode.ts';
import { Frame } from '../../protocol/frame/frame.ts';
import { TARGET_FRAME_BYTES } from '../../protocol/limits.ts';
import { isLongKey } from '../../protocol/protocol-18-limits.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { readClusterTime } from '../core/clock-offset.ts';
import type { FrameUpdate } from '../core/frame-update.ts';
import type { LocalWrite, WriteOutcome } from '../core/inputs-and-effects.ts';
import { hasUnflushedCommit, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { findWriterLimitError } from '../state/vector-limits.ts';

/**
 * Executes the blind writes at the start of `writes`. A blind write is a single set or delete whose content
 * does not depend on the stored entries of its key. These writes are collected in columns, encoded as one
 * frame per bucket, and then applied in the same way as a frame from another peer.
 *
 * It stops at the first other write, because alternating between the two kinds would create many small
 * frames. The caller must have checked the clock.
 * @returns the outcomes of the executed writes, in order
 */
export function writeBlind(
  core: ReplicaCore,
  turn: Turn,
  writes: readonly LocalWrite[],
  liveHosts: ReadonlySet<string>,
): WriteOutcome[] {
  const outcomes: WriteOutcome[] = [];
  const drafts = new Map<BucketState, FrameDraft>();
  let draft: FrameDraft | undefined;
  for (let i = 0; i < writes.length && core.memory === 'ok'; i++) {
    const { bucket: name, ops, partCount = 1 } = writes[i] as LocalWrite;
    const op = ops[0];
    if (!op || ops.length > 1 || partCount > 1 || !isBlind(op)) break;
    // Consecutive writes to one bucket reuse its draft without a lookup.
    const bucket = draft?.bucket.name === name ? draft.bucket : core.buckets.get(name);
    if (bucket?.copy !== 'serving') break;
    if (!bucket.policy.hasBlindWrites) break;
    // A frame is pushed at once.
    if (hasUnflushedCommit(core, bucket)) break;
    if (draft?.bucket !== bucket) draft = drafts.get(bucket);
    // Start a new frame if the bucket has no draft yet, or if its draft is full.
    if (!draft?.hasRoom(op)) {
      if (findWriterLimitError(core, bucket)) break;
      draft?.commit();
      draft = new FrameDraft(core, turn, bucket, outcomes, liveHosts);
      drafts.set(bucket, draft);
    }
    const isAdded = draft.add(op);
    if (!isAdded) break;
  }
  for (const open of drafts.values()) open.commit();
  return outcomes;
}

type BlindOp = RawPutOp & Pick<LocalOp, 'causes'>;

const isBlind = (op: RawLocalOp): op is BlindOp =>
  'value' in op &&
  op.ifVersion === undefined &&
  op.context === undefined &&
  op.owner === undefined &&
  op.erases === undefined &&
  op.idempotencyKey === undefined &&
  !isInternalRecordKey(op.key) &&
  !isLongKey(op.key);

/** Marks the outcome of a write until its frame is committed. */
const PENDING: WriteOutcome = [];

/** The blind writes of one bucket that will become one frame. */
class FrameDraft {
  readonly bucket: BucketState;
  readonly #core: ReplicaCore;
  readonly #turn: Turn;
  readonly #liveHosts: ReadonlySet<string>;
  /** Shared by all drafts. `#positions` holds the index in this list of each write of this draft. */
  readonly #outcomes: WriteOutcome[];
  readonly #positions: number[] = [];
  readonly #keys: string[] = [];
  readonly #values: StoredValue[] = [];
  readonly #metas: (EntryMeta | undefined)[] = [];
  readonly #checksums: number[] = [];
  /** The entries of each key before this frame. */
  readonly #stored: Cell[] = [];
  #bytes = 0;

  constructor(
    core: ReplicaCore,
    turn: Turn,
    bucket: BucketState,
    outcomes: WriteOutcome[],
    liveHosts: ReadonlySet<string>,
  ) {
    this.#core = core;
    this.#turn = turn;
    this.bucket = bucket;
    this.#outcomes = outcomes;
    this.#liveHosts = liveHosts;
  }

  hasRoom({ key, value }: BlindOp): boolean {
    return this.#bytes + estimateSize({ key, value }) <= TARGET_FRAME_BYTES;
  }

  /** Adds a write. Returns `false` if the write must take the general path of `LocalWriter`. */
  add(op: BlindOp): boolean {
    const { key, value } = op;
    const cell = this.#turn.get(this.bucket, key);
    // The new write gets the next timestamp of the clock, which must be later than what the write replaces.
    const above = cell[0]?.stamp ?? this.bucket.droppedUpTo;
    const { clock } = this.#core;
    if (cell.length > 1 || above > clock.last) return false;
    // The clock is too far ahead. The general path must check whether this write replaces one from the future.
    if (clock.isBeyondHorizon(clock.last, this.#turn.wall)) return false;
    const meta = this.#buildMeta(op);
    this.#positions.push(this.#outcomes.length);
    this.#outcomes.push(PENDING);
    this.#keys.push(key);
    this.#values.push(value ?? '');
    this.#metas.push(meta);
    this.#checksums.push(computeChecksum(value, undefined, meta));
    this.#stored.push(cell);
    this.#bytes += estimateSize({ key, value, meta });
    return true;
  }

  /** Reuses the metadata of the previous write if it is equal, so that it is serialised only once. */
  #buildMeta({ expiresAt, tags, causes }: BlindOp): EntryMeta | undefined {
    const meta = causes ? { ...buildMeta(expiresAt, tags), causes } : buildMeta(expiresAt, tags);
    if (!meta) return undefined;
    const last = this.#metas.at(-1);
    if (!last) return meta;
    const isSame = last.expiresAt === meta.expiresAt && last.tags === meta.tags && last.causes === causes;
    return isSame ? last : meta;
  }

  /** Assigns versions and timestamps, then applies and broadcasts the frame. */
  commit(): void {
    const core = this.#core;
    const turn = this.#turn;
    const { bucket } = this;
    const keys = this.#keys;
    if (keys.length === 0) return;
    const { writerId } = core;
    const columns = {
      writerId,
      seq: bucket.ownSeq + 1,
      stamp: core.clock.reserve(turn.wall, keys.length),
      keys,
      values: packValues(this.#values),
      metas: this.#metas,
      checksums: this.#checksums,
    };
    const hops = 1;
    const frame = Frame.ofColumns(bucket.name, columns, hops);
    bucket.ownSeq = frame.last;
    core.counters.writes += frame.count;
    const update = turn.applyUntilFallback(bucket, frame, 0, this.#stored);
    assert(update.end === frame.count, 'a blind write did not replace the entries of its key');
    turn.cover(bucket, writerId, frame.seqs);
    this.#recordOutcomes(update);
    turn.emit({ kind: 'wroteFrame', bucket, frame });
  }

  /** The outcomes do not refer to the frame, because compaction may delete its file. */
  #recordOutcomes({ frame, before: replaced }: FrameUpdate): void {
    let time: number | undefined;
    // The cluster's time is computed only if a replaced value has a TTL.
    const now = (): number => {
      time ??= readClusterTime(this.#core, this.#turn);
      return time;
    };
    const readClock = withLiveHosts(now, this.#liveHosts);
    for (let i = 0; i < frame.count; i++) {
      const before = replaced[i] as Cell;
      const found = before.length > 0 && filterVisible(before, readClock).length > 0;
      const entry = this.#buildEntry(frame, i);
      const position = this.#positions[i] as number;
      // V8 allocates three flat literals faster than one nested literal.
      const cell = [entry];
      const result = { found, entry, cell };
      this.#outcomes[position] = [result];
    }
  }

  #buildEntry(frame: Frame, i: number): Entry {
    const value = this.#values[i] as StoredValue;
    const isText = typeof value === 'string';
    const entry: Entry = {
      key: this.#keys[i] as string,
      writerId: frame.writerId,
      seq: frame.seq(i),
      stamp: frame.stamp(i),
      value: isText && value !== '' ? value : null,
      meta: this.#metas[i],
      check: this.#checksums[i] as number,
    };
    if (isText) return entry;
    // Most callers need only the version, so bytes are decoded on demand.
    return Object.defineProperty(entry, 'value', { get: () => toValueText(value) });
  }
}
