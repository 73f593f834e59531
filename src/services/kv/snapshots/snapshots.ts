import { RumeurError } from '../../../model/base/errors.js';
import type { Clock } from '../../../model/ttl.js';
import type { Bucket } from '../../../replica/core/bucket.js';
import type { Change } from '../../../replica/core/step.js';
import type { View } from '../../../replica/core/store-view.js';
import { Reader } from '../reads/reader.js';
import type { Held } from '../../../contract/types/rows.js';
import { FormerView } from './snapshot-view.js';
import type { TableRegistry } from '../../../model/base/table-registry.js';

/** Each open snapshot costs time in every commit, and keeps up to 64 MiB of replaced values. */
const MAX_SNAPSHOTS = 1024;

/** Where the data is. */
export interface Present {
  readonly now: Clock;
  view(): View;
  bucket(name: string): Bucket;
}

/** The snapshots that are being read. */
export class Snapshots {
  readonly #present: Present;
  readonly #open = new Set<FormerView>();

  constructor(present: Present) {
    this.#present = present;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('snapshots', MAX_SNAPSHOTS, () => this.#open.size);
  }

  /** @param refusals why buckets cannot be read as they are now. @throws RumeurError `OVERLOADED` */
  take(refusals: ReadonlyMap<string, RumeurError | undefined>): Held {
    if (this.#open.size >= MAX_SNAPSHOTS)
      throw new RumeurError('OVERLOADED', `${MAX_SNAPSHOTS} snapshots are open, which is the limit`, {
        hint: 'close each snapshot after reading it',
      });
    const bucket = (name: string): Bucket => {
      const refusal = refusals.get(name);
      if (refusal) throw refusal;
      return this.#present.bucket(name);
    };
    const view = new FormerView(() => this.#present.view());
    const at = this.#present.now();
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
  changed(change: Change): void {
    for (const view of this.#open) view.changed(change);
  }
}
