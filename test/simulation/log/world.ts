import type { Random } from '../../../src/model/base/random.js';
import { type CopiedFile, Disk } from './disk.js';
import type { Former } from './former.js';
import type { Harm } from './harm.js';
import { History } from './history.js';
import { Writers } from './writers.js';

/** Files that somebody has kept, and what they must hold. */
interface Kept {
  readonly files: ReadonlyMap<string, CopiedFile>;
  readonly history: History;
  readonly harm: Harm | undefined;
  readonly former: Former | undefined;
}

/** What outlasts a process. */
export class World {
  readonly tally = new Map<string, number>();
  readonly random: Random;
  readonly disk: Disk;
  readonly writers: Writers;
  /** How much trouble there is, of 1. */
  readonly trouble: number;
  history = new History();
  /** What was done to the files of this life of the store. */
  harm: Harm | undefined;
  /** The life before, until all of it is back. */
  former: Former | undefined;
  kept: Kept | undefined;

  constructor(random: Random) {
    this.random = random;
    this.disk = new Disk(random);
    this.writers = new Writers(random);
    this.trouble = random.pick([0.1, 0.5, 1]) as number;
  }

  chance(share: number): boolean {
    return this.random.float() < share;
  }

  count(what: string): void {
    this.tally.set(what, (this.tally.get(what) ?? 0) + 1);
  }

  keep(files: Kept['files'], harm: Harm | undefined): History {
    const history = new History(this.history);
    this.kept = { files, history, harm, former: this.former };
    return history;
  }

  /** The log has said that this state is on the disk. */
  confirm(state: number): void {
    const { history } = this;
    history.flushed = Math.max(history.flushed, state);
    history.written = Math.max(history.written, state);
    let [segment, size] = [0, 0];
    for (const [name, file] of this.disk.names)
      if (name.endsWith('.log') && file.flushed > 0 && parseInt(name) > segment)
        [segment, size] = [parseInt(name), file.flushed];
    history.marks.push({ state, segment, size });
  }

  losePower(): void {
    this.disk.losePower();
    this.history.written = this.history.flushed;
  }
}
