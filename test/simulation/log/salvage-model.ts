import type { BucketName } from '../../../src/model/base/ids.ts';
import { type Cell, findByDot } from '../../../src/model/cell.ts';
import type { FileSystem } from '../../../src/storage/log/file-system.ts';
import { Salvage } from '../../../src/storage/log/salvage.ts';
import { getBucketPolicy } from './batch-builder.ts';
import { Violation } from '../violation.ts';
import { type Corruption, UNKNOWN_EXTENT } from './corruption.ts';
import { formatCell, type ModelStore } from './model-store.ts';

export interface SalvagedCell {
  readonly bucket: BucketName;
  readonly cell: Cell;
}

/** Models a store that became corrupted, and defines which data salvage must recover from it. */
export class SalvageModel {
  /** The store's states, starting at the last flushed one. */
  readonly #states: readonly ModelStore[];
  readonly #lostStates: readonly ModelStore[];
  #corruption: Corruption;
  /** Index of the first history state in which the current store contains all the salvaged data. */
  recoveredAt: number | undefined;

  /** @param lostStates states that were never flushed. Salvage may still find parts of them. */
  constructor(states: readonly ModelStore[], lostStates: readonly ModelStore[], corruption: Corruption) {
    this.#states = states;
    this.#lostStates = lostStates;
    this.#corruption = corruption;
  }

  /** Call this when the files have been corrupted again. */
  markCorrupted(): void {
    this.#corruption = UNKNOWN_EXTENT;
  }

  /** Salvages the quarantined segments and checks the result. Other work may run at each `yield`. */
  *read(
    fs: FileSystem,
    quarantined: readonly (readonly [number, number])[],
  ): Generator<undefined, SalvagedCell[], undefined> {
    const salvage = new Salvage(fs);
    yield* salvage.read(quarantined);
    const found = new Map<string, { bucket: BucketName; cell: Cell }>();
    for (const { bucket, entries } of salvage.listParts()) {
      for (const entry of entries) {
        const before = found.get(`${bucket}/${entry.key}`)?.cell ?? [];
        // Several quarantined stores may hold the same write.
        if (findByDot(before, entry)) continue;
        const cell = getBucketPolicy(bucket).admit(before, entry) ?? before;
        found.set(`${bucket}/${entry.key}`, { bucket, cell });
      }
    }
    this.#check(found);
    return [...found.values()];
  }

  #check(found: ReadonlyMap<string, SalvagedCell>): void {
    const { touched } = this.#corruption;
    if (touched === undefined) return;
    const buckets = this.#states.flatMap((state) => [...state.buckets]);
    const keys = buckets.flatMap(([bucket, { cells }]) => [...cells.keys()].map((key) => ({ bucket, key })));
    for (const [name, { bucket, cell }] of found) keys.push({ bucket, key: cell[0]?.key ?? name });
    for (const { bucket, key } of keys) {
      if (touched.has(`${bucket}/${key}`)) continue;
      const cell = found.get(`${bucket}/${key}`)?.cell ?? [];
      const actual = formatCell(cell);
      const cells = this.#states.map((state) => state.get(bucket, key));
      const possible = new Set(cells.map(formatCell));
      // Salvage may find only part of an unflushed change. The key then holds either the old write alone, or
      // both the old write and the new write that was meant to replace it.
      const applied = this.#states.flatMap((state) =>
        state.applied.filter((write) => write.bucket === bucket),
      );
      const written = [...cells.flat(), ...applied.map(({ entry }) => entry)];
      const writtenTexts = new Set(written.map((entry) => formatCell([entry])));
      const wereAllWritten = cell.every((entry) => writtenTexts.has(formatCell([entry])));
      const isMixed = possible.size > 1 && cell.length > 0 && wereAllWritten;
      if (possible.has(actual) || isMixed) continue;
      // Salvage may also find a change of this key that an earlier restart lost.
      const lostTexts = this.#lostStates.map((state) => formatCell(state.get(bucket, key)));
      if (lostTexts.some((text) => !possible.has(text))) continue;
      throw new Violation(
        'salvage',
        `${bucket}/${key} was\n${[...possible].join('\nor ')}\nbut is salvaged as\n${actual}`,
      );
    }
  }
}
