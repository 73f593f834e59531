import { RumeurError } from '../../../model/base/errors.js';
import type { WallClock } from '../../../model/ttl.js';
import type { BucketState } from '../../../replica/core/bucket-state.js';
import type { CellUpdate } from '../../../replica/core/inputs-and-effects.js';
import type { StoreView } from '../../../replica/state/store-interface.js';
import { Reader } from '../reads/reader.js';
import type { SnapshotHandle } from '../../../contract/types/rows.js';
import { SnapshotView } from './snapshot-view.js';
import type { TableRegistry } from '../../../model/base/table-registry.js';

/** Each open snapshot costs time in every commit, and keeps up to 64 MiB of replaced values. */
const MAX_SNAPSHOTS = 1024;

/** Where the data is. */
export interface SnapshotSource {
  readonly now: WallClock;
  view(): StoreView;
  bucket(name: string): BucketState;
}

/** The snapshots that are being read. */
export class Snapshots {
  readonly #source: SnapshotSource;
  readonly #open = new Set<SnapshotView>();

  constructor(present: SnapshotSource) {
    this.#source = present;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('snapshots', MAX_SNAPSHOTS, () => this.#open.size);
  }

  /** @param refusals why buckets cannot be read as they are now. @throws RumeurError `OVERLOADED` */
  take(refusals: ReadonlyMap<string, RumeurError | undefined>): SnapshotHandle {
    if (this.#open.size >= MAX_SNAPSHOTS)
      throw new RumeurError('OVERLOADED', `${MAX_SNAPSHOTS} snapshots are open, which is the limit`, {
        hint: 'close each snapshot after reading it',
      });
    const bucket = (name: string): BucketState => {
      const refusal = refusals.get(name);
      if (refusal) throw refusal;
      return this.#source.bucket(name);
    };
    const view = new SnapshotView(() => this.#source.view());
    const at = this.#source.now();
    const reader = new Reader(view, () => at);
    this.#open.add(view);
    return {
      reads: {
        read: (name, key) => reader.read(bucket(name), key),
        readMany: (name, keys) => reader.readMany(bucket(name), keys),
        readBarrier: () =>
          Promise.reject(
            new RumeurError('ARGUMENT_INVALID', 'a snapshot is read as it was taken, not at the leader'),
          ),
        entry: (name, key) => reader.entry(bucket(name), key),
        members: (name, key, range) => reader.members(bucket(name), key, range),
        scan: (name, range) => reader.scan(bucket(name), range),
      },
      end: () => void this.#open.delete(view),
    };
  }

  /** Called after each commit. */
  recordChange(change: CellUpdate): void {
    for (const view of this.#open) view.recordChange(change);
  }
}
