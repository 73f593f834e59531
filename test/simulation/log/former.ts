import type { BucketName } from '../../../src/model/base/ids.js';
import { type Cell, findByDot } from '../../../src/model/cell.js';
import type { FileSystem } from '../../../src/storage/log/file-system.js';
import { Salvage } from '../../../src/storage/log/salvage.js';
import { policyIn } from './turn.js';
import { Violation } from '../violation.js';
import { type Harm, WHO_KNOWS } from './harm.js';
import { cellText, type Ideal } from './ideal.js';

export interface Found {
  readonly bucket: BucketName;
  readonly cell: Cell;
}

/** A life of the store that ended by damage: what of it must be found again. */
export class Former {
  /** Its states from the last one that had been flushed on. */
  readonly #states: readonly Ideal[];
  readonly #cut: readonly Ideal[];
  #harm: Harm;
  /** The state of the present life in which all of it is back. */
  backSince: number | undefined;

  /** @param cut states of which a part may be found too */
  constructor(states: readonly Ideal[], cut: readonly Ideal[], harm: Harm) {
    this.#states = states;
    this.#cut = cut;
    this.#harm = harm;
  }

  /** Something was done to the files since. */
  harmed(): void {
    this.#harm = WHO_KNOWS;
  }

  /** Reads what is left: every `yield` is a moment at which others go on. */
  *read(
    port: FileSystem,
    aside: readonly (readonly [number, number])[],
  ): Generator<undefined, Found[], undefined> {
    const salvage = new Salvage(port);
    yield* salvage.read(aside);
    const found = new Map<string, { bucket: BucketName; cell: Cell }>();
    for (const { bucket, entries } of salvage.found())
      for (const entry of entries) {
        const known = found.get(`${bucket}/${entry.key}`)?.cell ?? [];
        // Another life may hold the same write.
        const cell = findByDot(known, entry) ? known : (policyIn(bucket).admit(known, entry) ?? known);
        found.set(`${bucket}/${entry.key}`, { bucket, cell });
      }
    this.#check(found);
    return [...found.values()];
  }

  #check(found: ReadonlyMap<string, Found>): void {
    const { touched } = this.#harm;
    if (touched === undefined) return;
    const keys = this.#states.flatMap((state) =>
      [...state.buckets].flatMap(([bucket, { cells }]) => [...cells.keys()].map((key) => ({ bucket, key }))),
    );
    for (const [name, { bucket, cell }] of found) keys.push({ bucket, key: cell[0]?.key ?? name });
    for (const { bucket, key } of keys) {
      if (touched.has(`${bucket}/${key}`)) continue;
      const cell = found.get(`${bucket}/${key}`)?.cell ?? [];
      const is = cellText(cell);
      const cells = this.#states.map((state) => state.get(bucket, key));
      const were = new Set(cells.map(cellText));
      // Of a change that was never flushed a part may be found: then a write stands that the same change had replaced, or both do.
      const came = this.#states.flatMap((state) => state.came.filter((one) => one.bucket === bucket));
      const known = new Set(
        [...cells.flat(), ...came.map(({ entry }) => entry)].map((one) => cellText([one])),
      );
      const isMixed = were.size > 1 && cell.length > 0 && cell.every((entry) => known.has(cellText([entry])));
      if (were.has(is) || isMixed) continue;
      if (this.#cut.some((state) => !were.has(cellText(state.get(bucket, key))))) continue;
      throw new Violation(
        'salvage',
        `${bucket}/${key} was\n${[...were].join('\nor ')}\nand is put back as\n${is}`,
      );
    }
  }
}
