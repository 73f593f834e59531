import type { Random } from '../../../src/model/base/random.ts';
import { type CopiedFile, Disk } from './disk.ts';
import type { SalvageModel } from './salvage-model.ts';
import type { Corruption } from './corruption.ts';
import { StateHistory } from './history.ts';
import { Writers } from './writers.ts';

/** A backup, with the model state that it must contain. */
interface Backup {
  readonly files: ReadonlyMap<string, CopiedFile>;
  readonly history: StateHistory;
  readonly corruption: Corruption | undefined;
  readonly salvage: SalvageModel | undefined;
}

/** The simulation state that survives a restart. */
export class LogWorld {
  readonly tally = new Map<string, number>();
  readonly random: Random;
  readonly disk: Disk;
  readonly writers: Writers;
  /** A factor from 0 to 1 that scales the probability of every fault. */
  readonly faultRate: number;
  history = new StateHistory();
  /** The corruption of the current store's files, if any. */
  corruption: Corruption | undefined;
  /** The model of the previous store, which was corrupted. It is kept until salvage has finished. */
  salvage: SalvageModel | undefined;
  backup: Backup | undefined;

  constructor(random: Random) {
    this.random = random;
    this.disk = new Disk(random);
    this.writers = new Writers(random);
    this.faultRate = random.pick([0.1, 0.5, 1]) as number;
  }

  drawBoolean(share: number): boolean {
    return this.random.float() < share;
  }

  count(what: string): void {
    this.tally.set(what, (this.tally.get(what) ?? 0) + 1);
  }

  saveBackup(files: Backup['files'], corruption: Corruption | undefined): StateHistory {
    const history = new StateHistory(this.history);
    this.backup = { files, history, corruption, salvage: this.salvage };
    return history;
  }

  /** Records that the log has reported this state as flushed. */
  confirm(state: number): void {
    const { history } = this;
    history.flushed = Math.max(history.flushed, state);
    history.written = Math.max(history.written, state);
    let segment = 0;
    let size = 0;
    for (const [name, file] of this.disk.names) {
      const isFlushedSegment = name.endsWith('.log') && file.flushed > 0;
      if (isFlushedSegment && parseInt(name) > segment) {
        segment = parseInt(name);
        size = file.flushed;
      }
    }
    history.flushPoints.push({ state, segment, size });
  }

  losePower(): void {
    this.disk.losePower();
    this.history.written = this.history.flushed;
  }
}
