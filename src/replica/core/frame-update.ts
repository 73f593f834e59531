import type { Policy } from '../../model/policies/policy.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { type Cell, isPermanent } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { isPermanentChecksum, isTombstoneChecksum } from '../../model/entry-checksum.ts';
import { hasValue } from '../../model/ttl.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { CellUpdate, ChangeList, ChangeSource, Effects } from './inputs-and-effects.ts';

/**
 * Consecutive writes of one frame, each of which became the only entry of its key. The `CellUpdate`
 * of each write is created only if a listener reads `changes`.
 */
export class FrameUpdate implements ChangeList {
  readonly frame: Frame;
  /** The keys of the whole frame. */
  readonly keys: readonly string[];
  /** The index in the frame of the first write. */
  readonly start: number;
  /** For each write from `start` on, the entries that it replaced. There is at most one. */
  readonly before: Cell[] = [];
  /** Where the writes came from, or `undefined` for local writes. */
  readonly from: ChangeSource | undefined;
  /** The number of writes that readers can notice, which is the length of `changes`. */
  changeCount = 0;
  isPermanent = true;
  readonly #policy: Policy | undefined;
  #entries: readonly Entry[] | undefined;
  #changes: CellUpdate[] | undefined;

  constructor(frame: Frame, start: number, from: ChangeSource | undefined, policy?: Policy) {
    this.#policy = policy;
    this.frame = frame;
    this.keys = frame.keys();
    this.start = start;
    this.from = from;
  }

  get bucket(): BucketName {
    return this.frame.bucket;
  }

  /** The index in the frame after the last write. */
  get end(): number {
    return this.start + this.before.length;
  }

  /** Adds the next write of the frame. */
  add(checksum: number, before: Cell): void {
    this.before.push(before);
    if (isChange(checksum, before)) this.changeCount++;
    if (!isPermanentChecksum(checksum) || !before.every(isPermanent)) this.isPermanent = false;
  }

  /** Returns write `i` of the frame. It is the same object each time, because cells compare by identity. */
  entry(i: number): Entry {
    this.#entries ??= this.frame.entries;
    return this.#entries[i] as Entry;
  }

  get changes(): readonly CellUpdate[] {
    if (this.#changes) return this.#changes;
    const { bucket, from, start } = this;
    const changes: CellUpdate[] = [];
    this.#changes = changes;
    for (let i = 0; i < this.before.length; i++) {
      const entry = this.entry(start + i);
      const before = this.before[i] as Cell;
      if (!isChange(entry.check, before)) continue;
      changes.push({ bucket, entry, before: this.#resolve(before), cell: this.#resolve([entry]), from });
    }
    return changes;
  }

  #resolve(cell: Cell): Cell {
    return this.#policy?.resolve(cell) ?? cell;
  }
}

/** Whether readers notice a write: it stores a value, or it deletes one. */
export const isChange = (checksum: number, before: Cell): boolean =>
  !isTombstoneChecksum(checksum) || before.some(hasValue);

/** Expands each list into its single changes. */
export const listChanges = (updates: Effects['changes']): CellUpdate[] =>
  updates.flatMap((update) => ('changes' in update ? update.changes : update));

export function isUpdateOfSameKey(
  update: CellUpdate | FrameUpdate | undefined,
  { bucket, entry }: CellUpdate,
): update is CellUpdate {
  if (!update || update instanceof FrameUpdate) return false;
  return update.bucket === bucket && update.entry.key === entry.key;
}
