import type { BucketName } from '../../model/base/ids.ts';
import type { CellChange, StoreBatch } from '../state/store-interface.ts';
import type { UncommittedCells } from './uncommitted-cells.ts';

const NONE: readonly never[] = [];

/** The changes that the `Turn` does not track itself. */
export type UntrackedChanges = Pick<
  StoreBatch,
  'clock' | 'writerId' | 'writerHistory' | 'generation' | 'addresses' | 'completeUpTo'
>;

export function hasAnyChange(changes: UntrackedChanges): boolean {
  const { clock, writerId, writerHistory, generation, addresses, completeUpTo } = changes;
  return (clock ?? writerId ?? writerHistory ?? generation ?? addresses ?? completeUpTo) !== undefined;
}

/**
 * The `StoreBatch` that a turn fills. It is a class because of its getter: V8 stores an object literal that
 * has a getter as a hash table, which is slow to build and to read.
 */
export class TurnBatch implements StoreBatch {
  frames: StoreBatch['frames'];
  areNew = false;
  merges: StoreBatch['merges'];
  vectors: StoreBatch['vectors'] = NONE;
  gcWatermarks: StoreBatch['gcWatermarks'] = NONE;
  dropped: StoreBatch['dropped'] = NONE;
  members: StoreBatch['members'] = NONE;
  removedMembers: StoreBatch['removedMembers'];
  removalChanges: StoreBatch['removalChanges'];
  syncTargets: StoreBatch['syncTargets'];
  clock: StoreBatch['clock'];
  writerId: StoreBatch['writerId'];
  writerHistory: StoreBatch['writerHistory'];
  generation: StoreBatch['generation'];
  addresses: StoreBatch['addresses'];
  completeUpTo: StoreBatch['completeUpTo'];
  raftLogChanges: StoreBatch['raftLogChanges'];
  copies: StoreBatch['copies'];
  readonly #cells: ReadonlyMap<BucketName, UncommittedCells> | undefined;

  constructor(cells: ReadonlyMap<BucketName, UncommittedCells> | undefined, more: UntrackedChanges) {
    this.#cells = cells;
    this.clock = more.clock;
    this.writerId = more.writerId;
    this.writerHistory = more.writerHistory;
    this.generation = more.generation;
    this.addresses = more.addresses;
    this.completeUpTo = more.completeUpTo;
  }

  /** Computed on demand, because the store does not read `puts` when `frames` is set. */
  get puts(): readonly CellChange[] {
    if (!this.#cells) return NONE;
    return [...this.#cells.values()].flatMap((cells) => cells.list());
  }
}
